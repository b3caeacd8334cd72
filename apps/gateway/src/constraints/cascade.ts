import { isUtf8 } from 'node:buffer';
import { COMMANDS_MAX, ConcurrencyLimit, REQUEST_BYTES_MAX, TidelineError, type Offset } from '#kernel';
import { parentKeyIn, referencesBelow, rowReaderOf, type ConstrainedTopics, type Reference } from '#views';
import type { User } from '../access/user.js';
import { entryName } from '../transactions/request-names.js';
import type { TopicWrite } from '../transactions/transaction-request.js';
import { refusalFor, type Dependent } from './dependents.js';
import type { Change, Changes } from './end-state.js';
import type { GuardedReads } from './guarded-reads.js';
import { nulledValueOf, type RowRewrites } from './nulled-rows.js';

/** The most refused deletions that one attempt reports. The other calls of a batch are sent again. */
const REFUSALS_MAX = 100;
const ROWS_AT_ONCE = 128;

/** A request while its constraints are checked. */
export interface Judged {
  readonly user: User;
  readonly topics: ConstrainedTopics;
  readonly reads: GuardedReads;
  readonly changes: Changes;
}

/** A row that a request's deletions reach. */
export interface Reached extends Dependent {
  /** The index of the request's write that causes this. */
  readonly index: number;
}

interface Found extends Reached {
  /** The offset of a stored row. A row that the request writes has none. */
  readonly offset?: Offset;
}

/** The deleted keys of each topic, each with the index of the write that causes its deletion. */
type Causes = Map<string, Map<string, number>>;

const tooLarge = (user: User, { child, parent }: Reference, limit = COMMANDS_MAX): TidelineError => {
  const isKnown = user.mayKnow(child) && user.mayKnow(parent);
  const rows = isKnown
    ? `rows of topic ${child} belong to ${parent}`
    : 'rows of a topic that this user may not see belong to it';
  const unit = limit === COMMANDS_MAX ? 'writes' : 'bytes';
  return new TidelineError(
    'request-too-large',
    `nothing is deleted, because a transaction has at most ${limit} ${unit}, and too many ${rows}: call deleteMany, which works in steps`,
    { details: { limit, ...(isKnown && { topic: child }) } },
  );
};

const addCause = (causes: Causes, { topic, key, deletedAt }: Change): void => {
  if (isUtf8(key)) causes.set(topic, (causes.get(topic) ?? new Map<string, number>()).set(key.toString(), deletedAt!));
};

/**
 * Works out what the deletions of one request do to other rows, and adds that to `changes`. The right to delete a parent is enough, as in
 * SQL. First `delete` runs through all levels. Then `refuse` and `null` concern only the rows that remain, so a row that is deleted
 * through one field never stands in the way through another.
 */
export class Cascade {
  readonly deleted: Reached[] = [];
  /** A row is listed once for each field that becomes null. */
  readonly nulled: Reached[] = [];
  private readonly causes: Causes = new Map();
  /** The rows that the request writes, by the parent that they name. */
  private readonly written = new Map<Reference, Map<string | null, Change[]>>();
  /** If more stored rows than this match, the cascade is too large, even after the request's own writes. */
  private readonly matchesMax: number;
  private needsCauses = false;

  /** `room` is the number of writes that the request leaves. */
  constructor(
    private readonly judged: Judged,
    private room: number,
  ) {
    this.matchesMax = room + judged.changes.size;
  }

  /** Deletes the rows below these deleted entries. @throws (rejects) TidelineError `request-too-large` · errors of a read */
  async deleteBelow(deletions: readonly Change[]): Promise<void> {
    const { user, topics, changes } = this.judged;
    const below = [...new Set(deletions.map(({ topic }) => topic))].flatMap((topic) => referencesBelow(topics, topic));
    for (const reference of new Set(below)) this.noteWritten(reference);
    this.needsCauses = this.written.size > 0 || below.some(({ onDelete }) => onDelete !== 'delete');
    for (let level = deletions; level.length > 0;) {
      const causes: Causes = new Map();
      for (const change of level) for (const each of [causes, this.causes]) addCause(each, change);
      const next: Change[] = [];
      for (const row of await this.rowsNaming(causes, 'delete')) {
        const { reference, key, index } = row;
        const name = entryName(reference.child, key);
        if (changes.get(name)?.exists === false) continue;
        if (--this.room < 0) throw tooLarge(user, reference);
        const deletion = { topic: reference.child, key, index, exists: false, row: undefined, deletedAt: index };
        changes.set(name, deletion);
        next.push(deletion);
        this.deleted.push(row);
      }
      level = next;
    }
  }

  /** Returns a row with `onDelete: 'refuse'` for each write that such a row stands against. */
  async refusingRows(): Promise<Reached[]> {
    const { topics, reads } = this.judged;
    const byCause = new Map((await this.rowsNaming(this.causes, 'refuse')).toReversed().map((row) => [row.index, row]));
    const rows = [...byCause.values()].sort((a, b) => a.index - b.index).slice(0, REFUSALS_MAX);
    // A row that was written after the reads of `delete` may belong to a deleted entry too, so the refusal must fail in that case.
    for (const { reference, key, offset } of rows)
      if (offset !== undefined && topics.get(reference.child)!.parents.some(({ onDelete }) => onDelete === 'delete'))
        reads.guardOffset(reference.child, key, { offset });
    return rows;
  }

