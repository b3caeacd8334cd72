import { assert, partitionOf, slotOf } from '#kernel';
import type { EntryToArchive } from '#wire';
import type { Slot } from '../memory/slot.js';
import type { ViewState } from '../state/view-state.js';
import { copyOfEntry, type ArchiveQueue } from './archive-queue.js';
import { EVICTION_RANK_MIN, comparePlaces, type RemovalPlace } from './removal-place.js';

/** Expiries that a round takes from one slot, unless more have the same time. */
const ROUND_EXPIRIES_PER_SLOT = 64;

/** Removals that a round sorts between two pauses. */
const SORT_STEP_REMOVALS = 4_096;
/** The heap of one removal, with its places in two lists. */
const REMOVAL_BYTES = 96;

export interface Removal extends RemovalPlace {
  readonly hash: number;
  /** The entry, if it was in the queue when its round was collected. */
  readonly entry?: EntryToArchive;
}

/** All removals that follow those of the previous round, up to `end`. */
export interface RemovalRound {
  /** The removals in their order, by the partition that their keys have in the target topic. */
  readonly byPartition: ReadonlyMap<number, readonly Removal[]>;
  readonly end: RemovalPlace;
}

/** Returns the removals up to a time in their order, each one once. A merge sort can pause, which a million of one millisecond need. */
function* inOrder(removals: readonly Removal[], until: number): Generator<void, Removal[]> {
  if (removals.length <= SORT_STEP_REMOVALS) {
    const sorted = removals.filter(({ time }) => time <= until).sort(comparePlaces);
    return sorted.filter((removal, at) => at === 0 || comparePlaces(sorted[at - 1], removal) < 0);
  }
  const lower = yield* inOrder(removals.slice(0, removals.length >>> 1), until);
  yield;
  const upper = yield* inOrder(removals.slice(removals.length >>> 1), until);
  const merged: Removal[] = [];
  for (let i = 0, k = 0; i < lower.length || k < upper.length;) {
    if (merged.length % SORT_STEP_REMOVALS === 0) yield;
    const order = i === lower.length ? 1 : k === upper.length ? -1 : comparePlaces(lower[i], upper[k]);
    merged.push(order <= 0 ? lower[i++] : upper[k]);
    if (order >= 0) k++;
  }
  return merged;
}

/**
 * Lists a view's expired and evicted entries in the order of `RemovalPlace`, a round at a time, and holds them in memory until their round
 * is forwarded. An entry that was written with an expiry in the past was never alive, and is not listed. Neither is a hidden one.
 */
export class RemovalOutbox {
  /** The end of the last round that was forwarded. */
  forwarded: RemovalPlace;
  /** An estimate of the heap that the present round takes. */
  bytes = 0;

  /** Removals before the log time `since` are not listed. */
  constructor(
    private readonly state: ViewState,
    private readonly queue: ArchiveQueue,
    since: number,
  ) {
    this.forwarded = { time: since - 1, rank: Infinity };
  }

  /** False if a round would be empty. */
  get mayHaveMore(): boolean {
    const { logTime, earliestExpiries } = this.state;
    return this.queue.length > 0 || (earliestExpiries.earliest <= logTime && this.forwarded.time < logTime);
  }

  /** Whether entries have expired after the last round that was forwarded. */
  get isBehind(): boolean {
    return this.mayHaveMore && this.forwarded.time < this.state.logTime;
  }

  /** Collects the next round for a topic with this many partitions. It yields between steps, and the view may change meanwhile. */
  *collect(partitions: number): Generator<void, RemovalRound> {
    const { state, forwarded } = this;
    const found = new Map<number, Removal[]>();
    const add = (key: Buffer, removal: Removal): void => {
      const partition = partitionOf(key, partitions);
      this.bytes += REMOVAL_BYTES;
      if (found.get(partition)?.push(removal) === undefined) found.set(partition, [removal]);
    };
    let until: number = state.logTime;
    this.bytes = 0;
    for (const slot of state.slots) {
      if (slot === null || slot.expiries.earliest > until) continue;
      until = this.collectExpired(slot, until, add);
      yield;
    }
    // The queue is read last, since entries move from the index to the queue. One that has moved meanwhile is found twice.
    let end: RemovalPlace = { time: until, rank: EVICTION_RANK_MIN };
    for (const waiting of this.queue.all()) {
      const { entry, time } = waiting;
      if (time > until || comparePlaces(waiting, forwarded) <= 0) continue;
      if (entry.evicted || time > entry.logTime) add(entry.key, waiting);
      if (comparePlaces(waiting, end) > 0) end = { time, rank: waiting.rank };
    }
    const byPartition = new Map<number, Removal[]>();
    for (const [partition, removals] of found) {
      yield;
      byPartition.set(partition, yield* inOrder(removals, until));
    }
    return { byPartition, end };
  }

  /** Adds the slot's entries that expire after the last round and by `limit`. Returns the limit, lowered if they are too many. */
  private collectExpired(slot: Slot, limit: number, add: (key: Buffer, removal: Removal) => void): number {
    const after = this.forwarded.time;
    const times: number[] = [];
    slot.expiries.forEachDue(limit, (time) => time > after && times.push(time));
    const until =
      times.length > ROUND_EXPIRIES_PER_SLOT ? Float64Array.from(times).sort()[ROUND_EXPIRIES_PER_SLOT] : limit;
    slot.expiries.forEachDue(until, (time, hash) => {
      if (time <= after) return;
      slot.forEachOf(hash, ({ key, expiresAt, logTime, offset, isHidden }) => {
        if (expiresAt === time && time > logTime && !isHidden) add(key, { time, rank: offset, hash });
      });
    });
    return until;
  }

  /** Returns the entry of a removal whose round is not forwarded yet. */
  entryOf({ entry, hash, rank: offset }: Removal): EntryToArchive {
    const { state, queue } = this;
    let found = entry ?? null;
    if (found !== null) return found;
    state.slots[slotOf(hash)]?.forEachOf(hash, (stored) => {
      if (stored.offset === offset) found = copyOfEntry(state.viewOf(stored));
    });
    found ??= queue.find(hash, (queued) => queued.offset === offset);
    assert(found !== null, 'an entry has left memory before it was forwarded');
    return found;
  }

  /** Lets the round's entries leave memory. */
  release({ end }: RemovalRound): void {
    this.bytes = 0;
    if (comparePlaces(end, this.forwarded) > 0) this.forwarded = end;
  }
}
