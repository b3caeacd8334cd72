import { asLogTime, asOffset, asTerm, type GroupId, type LogTime, type Offset, type WithSplits } from '#kernel';
import { encodeCheckpoint, type LogState } from '#replica';
import {
  ControlKind,
  batchFirstOffset,
  batchIsContinued,
  batchIsControl,
  batchIsMarker,
  batchIsOfRound,
  batchIsTransactional,
  batchLastOffset,
  batchLogTime,
  batchMarker,
  batchProducerId,
  batchSessionHigh,
  emptyBatchFor,
  encodeControlBatch,
  encodeCounts,
  isIdempotencyKey,
  stampBatch,
  type OffsetRange,
} from '#wire';
import { joinedRanges, ownStartOf } from './lost-offsets.js';

/** The most offsets of one control batch. Kafka's batches count their offsets in 31 bits. */
const BATCH_OFFSETS_MAX = 1_000_000_000;
const NO_BYTES = Buffer.alloc(0);

/** The partition whose log is mended. */
export interface MendedPartition {
  readonly group: GroupId;
  readonly topic: WithSplits;
  readonly partition: number;
}

/** The records that an open transaction has in this log. */
interface OpenRecords {
  readonly ranges: OffsetRange[];
  /** Whether the transaction was open at a gap, which may have had its marker. */
  isInDoubt: boolean;
}

/**
 * Makes a valid log from the intact batches of a damaged one. Control batches fill each gap, so all records keep their offsets. A fence or
 * birth that the topic's splits place in a gap is written again.
 *
 * No record may appear that readers would not have got. So the records whose outcomes a gap has decided are lost with it:
 *
 *     … | continued | gap | …                   the first batches of a long transaction, whose last one is missing
 *     … | gap | continued | last | …            the rest of a long transaction, whose guard may be missing. Any batch with an
 *                                               idempotency key may be such a last one
 *     … | gap | batch | … | marker | …          a Kafka transaction whose `begin` is missing, so that no marker would hide its records
 *     … | begin | batch | gap | …               a transaction whose marker never follows. The log hides it as aborted
 */
export class LogMender {
  private readonly ranges: OffsetRange[] = [];
  private readonly open = new Map<number, OpenRecords>();
  /** The first offset of the long transaction that the last batch continues; null if there is none. */
  private continuedSince: Offset | null = null;
  /** Whether the next batch may be the rest of a long transaction whose first batches are lost. */
  private mayBeRest: boolean;
  private hasGap: boolean;

  /**
   * `state` is that of the log before the first batch, and goes on with each batch. `isStateKnown` is false if the sessions and
   * transactions of that state are lost.
   */
  constructor(
    private readonly place: MendedPartition,
    readonly state: LogState,
    isStateKnown = true,
  ) {
    this.mayBeRest = !isStateKnown;
    this.hasGap = !isStateKnown;
  }

  /** The offsets whose records are lost, if the log ends here. */
  get lost(): OffsetRange[] {
    const inDoubt = [...this.open.values()].filter(({ isInDoubt }) => isInDoubt);
    return joinedRanges([...this.ranges, ...inDoubt.flatMap(({ ranges }) => ranges)]);
  }

  /** Takes the next intact batch. Returns the batches that the log gets up to the end of that one. */
  take(batch: Buffer): Buffer[] {
    const fillers = this.fillUpTo(asOffset(batchFirstOffset(batch) - 1), batchLogTime(batch));
    if (!this.isUndecided(batch)) return [...fillers, this.applied(batch)];
    this.ranges.push(rangeOf(batch));
    return [...fillers, this.applied(emptyBatchFor(ControlKind.TimeRecord, batch))];
  }

  /** Takes a batch that an earlier mender has returned. `lost` are the offsets that this one has named. */
  retake(batch: Buffer, lost: readonly OffsetRange[]): void {
    const first = batchFirstOffset(batch);
    this.mayBeRest = false;
    if (batchIsControl(batch) && lost.some(({ from, to }) => from <= first && first <= to)) this.noteGap();
    this.applied(batch);
  }

  /** Declares all offsets up to `to` as lost, and returns their batches. `nextTime` is the log time of the batch after them. */
  fillUpTo(to: Offset, nextTime: LogTime = this.state.logTime): Buffer[] {
    const { state } = this;
    if (to <= state.lastOffset) return [];
    this.ranges.push({ from: this.continuedSince ?? asOffset(state.lastOffset + 1), to });
    this.noteGap();
    const fillers: Buffer[] = [];
    while (state.lastOffset < to) fillers.push(this.applied(this.nextFiller(to, nextTime)));
    return fillers;
  }

