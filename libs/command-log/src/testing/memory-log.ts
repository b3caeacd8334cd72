import {
  TidelineError,
  asLogTime,
  asOffset,
  asTerm,
  type Clock,
  type GroupId,
  type LogTime,
  type NodeId,
  type Offset,
} from '#kernel';
import {
  ControlKind,
  NO_BOOKMARK,
  batchBookmark,
  batchFirstOffset,
  batchHasBookmark,
  batchLastOffset,
  batchLogTime,
  batchPayloadCrc,
  batchRecordCount,
  batchSequence,
  batchSessionHigh,
  batchSessionLow,
  batchTerm,
  batchWriter,
  bookmarkRefusal,
  checkBatch,
  encodeControlBatch,
  followsProducer,
  isIdempotencyKey,
  isProducer,
  producerPlace,
  sessionTableKey,
  stampBatch,
  TransactionTable,
  batchIsOfRound,
  batchIsTransactional,
  batchesOfTransaction,
  type Bookmark,
} from '#wire';
import type { NodeAppendResult } from '../log-node.js';

/** Batches of a session whose offsets are remembered. */
const SESSION_BATCHES_KEPT = 8;
const LEADER_TIME_STEP_MS = 1_000;

interface RememberedBatch {
  readonly sequence: number;
  readonly payloadCrc: number;
  readonly batch: Buffer;
}

/** One partition's log as all nodes see it: stamped batches, sessions, a commit offset that a test may hold back. */
export class MemoryLog {
  readonly batches: Buffer[] = [];
  logStartOffset = asOffset(1);
  lastOffset = asOffset(0);
  lastLogTime = asLogTime(0);
  term = asTerm(0);
  leader: NodeId;
  /** Highest offset that may be committed: a test's way to let appends hang. */
  commitLimit = Number.POSITIVE_INFINITY;
  private readonly sessions = new Map<number | string, RememberedBatch[]>();
  private readonly bookmarks = new Map<number, Bookmark>();
  private readonly table = new TransactionTable();
  /** The batches that the table has not applied yet. */
  private readonly unapplied: Buffer[] = [];
  private readonly listeners = new Set<() => void>();

  constructor(
    readonly group: GroupId,
    private readonly clock: Clock,
    leader: NodeId,
  ) {
    this.leader = leader;
    this.elect(leader);
  }

  get commitOffset(): Offset {
    return asOffset(Math.min(this.lastOffset, this.commitLimit));
  }

  /** The transactions of the committed batches. */
  get transactions(): TransactionTable {
    const { table, unapplied } = this;
    while (unapplied.length > 0 && batchLastOffset(unapplied[0]) <= this.commitOffset) table.apply(unapplied.shift()!);
    return table;
  }

