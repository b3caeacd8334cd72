import {
  TidelineError,
  exactJson,
  exactText,
  type Clock,
  type SourceRow,
  type SourceSession,
  type TableSnapshot,
} from '#kernel';
import type { RecordInput } from '#wire';
import { BATCH_BYTES, bytesOf } from '../intake-target.js';
import type { ChangeWriter } from './change-writer.js';
import { CopiedKeys } from './copied-keys.js';
import type { IntakeState } from './intake-state.js';
import { LookupBudget } from './lookup-budget.js';
import { AWAITS_ROW } from './row-admission.js';
import type { RunTopic } from './run-topic.js';

/** The stream, and with it each default read of the other topics, waits for a step of the copy. So a step has at most this many rows. */
const STEP_ROWS_MAX = 2_000;

/** The first pass gives lookups this share of the stream's time. Later passes give them more, 44 %, 58 % and so on, so that the passes end. */
const LOOKUP_SHARE = 0.25;

/** The run that a copy belongs to. */
export interface TableCopyRun {
  readonly state: IntakeState;
  readonly session: SourceSession;
  /**
   * Resolves with the stream's position, once it has appended every transaction that the source had committed before the call.
   * @throws (rejects) only if the run ends
   */
  caughtUp(): Promise<number>;
}

export interface CopyParts {
  readonly clock: Clock;
  readonly say: (line: string) => void;
}

export type CopyWriter = Pick<ChangeWriter, 'betweenRounds'>;

/** A completed row has its JSON columns without the source's spaces. */
const isSameRow = (one: string, other: string | null | undefined): boolean => {
  try {
    return one === other || (typeof other === 'string' && exactText(exactJson(one)) === exactText(exactJson(other)));
  } catch {
    // A JSON column can be nested too deeply to be written again.
    return false;
  }
};

/**
 * Makes a topic equal to its table while the stream goes on, so that the source need keep nothing for the copy. It appends only differences.
 *
 *     1  feed       Wait for the stream to pass what has made the copy necessary. From then on, it appends the table's changes again.
 *     2  snapshot   Take it, and wait for the stream to pass it. Every later change of the stream is then newer than the snapshot.
 *     3  rows       Append the snapshot's rows, except those whose keys the stream has changed since step 1. If the stream had no
 *                   time to look up the large values that such changes lack (lookup-budget.ts), make another pass from step 2.
 *     4  deletions  Delete the entries that neither the snapshot nor the stream has given.
 *     5  end        Store that the topic agrees with its table. Only then is it sealed, so no derived view shows a step before this one.
 *
 * So each key gets its last change from the stream, or else its row from the snapshot. A copy that is interrupted begins again at step 1.
 * It holds one page of rows, and hashes of keys (copied-keys.ts).
 */
export class TableCopy {
  rowsRead = 0;
  /** The rows of the snapshot that get no entry, mostly because of the topic's filter. */
  rowsLeftOut = 0;
  recordsAppended = 0;
  /** Null unless the stream feeds the topic. */
  keys: CopiedKeys | null = null;
  /** Null except during a pass. */
  lookupBudget: LookupBudget | null = null;
  private passes = 0;
  private failure: TidelineError | null = null;

  constructor(
    private readonly topic: RunTopic,
    private readonly run: TableCopyRun,
    private readonly writer: CopyWriter,
    private readonly parts: CopyParts,
  ) {}

  /** @throws (rejects) the reason of `abandon`, and the errors of the snapshot, the view and the run */
  async make(): Promise<void> {
    const { topic, run } = this;
    const { target } = topic;
    // A wait for room in this topic would hold up the stream, and with it all other topics.
    target.onFull = (reason) => this.abandon(reason);
    try {
      const keys = await this.feed();
      const position = await this.makePasses(keys);
      await this.untilLookupsAreStreamed();
      if (keys.hasOutdatedEntries)
        for (const partition of target.partitions) await this.deleteOutdated(partition, keys);
      await this.step(async (timestamp) => {
        // After a failover, the bookmarks tell whether the topic has rows that the new server lacks.
        await target.pass(position, timestamp);
        // The stream can tell of a missed change at any time, and not only in a round.
        if (this.failure !== null) return;
        topic.copied(position);
        // The very next round must wait for room, since nothing would make up for a change that it drops.
        target.onFull = null;
        await run.state.save();
      });
    } finally {
      target.onFull = null;
      this.keys = null;
    }
  }

  /** The topic has missed a change of the stream, so this copy cannot make it right. */
  abandon(reason: string): void {
    this.failure ??= new TidelineError('not-ready', reason);
    this.keys = null;
  }

