import { hash } from 'node:crypto';
import type { TopicConstraints } from '#api';
import { isTidelineError, type TidelineClient } from '#client';
import { recordBytes } from '#client/internal';
import { COMMANDS_MAX, REQUEST_BYTES_MAX } from '#kernel';
import { UsageError } from '../exit-code.js';
import { BATCH_BYTES, ImportPosition } from './appended-batches.js';
import { RECORDS_SHOWN } from './invalid-lines.js';
import type { FileRecord } from './records-in-file.js';
import { rowGroups } from './row-groups.js';
import { nameOfRow, type StagedRow, type StagedRows } from './staged-rows.js';

/** The most records about which the node is asked at a time. Each may cost it a query, and the call must end within its timeout. */
const ASKED_RECORDS_MAX = 250;

export interface ConstrainedTarget {
  readonly client: Pick<TidelineClient, 'needsOf' | 'appendAtomically'>;
  readonly topic: string;
  /** The most records in one transaction, unless more need each other. */
  readonly recordsMax: number;
  readonly constraints: TopicConstraints;
  /** The number of records in the file. */
  readonly total: number;
  /** The records up to this position are stored already. */
  readonly position: ImportPosition;
  /** True for the export of a view, whose entries expire at given times and may simply be imported again. */
  readonly isOfView: boolean;
}

/** The rows that must share a transaction. */
type Group = readonly StagedRow[];

const bytesOf = (rows: Group): number => rows.reduce((sum, { record }) => sum + recordBytes(record), 0);

/**
 * Imports a file into a topic with `unique` or `belongsTo`:
 *
 *     1. `stage`   asks the node what the constraints need of each row, and keeps the rows
 *     2. `plan`    refuses a file whose end state breaks a constraint, and otherwise puts each row behind those that it needs
 *     3. `write`   appends the rows in that order, in transactions, so that a failure leaves a known part of them
 */
export class ConstrainedImport {
  /** The rows that are left out, because later rows replace them and no transaction has room for them all. */
  leftOut = 0;
  /** The nulls among the file's records, which stand for exported entries that are not restored. */
  nulls = 0;
  /** The ids in the order of writing. The last id of each group is negative. */
  private readonly order: Int32Array;
  private planned = 0;
  /** Has 1 for each row that is not stored yet, by its id. */
  private readonly waiting: Uint8Array;
  private written = 0;
  private readonly resumedAt: number;
  private readonly startMs = Date.now();

  constructor(
    private readonly target: ConstrainedTarget,
    private readonly rows: StagedRows,
  ) {
    this.order = new Int32Array(target.total);
    this.waiting = new Uint8Array(target.total + 1);
    this.resumedAt = target.position.records;
  }

  /** Resolves with false at a record whose effect nobody can foresee. */
  async stage(pieces: AsyncIterable<readonly (FileRecord | null)[]>): Promise<boolean> {
    const { client, topic } = this.target;
    let id = 0;
    for await (const piece of pieces) {
      const rows = piece.flatMap((record) => (++id > this.resumedAt && record !== null ? { id, record } : []));
      this.nulls += piece.filter((record) => record === null).length;
      for (let at = 0; at < rows.length; at += ASKED_RECORDS_MAX) {
        const asked = rows.slice(at, at + ASKED_RECORDS_MAX);
        const needs = await client.needsOf(
          topic,
          asked.map(({ record }) => record),
        );
        if (needs.some(({ effect }) => effect === 'unknown')) return false;
        for (const [i, row] of asked.entries()) {
          this.rows.add(row.id, row.record, needs[i]);
          this.waiting[row.id] = 1;
        }
      }
    }
    return true;
  }

  /** Hands the first breaches to `note`. @throws UsageError if the file breaks a constraint, or too many rows need each other */
  plan(note: (text: string) => void): void {
    const { rows, target } = this;
    const { count, texts } = rows.breaches(target.topic, RECORDS_SHOWN);
    texts.forEach((text) => note(text));
    if (count > 0)
      throw new UsageError(`it breaks the constraints of ${target.topic} ${count === 1 ? 'once' : `${count} times`}`);
    rows.findNeeds(target.constraints.belongsTo.some(({ topic }) => topic === target.topic));
    const range = { first: this.resumedAt + 1, last: target.total };
    for (const found of rowGroups(range, (id, after) => rows.neededBy(id, after))) {
      const group = found.filter((id) => this.waiting[id] === 1);
      const ids = group.length > 1 ? this.withinLimits(group) : group;
      for (const [i, id] of ids.entries()) this.order[this.planned++] = i === ids.length - 1 ? -id : id;
    }
    if (this.leftOut > 0)
      note(
        `${this.leftOut} rows are left out: later rows of their keys replace them, they would break a constraint until then, and they do not fit in one transaction`,
      );
  }

  /** Calls `step` with the number of the file's records that are done. @throws (rejects) the error of a transaction, or of `step` */
  async write(step: (done: number) => void): Promise<void> {
    const { position, total } = this.target;
    while (this.written < this.planned) {
      step(this.resumedAt + this.written);
      for (const { id } of await this.append(this.batchAt(this.written))) {
        this.waiting[id] = 0;
        this.written++;
      }
      while (position.records < total && this.waiting[position.records + 1] === 0) position.records++;
    }
  }

