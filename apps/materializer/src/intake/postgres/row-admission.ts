import { toTidelineError, type FlawedRow, type PartialRow } from '#kernel';
import type { RowFilter } from '#view-files';
import type { RecordInput } from '#wire';
import type { CopiedKeys } from './copied-keys.js';
import type { TopicState } from './intake-state.js';
import type { LeftOutRows } from './left-out-rows.js';
import type { LookupBudget } from './lookup-budget.js';
import { recordOf, type PostgresTarget } from './postgres-target.js';

/** Beyond this many characters of awaited rows, the table is copied instead. */
const AWAITED_CHARS_MAX = 16 * 1024 * 1024;
/** One query reads at most this many rows of the table. */
const READ_AHEAD_ROWS = 32;
/** An awaited row has arrived when the stream has passed this many more ends of the source. */
const FURTHER_ENDS_MAX = 2;
/** The text of an awaited row that the table no longer has. */
const NO_COLUMNS = '{}';

/** Completes the sentence "The topic …", if `untilWhole` has waited in vain. */
export const AWAITS_ROW = 'waits for a later change of a row whose large values it lacks';

export interface AdmittingTopic {
  readonly target: PostgresTarget;
  readonly stored: Pick<TopicState, 'hasLookedUp'>;
  readonly filter: RowFilter | null;
  readonly leftOut: LeftOutRows;
  /** Null unless the topic takes the stream's changes while its table is copied. */
  readonly copiedKeys: CopiedKeys | null;
  /** Null unless the copy will make up for the rows that are not looked up. */
  readonly lookupBudget: LookupBudget | null;
  /** The topic cannot have a change, so its table is copied. */
  miss(reason: string): void;
  stop(problem: string): void;
}

/** The text of an awaited row may mix two versions of it, until a change from the position `exactFrom` on has been applied. */
interface AwaitedRow {
  readonly text: string;
  readonly exactFrom: number;
  /** The position of the first change that the topic lacks. */
  readonly since: number;
}

/**
 * Decides what a table's row becomes in its topic: an entry, or none because the filter refuses it or no topic could store it.
 *
 * An update lacks the large values that it has not changed. If the topic has no entry to take them from, they are read from the table. The
 * row may have changed again by then, and the two versions together would be a row that never existed. So that row is *awaited*: the topic
 * goes on without it until the later change arrives, and default reads wait.
 */
export class RowAdmission {
  /** The position of the oldest change that the topic's log lacks because its row is awaited. */
  private awaitsSince = Infinity;
  private readonly awaited = new Map<string, AwaitedRow>();
  private awaitedChars = 0;
  private readonly readAhead = new Map<PartialRow, Promise<Awaited<ReturnType<PartialRow['readCurrent']>> | void>>();

  constructor(private readonly topic: AdmittingTopic) {}

  get isAwaiting(): boolean {
    return this.awaited.size > 0;
  }

  /**
   * A topic that has always had all rows of its table needs no lookup. After a lookup it goes on with them, even once no row is left out,
   * since that lookup may have found the next row with the key.
   */
  get looksUpRows(): boolean {
    const { filter, leftOut, copiedKeys, stored } = this.topic;
    return filter !== null || !leftOut.isEmpty || copiedKeys !== null || stored.hasLookedUp === true;
  }

  /**
   * Waits for the source's end, and then for the later changes of the rows that are awaited at that point. Resolves with false if those do
   * not come. `untilEnd` resolves with the stream's position once it has passed the source's present end.
   */
  async untilWhole(untilEnd: () => Promise<number>): Promise<boolean> {
    const position = await untilEnd();
    for (let ends = 0; this.awaitsSince < position && ends < FURTHER_ENDS_MAX; ends++) await untilEnd();
    return this.awaitsSince >= position;
  }