  private async feed(): Promise<CopiedKeys> {
    const { target, leftOut, admission } = this.topic;
    await this.run.caughtUp();
    const areEmpty = await Promise.all(target.partitions.map((partition) => target.entries.isEmpty(partition)));
    const keys = new CopiedKeys({ hasEntries: areEmpty.includes(false) });
    await this.step(async () => {
      await target.unseal();
      leftOut.clear();
      admission!.reset();
      admission!.appended();
      this.keys = keys;
    });
    return keys;
  }

  /** Resolves with the position of the last snapshot. */
  private async makePasses(keys: CopiedKeys): Promise<number> {
    const { name, origin } = this.topic.follows;
    for (;;) {
      const budget = new LookupBudget(this.parts.clock, 1 - (1 - LOOKUP_SHARE) ** ++this.passes);
      this.lookupBudget = budget;
      const snapshot = await this.run.session.snapshot(name);
      await this.putRows(snapshot, keys).finally(() => snapshot.close());
      if (!budget.hasRefused) {
        this.lookupBudget = null;
        return snapshot.position;
      }
      this.parts.say(
        `table ${origin} is read once more for topic ${name}, since many updates during its copy have left out unchanged large values. REPLICA IDENTITY FULL avoids that`,
      );
      keys.forgetStream();
      this.rowsRead = this.rowsLeftOut = 0;
    }
  }

  private async putRows(snapshot: TableSnapshot, keys: CopiedKeys): Promise<void> {
    await this.run.caughtUp();
    for (let page = await snapshot.next(); page.length > 0; page = await snapshot.next()) {
      for (let from = 0; from < page.length; from += STEP_ROWS_MAX)
        await this.putPart(page.slice(from, from + STEP_ROWS_MAX), keys);
      this.rowsRead += page.length;
    }
  }

  private async putPart(part: readonly SourceRow[], keys: CopiedKeys): Promise<void> {
    const { target, admission } = this.topic;
    const rows: { readonly key: string; readonly text: string; readonly record: RecordInput }[] = [];
    for (const { key, value } of part) {
      if (this.failure !== null) throw this.failure;
      if (keys.isStreamed(key)) continue;
      const record = admission!.recordOf(key, value, 0);
      if (record?.value) rows.push({ key, text: value as string, record });
      else this.rowsLeftOut++;
    }
    const mayHaveEntries = keys.hasOutdatedEntries || this.passes > 1;
    const stored = mayHaveEntries ? await target.entries.all(rows.map(({ key }) => key)) : null;
    const areChanged = rows.map(({ key, text }) => !isSameRow(text, stored?.get(key)));
    if (areChanged.includes(true)) await Promise.all(target.partitions.map((partition) => target.untilRoom(partition)));
    await this.step((timestamp) => {
      const records: RecordInput[] = [];
      for (const [i, { key, record }] of rows.entries()) {
        // The stream has gone on during the waits above.
        if (keys.isStreamed(key)) continue;
        keys.renewed(key);
        if (areChanged[i]) records.push({ ...record, timestamp });
      }
      return this.append(records);
    });
  }

  /**
   * An update that lacks its large values, and whose row the copy had not given yet, was completed from the table (row-admission.ts). That
   * row may be ahead of the stream, or be awaited. Until the stream has given its later changes, the topic is no state of the database.
   */
  private async untilLookupsAreStreamed(): Promise<void> {
    if (!(await this.topic.admission!.untilWhole(() => this.run.caughtUp()))) this.abandon(`the topic ${AWAITS_ROW}`);
  }

  private async deleteOutdated(partition: number, keys: CopiedKeys): Promise<void> {
    for await (const page of this.topic.target.entries.keyPages(partition)) {
      const outdated = page.filter((key) => keys.isOutdated(key));
      if (outdated.length === 0) continue;
      await this.step((timestamp) =>
        this.append(outdated.flatMap((key) => (keys.isOutdated(key) ? { key, value: null, timestamp } : []))),
      );
    }
  }

  /** Runs the work between two rounds of the stream, unless the copy is abandoned by then. */
  private async step(work: (timestamp: number) => Promise<void>): Promise<void> {
    await this.writer.betweenRounds(async (timestamp) => {
      if (this.failure === null) await work(Math.max(timestamp, this.topic.timeMin));
    });
    if (this.failure !== null) throw this.failure;
  }

  private async append(records: readonly RecordInput[]): Promise<void> {
    const { target } = this.topic;
    for (let i = 0; i < records.length && this.failure === null;) {
      const batches: RecordInput[][] = [];
      for (let bytes = 0; i < records.length && (bytes === 0 || bytes + bytesOf(records[i]) <= BATCH_BYTES); i++) {
        bytes += bytesOf(records[i]);
        (batches[target.partitionOf(records[i].key)] ??= []).push(records[i]);
      }
      await Promise.all(batches.flatMap((batch, partition) => target.append(partition, batch)));
    }
    this.recordsAppended += records.length;
  }
}