  /** Calls the listener after each change of the readable log. Returns a function that removes the listener. */
  onChange(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  changed(): void {
    for (const listener of this.listeners) listener();
  }

  /** Begins a new term with a no-op, whose log time is beyond any time that the previous leader may have promised. */
  elect(leader: NodeId): void {
    this.leader = leader;
    this.term = asTerm(this.term + 1);
    if (this.lastOffset > 0) this.lastLogTime = asLogTime(this.lastLogTime + LEADER_TIME_STEP_MS);
    this.appendControl(ControlKind.Noop);
  }

  /** Appends the batch, unless its session or key shows it to be a duplicate. It fails as a real leader would. */
  append(batch: Buffer): NodeAppendResult {
    if (batchIsOfRound(batch)) {
      this.assertInTransaction(batch);
      const appended = (batchesOfTransaction(batch) ?? [batch]).map((each) => this.write(each));
      return { ...appended.at(-1)!, firstOffset: appended[0].firstOffset };
    }
    checkBatch(batch);
    const low = batchSessionLow(batch);
    const high = batchSessionHigh(batch);
    if (low === 0 && high === 0) return this.write(batch);
    if (batchHasBookmark(batch)) {
      const refusal = bookmarkRefusal(batch, this.bookmark(batchWriter(batch)));
      if (refusal !== null) throw refusal;
      this.bookmarks.set(batchWriter(batch), batchBookmark(batch));
      return this.write(batch);
    }
    const key = sessionTableKey(low, high);
    const sequence = batchSequence(batch);
    const payloadCrc = batchPayloadCrc(batch);
    let known = this.sessions.get(key);
    if (isProducer(high)) {
      const newest = known?.at(-1)?.batch;
      if (known !== undefined && newest !== undefined && !followsProducer(batch, producerPlace(newest))) {
        const same = known.find((candidate) => candidate.sequence === sequence && candidate.payloadCrc === payloadCrc);
        if (same !== undefined && batchSessionHigh(same.batch) === high) return this.answer(same.batch, true);
        this.assertInTransaction(batch);
        const details = high < batchSessionHigh(newest) ? { isOldEpoch: true } : {};
        throw new TidelineError('sequence-gap', `record ${sequence - 1} of a producer does not come next`, { details });
      }
      this.assertInTransaction(batch);
      if (known === undefined) this.sessions.set(key, (known = []));
    } else if (isIdempotencyKey(high)) {
      if (known !== undefined) {
        if (known[0].payloadCrc !== payloadCrc) {
          throw new TidelineError('idempotency-conflict', 'the key was used for another request');
        }
        return this.answer(known[0].batch, true);
      }
      this.sessions.set(key, (known = []));
    } else {
      if (known === undefined) throw new TidelineError('session-expired', `no session ${low}`);
      const last = known.at(-1)?.sequence ?? 0;
      if (sequence <= last) {
        const same = known.find((candidate) => candidate.sequence === sequence);
        if (same?.payloadCrc !== payloadCrc) throw new TidelineError('sequence-reused', `sequence ${sequence} is past`);
        return this.answer(same.batch, true);
      }
      if (sequence > last + 1) throw new TidelineError('sequence-gap', `sequence ${sequence} after ${last}`);
    }
    known.push({ sequence, payloadCrc, batch });
    if (known.length > SESSION_BATCHES_KEPT) known.shift();
    return this.write(batch);
  }

  private assertInTransaction(batch: Buffer): void {
    const refusal = batchIsTransactional(batch) ? this.transactions.refusalOf(batch, this.unapplied) : null;
    if (refusal !== null) throw refusal;
  }

  bookmark(writer: number): Bookmark {
    return this.bookmarks.get(writer) ?? NO_BOOKMARK;
  }

  openSession(): number {
    const session = this.appendControl(ControlKind.OpenSession);
    this.sessions.set(session, []);
    return session;
  }

  /** Forgets all sessions, as a log does when its table is full or they were idle for too long. */
  expireSessions(): void {
    this.sessions.clear();
  }

  timeRecord(): void {
    this.appendControl(ControlKind.TimeRecord);
  }

  /** Removes whole batches that end below the offset. */
  trimBefore(offset: Offset): void {
    while (this.batches.length > 0 && batchLastOffset(this.batches[0]) < offset) this.batches.shift();
    this.logStartOffset =
      this.batches.length > 0 ? batchFirstOffset(this.batches[0]) : asOffset(Number(this.lastOffset) + 1);
  }

  /** Reads whole batches from the one that holds `from` up to `to`, within `bytesMax`, but at least one batch if there is any. */
  read(request: { readonly from: Offset; readonly to: Offset; readonly bytesMax: number }): Buffer {
    const found: Buffer[] = [];
    let bytes = 0;
    for (let at = this.indexOf(request.from); at < this.batches.length; at++) {
      const batch = this.batches[at];
      if (batchLastOffset(batch) > request.to) break;
      if (found.length > 0 && bytes + batch.length > request.bytesMax) break;
      found.push(batch);
      bytes += batch.length;
    }
    return Buffer.concat(found);
  }

  private indexOf(offset: Offset): number {
    let low = 0;
    let high = this.batches.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (batchLastOffset(this.batches[middle]) < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  offsetAtTime(time: LogTime): Offset {
    const batch = this.batches.find((candidate) => batchLogTime(candidate) >= time);
    return batch ? batchFirstOffset(batch) : asOffset(this.lastOffset + 1);
  }

  private appendControl(kind: ControlKind): Offset {
    return this.write(encodeControlBatch(kind, Buffer.alloc(0), this.clock.wallMs())).firstOffset;
  }

  private write(batch: Buffer): NodeAppendResult {
    const firstOffset = asOffset(this.lastOffset + 1);
    this.lastLogTime = asLogTime(Math.max(this.clock.wallMs(), this.lastLogTime));
    stampBatch(batch, { firstOffset, term: this.term, logTime: this.lastLogTime, group: this.group });
    this.batches.push(batch);
    this.unapplied.push(batch);
    this.lastOffset = asOffset(this.lastOffset + batchRecordCount(batch));
    this.changed();
    return this.answer(batch, false);
  }

  private answer(batch: Buffer, duplicate: boolean): NodeAppendResult {
    return {
      firstOffset: batchFirstOffset(batch),
      lastOffset: batchLastOffset(batch),
      logTime: batchLogTime(batch),
      term: batchTerm(batch),
      node: this.leader,
      duplicate,
    };
  }
}