  /** Returns the row's record, which is a deletion if the row is to have no entry. Returns null for a key that no entry can have. */
  recordOf(key: string, value: string | FlawedRow | null, timestamp: number): RecordInput | null {
    const { target, filter, leftOut } = this.topic;
    const verdict = typeof value === 'string' && (filter?.test(key, value) ?? true);
    const record = recordOf({ key, value: verdict === true ? (value as string) : null }, timestamp);
    const flaw =
      typeof value === 'object' && value !== null ? `the row of ${target.nameOf(record.key)} ${value.flaw}` : null;
    const problem = verdict === true ? target.problemOf(record) : verdict === false ? flaw : verdict.problem;
    this.endWait(key);
    if (problem === null) leftOut.delete(key);
    else if (typeof verdict === 'object' && verdict.stopsTopic) this.topic.stop(problem);
    else leftOut.add(key, target.partitionOf(record.key), problem);
    if (verdict === true && problem === null) return record;
    const deletion = recordOf({ key, value: null }, timestamp);
    return target.problemOf(deletion) === null ? deletion : null;
  }

  /** Completes an update from the topic's former row. */
  complete(partial: PartialRow, former: string): string | FlawedRow {
    try {
      return partial.complete(former);
    } catch (thrown) {
      return { flaw: `cannot be written as JSON (${toTidelineError(thrown).message})` };
    }
  }

  /**
   * Completes an update whose former row the topic lacks or cannot trust. Resolves with null if the row is to have no entry, and with
   * nothing if it is awaited or left to the copy. `upcoming` begins with this update, and has the next ones of its kind, whose rows are read
   * by the same query.
   */
  async completeFromTable(
    key: string,
    partial: PartialRow,
    position: number,
    upcoming: Iterable<PartialRow>,
  ): Promise<string | FlawedRow | null | void> {
    const { topic } = this;
    if (!this.looksUpRows) return topic.miss('the former row of an update is gone');
    const earlier = this.awaited.get(partial.formerKey);
    const mixed = earlier && this.complete(partial, earlier.text);
    if (earlier !== undefined && position >= earlier.exactFrom) return mixed;
    const { lookupBudget } = topic;
    if (!this.readAhead.has(partial)) {
      if (lookupBudget?.allows() === false) return this.endWait(key);
      this.read(upcoming);
    }
    const lookup = this.readAhead.get(partial)!;
    const current = await (lookupBudget?.spend(lookup) ?? lookup);
    if (current === undefined || (current !== null && 'flaw' in current)) return current;
    if (current?.isLater === false) return current.value;
    // The update's own version may belong in the topic although the present one does not, and no seal may follow without that version.
    const isRefused = (text: unknown): boolean => typeof text === 'string' && topic.filter?.test(key, text) === false;
    const { value: text = NO_COLUMNS, position: exactFrom = Infinity } = current ?? {};
    if ((current === null || isRefused(text)) && isRefused(this.complete(partial, text))) return null;
    // The earlier lookup came after this update. If the update has changed the key, that lookup has found another row.
    const row =
      typeof mixed === 'string' && earlier!.exactFrom < Infinity && partial.formerKey === key
        ? { ...earlier!, text: mixed }
        : { text, exactFrom, since: earlier?.since ?? position };
    this.endWait(key);
    this.awaited.set(key, row);
    if ((this.awaitedChars += row.text.length) > AWAITED_CHARS_MAX)
      topic.miss('too many updates have lacked their large values');
  }

  /** Awaits no row any more, since the table was truncated or is copied anew. */
  reset(): void {
    for (const key of this.awaited.keys()) this.endWait(key);
  }

  /** Notes that the topic's log has all records so far. */
  appended(): void {
    this.topic.leftOut.appended();
    this.readAhead.clear();
    this.awaitsSince = [...this.awaited.values()].reduce((oldest, { since }) => Math.min(oldest, since), Infinity);
  }

  private read(partials: Iterable<PartialRow>): void {
    const keys = new Set<string>();
    const missed = ({ message }: Error): void => this.topic.miss(`a row cannot be read: ${message}`);
    this.readAhead.clear();
    this.topic.stored.hasLookedUp = true;
    for (const partial of partials) {
      if (keys.add(partial.formerKey).size > READ_AHEAD_ROWS) return;
      this.readAhead.set(partial, partial.readCurrent().catch(missed));
    }
  }

  private endWait(key: string): void {
    if (this.awaited.size === 0) return;
    this.awaitedChars -= this.awaited.get(key)?.text.length ?? 0;
    this.awaited.delete(key);
  }
}