  private noteGap(): void {
    this.hasGap = true;
    this.mayBeRest = true;
    for (const { producerId } of this.state.transactions.open) this.recordsOf(producerId).isInDoubt = true;
  }

  private nextFiller(to: Offset, nextTime: LogTime): Buffer {
    const { state } = this;
    const { group, topic, partition } = this.place;
    const firstOffset = asOffset(state.lastOffset + 1);
    const ownStart = ownStartOf(topic, partition);
    const split = topic.splits?.find((each) => partition < each.to && (state.split?.partitions ?? 0) < each.to);
    const isBirth = split !== undefined && partition >= split.from;
    const splitAt = isBirth ? Math.max(ownStart, firstOffset) : (split?.fences[partition] ?? Infinity);
    // A birth must not be earlier than its parent's fence, and no batch has the time 0.
    const logTime = isBirth || state.logTime === 0 ? asLogTime(Math.max(nextTime, state.logTime)) : state.logTime;
    let batch: Buffer;
    if (splitAt === firstOffset) {
      batch = encodeControlBatch(isBirth ? ControlKind.Birth : ControlKind.Fence, encodeCounts(split!), logTime);
    } else {
      // The log's own start gets a batch to itself, so that `trimmedBaseOf` takes no offset of a snapshot with it.
      const ends = [to, state.lastOffset + BATCH_OFFSETS_MAX, splitAt - 1, ownStart];
      const offsets = Math.min(...ends.filter((end) => end >= firstOffset)) - state.lastOffset;
      // Views reject the batches of an unfinished long transaction when they meet a no-op.
      const kind = this.continuedSince === null ? ControlKind.TimeRecord : ControlKind.Noop;
      batch = encodeControlBatch(kind, NO_BYTES, logTime, offsets);
    }
    stampBatch(batch, { firstOffset, term: asTerm(Math.max(1, state.lastTerm)), logTime, group });
    return batch;
  }

  private isUndecided(batch: Buffer): boolean {
    const { mayBeRest } = this;
    this.mayBeRest = mayBeRest && batchIsContinued(batch) && !batchIsOfRound(batch);
    if (batchIsControl(batch) || batchIsOfRound(batch)) return false;
    if (batchIsTransactional(batch)) return this.hasGap && this.numberOf(batchProducerId(batch)) === null;
    return mayBeRest && (batchIsContinued(batch) || isIdempotencyKey(batchSessionHigh(batch)));
  }

  private applied(batch: Buffer): Buffer {
    const isContinued = !batchIsControl(batch) && batchIsContinued(batch);
    this.continuedSince = isContinued ? (this.continuedSince ?? batchFirstOffset(batch)) : null;
    if (batchIsMarker(batch) || batchIsTransactional(batch)) this.applyToTransaction(batch);
    else this.state.apply(batch);
    return batch;
  }

  private applyToTransaction(batch: Buffer): void {
    const marker = batchIsMarker(batch) ? batchMarker(batch) : null;
    const producerId = marker?.producerId ?? batchProducerId(batch);
    const before = this.numberOf(producerId);
    this.state.apply(batch);
    const after = this.numberOf(producerId);
    if (before !== null && after !== before) {
      const { ranges, isInDoubt } = this.recordsOf(producerId);
      if (isInDoubt && marker?.number !== before) for (const range of ranges) this.ranges.push(range);
      this.open.delete(producerId);
    }
    if (marker === null && after !== null) this.recordsOf(producerId).ranges.push(rangeOf(batch));
  }

  /** Returns the number of the producer's open transaction, or null if it has none. */
  private numberOf(producerId: number): number | null {
    return this.state.transactions.open.find((open) => open.producerId === producerId)?.number ?? null;
  }

  private recordsOf(producerId: number): OpenRecords {
    if (!this.open.has(producerId)) this.open.set(producerId, { ranges: [], isInDoubt: false });
    return this.open.get(producerId)!;
  }
}

const rangeOf = (batch: Buffer): OffsetRange => ({ from: batchFirstOffset(batch), to: batchLastOffset(batch) });

/**
 * Returns the Raft snapshot by which a mended log counts as trimmed up to the end of `state`.
 *
 * A view whose snapshot has the effects of lost records would differ from one that is built from the log. So such a log gives up its first
 * batch, which has no records, and then every host begins with the snapshot. The state says that records were trimmed, so that no new
 * version of a projection forgets the lost events unasked.
 */
export const trimmedBaseOf = (state: LogState): Buffer => {
  state.recordsEnd = asOffset(state.lastOffset + 1);
  return Buffer.concat(encodeCheckpoint(state.encode(), null));
};
