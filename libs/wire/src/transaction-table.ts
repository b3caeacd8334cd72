import {
  NO_OFFSET,
  ROUND_EPOCH,
  TidelineError,
  asLogTime,
  asOffset,
  type ByteReader,
  type ByteWriter,
  type LogTime,
  type Offset,
  type OpenTransaction,
  type TransactionMarker,
} from '#kernel';
import { AbortedRanges } from './aborted-ranges.js';
import {
  batchFirstOffset,
  batchIsControl,
  batchLastOffset,
  batchLength,
  batchLogTime,
  batchSequence,
  batchSessionHigh,
} from './record-batch-v1.js';
import { batchChangesEntries } from './retention-batches.js';
import { batchChangesCount } from './split-batches.js';
import {
  batchIsMarker,
  batchIsOfRound,
  batchIsTransactional,
  batchMarker,
  batchProducerId,
} from './transaction-batches.js';

/**
 * A producer's ended transaction is remembered for this much log time, so that its delayed requests are refused. A later one opens a
 * transaction that the coordinator does not know, and so aborts.
 */
const ENDED_KEPT_MS = 3_600_000;
const ENDED_MAX = 10_000;

/** A producer's last transaction in one log. */
interface LastTransaction extends OpenTransaction {
  readonly isOpen: boolean;
  /** The offset of its last record; 0 while it has none. */
  readonly lastOffset: Offset;
}

/** A barrier carries this if a transaction has open records in the log. */
export interface HeldBarrier {
  /** The offset that a view must reach to have every acknowledged write. It lies behind the transaction only if such a write does. */
  readonly viewOffset: Offset;
  /** The transaction before which readers stop. */
  readonly transaction: OpenTransaction;
}

/**
 * The transactions of one log (transaction-batches.ts), as a function of its committed batches. Serialised:
 *
 *     u64 last acknowledged offset · u32 producers, the ended ones oldest first:
 *         u64 id · u32 epoch · u64 number · u64 log time · u8 open · u64 first offset · u64 last offset · u64 bytes · varint length, name
 *     aborted ranges (aborted-ranges.ts)
 */
export class TransactionTable {
  readonly aborted = new AbortedRanges();
  private readonly begun = new Map<number, LastTransaction>();
  /** The ids of the producers that have open records, in the order of their first ones. */
  private readonly holding = new Set<number>();
  /** Oldest first. Their `since` is the time of their end. */
  private readonly ended = new Map<number, LastTransaction>();
  /** The last offset that a linearizable read must see. It is kept up only while records are open. */
  private acknowledged = NO_OFFSET;

  get isEmpty(): boolean {
    return this.begun.size === 0 && this.ended.size === 0 && this.aborted.isEmpty;
  }

  get hasOpenRecords(): boolean {
    return this.holding.size > 0;
  }

  get open(): readonly OpenTransaction[] {
    return [...this.begun.values()].map(shown);
  }

  /** The size of the open records and of the aborted ranges. */
  get bytes(): number {
    let { bytes } = this.aborted;
    for (const transaction of this.begun.values()) bytes += transaction.bytes;
    return bytes;
  }

  /** Returns the last offset that readers get of a log that is committed up to `end`. */
  stableOffset(end: Offset): Offset {
    return this.hasOpenRecords ? asOffset(Math.min(end, this.oldest.firstOffset - 1)) : end;
  }

  /** Returns null if no open record lies at or below the barrier's offset. The table must have applied that offset. */
  heldAt(offset: Offset): HeldBarrier | null {
    const stable = this.stableOffset(offset);
    if (stable === offset) return null;
    const viewOffset = asOffset(Math.min(offset, Math.max(stable, this.acknowledged)));
    return { viewOffset, transaction: shown(this.oldest) };
  }

  private get oldest(): LastTransaction {
    return this.begun.get(this.holding.values().next().value!)!;
  }

  /**
   * Returns why a transactional batch may not follow the table's batches and then the `uncommitted` ones, or null if it may. Unlike Kafka
   * 4.2, this refuses a new batch that comes just after its producer's commit, because the commit is complete by then. Under Kafka's first
   * protocol a repeated batch still succeeds, since it is stored already.
   */
  refusalOf(batch: Uint8Array, uncommitted: readonly Uint8Array[] = []): TidelineError | null {
    const id = batchProducerId(batch);
    let last = this.lastOf(id);
    for (const header of uncommitted) {
      const marker = batchIsMarker(header) ? batchMarker(header) : null;
      if (marker?.producerId === id) last = afterMarker(last, marker, batchLogTime(header));
      else if (marker === null && batchProducerId(header) === id) last = afterBatch(last, header);
    }
    if (batchIsOfRound(batch)) {
      return last === undefined || (!last.isOpen && last.number < batchSequence(batch))
        ? null
        : new TidelineError('no-transaction', `the partition has had round ${last.number} already`);
    }
    const epoch = batchSessionHigh(batch) - 1;
    if (last !== undefined && epoch < last.epoch)
      return new TidelineError('producer-fenced', `the producer has epoch ${epoch}, and its successor ${last.epoch}`);
    return last?.isOpen && epoch === last.epoch
      ? null
      : new TidelineError('no-transaction', 'the partition is not in an open transaction of this producer');
  }