  /**
   * Sets the fields with `onDelete: 'null'` to null, also those of `further` rows. Returns the writes for that, or the rows that cannot take it.
   * @throws (rejects) TidelineError `request-too-large` · errors of a read
   */
  async setNulls(
    rewrites: RowRewrites,
    { further, requestBytes }: { readonly further: readonly Dependent[]; readonly requestBytes: number },
  ): Promise<{ writes: (TopicWrite & { readonly index: number })[]; unfit: Reached[] }> {
    const { user, topics, changes } = this.judged;
    const byName = new Map<string, Reached[]>();
    for (const row of [
      ...(await this.rowsNaming(this.causes, 'null')),
      ...further.map((each) => ({ ...each, index: 0 })),
    ]) {
      const name = entryName(row.reference.child, row.key);
      const fields = byName.get(name) ?? [];
      if (changes.get(name)?.exists === false || fields.some(({ reference }) => reference === row.reference)) continue;
      if (byName.set(name, [...fields, row]).size > this.room) throw tooLarge(user, row.reference);
    }
    const unfit: Reached[] = [];
    let bytes = requestBytes;
    const writesOf = async (name: string, fields: readonly Reached[]) => {
      const [{ reference, key, index }] = fields;
      const topic = reference.child;
      if (bytes > REQUEST_BYTES_MAX || this.room < 0)
        throw tooLarge(user, reference, this.room < 0 ? COMMANDS_MAX : REQUEST_BYTES_MAX);
      const records = await rewrites.recordsOf(topic, key);
      if (records === null) return [];
      const [put, ...expiries] = records;
      const names = fields.map((each) => each.reference.field);
      const nulled = nulledValueOf(topics.get(topic)!.declared, { key, value: Buffer.from(put.value!) }, names);
      if (nulled === null) return (unfit.push(fields[0]), []);
      if ((bytes += key.length + nulled.value.length) > REQUEST_BYTES_MAX)
        throw tooLarge(user, reference, REQUEST_BYTES_MAX);
      if ((this.room -= records.length) < 0) throw tooLarge(user, reference);
      const stored = { topic, key, index, exists: true, deletedAt: null, isOnlyNulled: true };
      changes.set(name, { ...(changes.get(name) ?? stored), row: nulled.row });
      this.nulled.push(...fields);
      return [{ ...put, value: nulled.value }, ...expiries].map((record) => ({ topic, record, index }));
    };
    const limit = new ConcurrencyLimit(ROWS_AT_ONCE);
    const writes = await Promise.all(Array.from(byName, ([name, fields]) => limit.take(() => writesOf(name, fields))));
    return { writes: writes.flat(), unfit };
  }

  private noteWritten(reference: Reference): void {
    for (const change of this.judged.changes.values()) {
      if (change.topic !== reference.child || !change.exists) continue;
      const byParent = this.written.get(reference) ?? new Map<string | null, Change[]>();
      const parent = parentKeyIn(change.row, reference.field);
      if (!byParent.get(parent)?.push(change)) byParent.set(parent, [change]);
      this.written.set(reference, byParent);
    }
  }

  /** Returns the rows that name these deleted entries in a field with this action, and that the request has not deleted so far. */
  private async rowsNaming(causes: Causes, action: Reference['onDelete']): Promise<Found[]> {
    const references = [...causes.keys()].flatMap((topic) => this.judged.topics.get(topic)!.children);
    const wanted = references.filter(({ onDelete }) => onDelete === action);
    const found = await Promise.all(wanted.map((reference) => this.rowsOf(reference, causes.get(reference.parent)!)));
    return found.flat().sort((a, b) => a.index - b.index);
  }

  private async rowsOf(reference: Reference, causes: ReadonlyMap<string, number>): Promise<Found[]> {
    const { user, topics, reads, changes } = this.judged;
    const { child, field, onDelete } = reference;
    const indexes = [...new Set(causes.values())];
    const first = Math.min(...indexes);
    const readRow = rowReaderOf(topics.get(child)!.declared);
    const parentIn = (key: Buffer, value: Buffer): string | null => parentKeyIn(readRow(key, value.toString()), field);
    const found = await reads.rowsNaming(reference, [...causes.keys()], {
      max: this.matchesMax,
      parentIn: this.needsCauses && indexes.length > 1 ? parentIn : null,
    });
    // A row that the request writes behind its parent's deletion stays, and so needs the parent to be written again.
    const written = [...causes].flatMap(([parent, index]) =>
      (this.written.get(reference)?.get(parent) ?? [])
        .filter((change) => change.index < index && changes.get(entryName(child, change.key))!.exists)
        .map(({ key }) => ({ reference, key, index })),
    );
    const stored = found.rows
      .filter(({ key }) => !changes.has(entryName(child, key)))
      .map(({ key, offset, parent }) => ({
        reference,
        key,
        offset,
        index: (parent === null ? first : causes.get(parent)) ?? first,
      }));
    // One row is enough to refuse, so further ones need no guard, and writers who add them do not delay the answer.
    if (onDelete === 'refuse' && stored.length > 0) return [...written, ...stored];
    if (!found.areAll)
      throw onDelete === 'refuse' ? refusalFor(user, { reference, key: null }) : tooLarge(user, reference);
    found.guard();
    return [...written, ...stored];
  }
}
