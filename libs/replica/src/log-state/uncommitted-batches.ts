import { NO_OFFSET, asLogTime, asOffset, type LogTime, type Offset, type Term } from '#kernel';
import {
  ControlKind,
  batchBookmark,
  batchChangesCount,
  batchControlKind,
  batchCounts,
  batchFirstOffset,
  batchHasBookmark,
  batchIsControl,
  batchLastOffset,
  batchLogTime,
  batchSequence,
  batchSessionHigh,
  batchSessionLow,
  batchTerm,
  followsProducer,
  isIdempotencyKey,
  isProducer,
  producerPlace,
  batchIsMarker,
  batchIsOfRound,
  batchIsTransactional,
} from '#wire';
import { batchFacts } from './idempotency-keys.js';
import { configurationOf, type ConfigurationAt, type LogState } from './log-state.js';
import {
  APPEND,
  afterBookmark,
  nextInSession,
  outOfOrder,
  repeated,
  repeatedByProducer,
  type SessionTable,
  type SessionVerdict,
} from './session-table.js';

/**
 * The headers of the batches at the end of a log that are not yet both committed and durable here. The log state stops before them, so a
 * truncation never rolls it back. A retry may repeat one of them, and one of them may have opened a session that is in use.
 */
export class UncommittedBatches {
  /** The headers in log order; for a control batch, the whole batch. */
  private headers: Uint8Array[] = [];
  /** Newest header of each session and idempotency key, by the low half of its id. */
  private readonly newest = new Map<number, Uint8Array>();

  /** End of the log. */
  lastOffset: Offset = NO_OFFSET;
  /** Log time of the last batch. After a cut it may be that of a batch cut off: an upper bound, which is what a leader needs. */
  logTime: LogTime = asLogTime(0);
  /** Offset of the first batch with that log time. */
  logTimeSince: Offset = NO_OFFSET;
  /** Whether one of the batches is a fence or a birth. */
  changesCount = false;
  /** Those of the headers that are markers or of transactional batches. */
  ofTransactions: Uint8Array[] = [];

  constructor(state: LogState) {
    this.restart(state);
  }

  /** Empties the list, so that the log ends where the state does. */
  restart({ lastOffset, logTime }: LogState): void {
    this.headers = [];
    this.ofTransactions = [];
    this.newest.clear();
    this.changesCount = false;
    this.lastOffset = lastOffset;
    this.logTime = logTime;
    this.logTimeSince = asOffset(lastOffset + 1);
  }

  /** The count of partitions that the last fence or birth among the batches sets, if there is one. */
  get partitions(): number | undefined {
    return this.changesCount ? batchCounts(this.headers.findLast(batchChangesCount)!).to : undefined;
  }

  /** Configurations that a truncation may still remove, newest last. */
  get configurations(): readonly ConfigurationAt[] {
    return this.headers.map(configurationOf).filter((configuration) => configuration !== null);
  }

  get lastTerm(): Term | null {
    const last = this.headers.at(-1);
    return last === undefined ? null : batchTerm(last);
  }

  add(header: Uint8Array): void {
    this.headers.push(header);
    this.changesCount ||= batchChangesCount(header);
    if (batchIsTransactional(header) || batchIsMarker(header)) this.ofTransactions.push(header);
    const id = sessionOf(header);
    if (id !== 0) this.newest.set(id, header);
    const logTime = batchLogTime(header);
    if (logTime > this.logTime) {
      this.logTime = logTime;
      this.logTimeSince = batchFirstOffset(header);
    }
    this.lastOffset = batchLastOffset(header);
  }

  /** Removes and returns the batches up to `offset`. */
  takeUpTo(offset: Offset): readonly Uint8Array[] {
    const { headers, newest } = this;
    let count = 0;
    while (count < headers.length && batchLastOffset(headers[count]) <= offset) count++;
    const taken = headers.splice(0, count);
    this.changesCount &&= headers.some(batchChangesCount);
    if (this.ofTransactions.length > 0)
      this.ofTransactions = this.ofTransactions.filter((header) => batchLastOffset(header) > offset);
    for (const header of taken) {
      const id = sessionOf(header);
      if (id !== 0 && newest.get(id) === header) newest.delete(id);
    }
    return taken;
  }

  /** Drops the batches after `offset`. */
  cutAfter(offset: Offset): void {
    if (offset >= this.lastOffset) return;
    this.headers = this.headers.filter((header) => batchLastOffset(header) <= offset);
    this.ofTransactions = this.ofTransactions.filter((header) => batchLastOffset(header) <= offset);
    this.newest.clear();
    this.changesCount &&= this.headers.some(batchChangesCount);
    for (const header of this.headers) if (sessionOf(header) !== 0) this.newest.set(sessionOf(header), header);
    this.lastOffset = offset;
    if (this.logTimeSince > offset) this.logTimeSince = asOffset(offset + 1);
  }

  /** Checks a batch whose session, producer or idempotency key occurs in these batches. Null: the session table must decide. */
  check(batch: Uint8Array, sessions: SessionTable): SessionVerdict | null {
    const id = sessionOf(batch);
    const newest = id === 0 ? undefined : this.newest.get(id);
    if (batchHasBookmark(batch)) return newest === undefined ? null : afterBookmark(batch, batchBookmark(newest));
    if (newest !== undefined && isProducer(batchSessionHigh(batch))) return this.checkProducer(batch, newest, sessions);
    if (newest === undefined || batchSessionHigh(newest) !== batchSessionHigh(batch)) return null;
    if (isIdempotencyKey(batchSessionHigh(batch))) return repeated(batchFacts(newest), batch);
    const sequence = batchSequence(batch);
    const last = batchSequence(newest);
    if (sequence > last) return nextInSession(sequence, last);
    const first = this.findLike(batch);
    return first === undefined ? null : repeated(batchFacts(first), batch);
  }

  private checkProducer(batch: Uint8Array, newest: Uint8Array, sessions: SessionTable): SessionVerdict {
    if (followsProducer(batch, producerPlace(newest))) return APPEND;
    if (batchSessionHigh(batch) !== batchSessionHigh(newest)) return outOfOrder(batch, producerPlace(newest));
    const first = this.findLike(batch);
    return first === undefined ? sessions.checkRepeated(batch) : repeatedByProducer(batchFacts(first), batch);
  }

  /** The batch with the session and the sequence of this one. */
  private findLike(batch: Uint8Array): Uint8Array | undefined {
    const [low, high, sequence] = [batchSessionLow(batch), batchSessionHigh(batch), batchSequence(batch)];
    return this.headers.find(
      (header) =>
        batchSessionLow(header) === low && batchSequence(header) === sequence && batchSessionHigh(header) === high,
    );
  }
}

/** Low half of the session or idempotency key; for a batch that opens a session the session's id; 0: none. */
const sessionOf = (header: Uint8Array): number => {
  if (batchIsControl(header) && batchControlKind(header) === ControlKind.OpenSession) return batchFirstOffset(header);
  return batchIsOfRound(header) ? 0 : batchSessionLow(header);
};