  /** Applies the next committed batch, given its header or, for a control batch, the whole batch. */
  apply(header: Uint8Array): void {
    if (batchIsMarker(header)) this.applyMarker(batchMarker(header), batchLogTime(header));
    else if (batchIsTransactional(header) && this.applyBatch(header)) return;
    else if (this.hasOpenRecords && changesViews(header)) this.acknowledged = batchLastOffset(header);
  }

  /** Returns false for a batch outside any transaction. Earlier releases took any producer id, and such records stay readable. */
  private applyBatch(header: Uint8Array): boolean {
    const last = this.lastOf(batchProducerId(header));
    const next = afterBatch(last, header);
    if (!next?.isOpen) return false;
    this.replace(last, next, false);
    // A round may be answered as soon as it is decided, so reads wait for it.
    if (next.isRound) this.acknowledged = next.lastOffset;
    return true;
  }

  private applyMarker(marker: TransactionMarker, now: LogTime): void {
    const last = this.lastOf(marker.producerId);
    const next = afterMarker(last, marker, now);
    if (next !== last) this.replace(last, next, marker.step === 'commit' && marker.number === last?.number);
    for (const [id, { since }] of this.ended) {
      if (this.ended.size <= ENDED_MAX && since + ENDED_KEPT_MS > now) break;
      this.ended.delete(id);
    }
  }

  private lastOf(producerId: number): LastTransaction | undefined {
    return this.begun.get(producerId) ?? this.ended.get(producerId);
  }

  /** An open transaction that `next` does not continue is aborted, unless it `isCommitted`. */
  private replace(last: LastTransaction | undefined, next: LastTransaction, isCommitted: boolean): void {
    const { producerId } = next;
    const hasEnded = last !== undefined && (!next.isOpen || next.number !== last.number);
    if (hasEnded && this.holding.delete(producerId)) {
      if (isCommitted) this.acknowledged = asOffset(Math.max(this.acknowledged, last.lastOffset));
      else this.aborted.add(producerId, last.firstOffset, last.lastOffset);
    }
    this.ended.delete(producerId);
    if (!next.isOpen) this.begun.delete(producerId);
    (next.isOpen ? this.begun : this.ended).set(producerId, next);
    if (next.firstOffset !== NO_OFFSET) this.holding.add(producerId);
  }

  write(to: ByteWriter): void {
    const begun = [...this.begun.values()].toSorted(
      (a, b) => a.firstOffset - b.firstOffset || a.producerId - b.producerId,
    );
    to.u64(this.acknowledged).u32(this.ended.size + begun.length);
    for (const last of [...this.ended.values(), ...begun]) {
      to.u64(last.producerId).u32(last.epoch).u64(last.number).u64(last.since).bool(last.isOpen);
      to.u64(last.firstOffset).u64(last.lastOffset).u64(last.bytes).string(last.transactionalId);
    }
    this.aborted.write(to);
  }

  read(from: ByteReader): void {
    this.acknowledged = from.offset();
    for (let left = from.u32(); left > 0; left--) {
      const head = { producerId: from.u64(), epoch: from.u32(), number: from.u64(), since: asLogTime(from.u64()) };
      const records = { isOpen: from.bool(), firstOffset: from.offset(), lastOffset: from.offset(), bytes: from.u64() };
      const isRound = head.epoch === ROUND_EPOCH;
      this.replace(undefined, { ...head, ...records, isRound, transactionalId: from.string() }, false);
    }
    this.aborted.read(from);
  }
}

const shown = ({ isOpen: _isOpen, lastOffset: _lastOffset, ...transaction }: LastTransaction): OpenTransaction =>
  transaction;

const changesViews = (header: Uint8Array): boolean =>
  !batchIsControl(header) || batchChangesCount(header) || batchChangesEntries(header);

const withoutRecords = (
  { producerId, epoch, number, transactionalId }: Omit<TransactionMarker, 'step' | 'decision'>,
  isOpen: boolean,
  since: LogTime,
): LastTransaction => ({
  producerId,
  epoch,
  number,
  transactionalId: isOpen ? transactionalId : '',
  isRound: epoch === ROUND_EPOCH,
  isOpen,
  firstOffset: NO_OFFSET,
  lastOffset: NO_OFFSET,
  bytes: 0,
  since,
});

/** A repeated or delayed marker changes nothing. */
const afterMarker = (last: LastTransaction | undefined, marker: TransactionMarker, now: LogTime): LastTransaction => {
  const isBegin = marker.step === 'begin';
  const isPast =
    last !== undefined && (marker.number < last.number || (marker.number === last.number && (isBegin || !last.isOpen)));
  return isPast ? last : withoutRecords(marker, isBegin, now);
};

const afterBatch = (last: LastTransaction | undefined, header: Uint8Array): LastTransaction | undefined => {
  const number = batchSequence(header);
  const round = { producerId: batchProducerId(header), epoch: ROUND_EPOCH, number, transactionalId: '' };
  const beginsRound = batchIsOfRound(header) && !(last?.isOpen && last.number === number);
  const open = beginsRound ? withoutRecords(round, true, batchLogTime(header)) : last;
  if (!open?.isOpen) return open;
  const firstOffset = open.firstOffset || batchFirstOffset(header);
  return { ...open, firstOffset, lastOffset: batchLastOffset(header), bytes: open.bytes + batchLength(header) };
};