  /** Says what is stored after `write` has failed with this error, and how to go on. */
  reportOf(error: unknown): string {
    const { position, total, isOfView } = this.target;
    const stored = this.resumedAt + this.written;
    const isInDoubt = isTidelineError(error) && error.outcome === 'unknown';
    if (stored === 0 && !isInDoubt) return 'nothing was appended';
    const doubt = isInDoubt ? '. The next batch may be stored too' : '';
    if (isOfView) return `${stored} of ${total} were appended; importing again is safe${doubt}`;
    const isAnyAhead = this.order.subarray(0, this.written).some((id) => Math.abs(id) > position.records);
    // The node remembers a refusal under the transaction's idempotency key, so the next attempt needs other keys.
    const next = isInDoubt ? position : ImportPosition.start(position.records);
    const limit = isInDoubt ? ' (within 5 minutes; later some may be there twice)' : '';
    return isAnyAhead
      ? `${stored} of ${total} were appended: the first ${position.records}, and later ones that other rows need; --resume ${next} appends the others, and those later ones again${doubt}`
      : `the first ${position.records} of ${total} were appended; --resume ${next} appends the others${limit}${doubt}`;
  }

  /** Returns the rows of a group that are to be written. @throws UsageError if not even the last rows of its keys fit in a transaction */
  private withinLimits(ids: readonly number[]): readonly number[] {
    if (this.exceededLimit(ids) === null) return ids;
    const members = new Set<number | null>(ids);
    const lasting = ids.filter((id) => !members.has(this.rows.row(id).next));
    const limit = this.exceededLimit(lasting);
    if (limit !== null)
      throw new UsageError(
        `${lasting.length} rows, such as ${nameOfRow(this.rows.row(lasting[0]))}, name each other or take each other's values, so they need one transaction, which has at most ${limit}. Import them with null in that field first, and then as they are`,
      );
    this.leftOut += ids.length - lasting.length;
    for (const id of ids) this.waiting[id] = 0;
    for (const id of lasting) this.waiting[id] = 1;
    return lasting;
  }

  /** A transaction has a condition for each parent that it does not write, and may have one for each entry with a unique value. */
  private exceededLimit(ids: readonly number[]): string | null {
    if (ids.length > COMMANDS_MAX) return `${COMMANDS_MAX} writes`;
    const [keys, parents] = [new Set<string>(), new Set<string>()];
    let bytes = 0;
    for (const id of ids) {
      const { key, record } = this.rows.row(id);
      keys.add(key);
      for (const parent of this.rows.parentsOf(id)) parents.add(parent);
      bytes += recordBytes(record);
    }
    if (bytes > REQUEST_BYTES_MAX) return `${REQUEST_BYTES_MAX} bytes`;
    const conditions =
      [...parents].filter((name) => !keys.has(name)).length +
      (this.target.constraints.unique.length > 0 ? keys.size : 0);
    return conditions > COMMANDS_MAX ? `${COMMANDS_MAX} conditions, with one for each parent` : null;
  }

  /** Returns the groups of the transaction that begins at this place of `order`. */
  private batchAt(start: number): Group[] {
    const groups: Group[] = [];
    const deleted = new Set<string>();
    for (let [at, bytes] = [start, 0]; at < this.planned;) {
      const group: StagedRow[] = [];
      do group.push(this.rows.row(Math.abs(this.order[at])));
      while (this.order[at++] > 0);
      bytes += bytesOf(group);
      const isFull = at - start > this.target.recordsMax || bytes > BATCH_BYTES;
      // A deletion takes its entry's children along only if its transaction does not write the key again.
      if (groups.length > 0 && (isFull || group.some(({ key }) => deleted.has(key)))) break;
      for (const { key, effect } of group) if (effect === 'delete') deleted.add(key);
      groups.push(group);
    }
    return groups;
  }

  /** Appends the groups in one transaction, or only the first ones if all would touch too many partitions. Resolves with the appended rows. */
  private async append(groups: readonly Group[]): Promise<Group> {
    const { client, topic, position, isOfView } = this.target;
    const rows = groups.flat();
    const passedMs = isOfView ? Date.now() - this.startMs : 0;
    const records = rows.map(({ record }) =>
      record.ttlMs && passedMs > 0 ? { ...record, ttlMs: Math.max(1, record.ttlMs - passedMs) } : record,
    );
    const idempotencyKey = `${position.idempotencyKey} ${hash('sha1', rows.map(({ id }) => id).join())}`;
    try {
      await client.appendAtomically(topic, records, { idempotencyKey });
      return rows;
    } catch (error) {
      if (!isTidelineError(error) || error.outcome !== 'rejected') throw error;
      if (error.code === 'request-too-large' && groups.length > 1)
        return this.append(groups.slice(0, groups.length >> 1));
      const blamed = rows.findLast(({ record }) => Buffer.from(record.key!).toString() === error.details['key']);
      if (blamed?.line) error.message = `line ${blamed.line}: ${error.message}`;
      throw error;
    }
  }
}
