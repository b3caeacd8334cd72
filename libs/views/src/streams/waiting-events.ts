import { TidelineError, type Offset } from '#kernel';
import { MapView, type ViewState } from '#maps';
import { RecordCursor, batchFirstOffset, batchLastOffset } from '#wire';
import { RESERVED_KEY_PREFIX } from '../projection/definition.js';
import { isEventAt } from '../projection/projection.js';

/**
 * The events of a stream that wait for a mark are entries of its own map, so that they are in its snapshots. One entry has a whole batch.
 *
 *     key    RESERVED_KEY_PREFIX · "waiting/" · the batch's number
 *     value  u8 whether the send times are estimates · u32 count · a 64-bit float for each record: its send time, or −1 if it does not wait
 *            · the batch
 *
 * The note `waiting` has the range of the numbers, and how many events are done of each batch that is begun.
 */
interface WaitingNote {
  readonly first: number;
  readonly next: number;
  readonly count: number;
  readonly done: Record<number, number>;
}

export const WAITING_NOTE = 'waiting';
const NONE: WaitingNote = { first: 0, next: 0, count: 0, done: {} };
const HEAD_BYTES = 5;
const TIME_BYTES = 8;
const DOES_NOT_WAIT = -1;

/** Nothing holds back the writers whose send times are estimated. Beyond this, a partition applies its earliest events without a mark. */
export const ESTIMATED_BYTES_MAX = 64 * 1024 * 1024;
/** About how much memory a waiting batch takes beside its bytes. */
const BATCH_OVERHEAD_BYTES = 1024;

const noteOf = ({ notes }: Pick<MapView, 'notes'>): WaitingNote =>
  notes.has(WAITING_NOTE) ? (JSON.parse(notes.get(WAITING_NOTE)!.toString()) as WaitingNote) : NONE;

/** Returns the number of entries that the waiting events take in the map. */
export const waitingEntriesOf = (map: MapView): number => noteOf(map).count;

const keyOf = (number: number): Buffer => Buffer.concat([RESERVED_KEY_PREFIX, Buffer.from(`waiting/${number}`)]);

class WaitingBatch {
  readonly bytes: Buffer;
  /** The indexes of the waiting records, by their send times. */
  readonly order: number[] = [];
  readonly times: Float64Array;
  /** Where each record begins. */
  private readonly starts: Uint32Array;
  done = 0;

  constructor(
    readonly number: number,
    readonly value: Buffer,
    cursor: RecordCursor,
  ) {
    const count = value.readUInt32LE(1);
    const [times, starts] = [(this.times = new Float64Array(count)), (this.starts = new Uint32Array(count))];
    this.bytes = value.subarray(HEAD_BYTES + count * TIME_BYTES);
    let isSorted = true;
    try {
      cursor.reset(this.bytes);
      for (let i = 0, last = 0; i < count; i++) {
        starts[i] = cursor.nextStart;
        times[i] = value.readDoubleLE(HEAD_BYTES + i * TIME_BYTES);
        if (!cursor.next() || times[i] === DOES_NOT_WAIT || !isEventAt(cursor)) continue;
        this.order.push(i);
        isSorted &&= times[i] >= last;
        last = times[i];
      }
    } catch (error) {
      // No view applies the records after one that does not parse.
      if (!(error instanceof TidelineError)) throw error;
    }
    if (!isSorted) this.order.sort((a, b) => times[a] - times[b] || a - b);
  }

  get isEstimated(): boolean {
    return this.value[0] === 1;
  }

  get left(): number {
    return this.order.length - this.done;
  }

  /** The send time of the next event. */
  get time(): number {
    return this.times[this.order[this.done]];
  }

  get lastTime(): number {
    return this.times[this.order.at(-1)!];
  }

  moveTo(index: number, cursor: RecordCursor): RecordCursor {
    if (cursor.bytes !== this.bytes) cursor.reset(this.bytes);
    cursor.moveTo(index, this.starts[index]);
    return cursor;
  }

  /** Returns the entry's value for those of the waiting events whose keys are kept. */
  valueFor(keeps: (key: Buffer | null) => boolean, cursor: RecordCursor): Buffer {
    const times = Array.from(this.times, () => DOES_NOT_WAIT);
    for (const i of this.order.slice(this.done)) if (keeps(this.moveTo(i, cursor).key)) times[i] = this.times[i];
    return encodeEntry(this.bytes, times, this.isEstimated);
  }
}

const encodeEntry = (batch: Buffer, times: readonly number[], isEstimated: boolean): Buffer => {
  const value = Buffer.allocUnsafe(HEAD_BYTES + times.length * TIME_BYTES + batch.length);
  value[0] = Number(isEstimated);
  let at = value.writeUInt32LE(times.length, 1);
  for (const time of times) at = value.writeDoubleLE(time, at);
  batch.copy(value, at);
  return value;
};

/** Events with the same send time keep the order of the log. */
const comesFirst = (a: WaitingBatch, b: WaitingBatch): boolean => (a.time - b.time || a.number - b.number) < 0;

/** The events of one partition of a stream that have arrived and are not applied yet, in the order of their send times. */
export class WaitingEvents {
  events = 0;
  /** The memory of the batches, beside their entries in the map. */
  bytes = 0;
  /** The memory of the batches whose send times are estimates. */
  private estimatedBytes = 0;
  /** The batches in the order of the log. */
  private readonly batches = new Map<number, WaitingBatch>();
  /** A binary heap of the waiting batches, by their next events. */
  private heap: WaitingBatch[] = [];
  private readonly begun = new Set<WaitingBatch>();
  private next: number;
  /** The greatest send time while events wait. They leave in the order of their times, so only a new batch changes it. */
  private latest = -1;
  /** No waiting batch begins after this offset. */
  private lastBatchOffset = 0;
  private readonly cursor = new RecordCursor();

  constructor(private readonly map: MapView) {
    const { first, next, done } = noteOf(map);
    this.next = next;
    for (let number = first; number < next; number++) {
      const entry = map.get(keyOf(number), map.logTime);
      if (entry !== null) this.enter(new WaitingBatch(number, entry.value, this.cursor), done[number]);
    }
  }

  /** The entries that the events take in the map. */
  get entries(): number {
    return this.batches.size;
  }

  /** The memory of the batches together with their entries, which are copies. */
  get totalBytes(): number {
    return 2 * this.bytes - this.heapBytes;
  }

  get heapBytes(): number {
    return this.batches.size * BATCH_OVERHEAD_BYTES;
  }

  get isOverfull(): boolean {
    return this.estimatedBytes > ESTIMATED_BYTES_MAX;
  }

  /** The least send time, or Infinity. */
  get earliest(): number {
    return this.heap[0]?.time ?? Infinity;
  }

  /** The first offset of the oldest batch, or Infinity. */
  get firstOffset(): number {
    for (const { bytes } of this.batches.values()) return batchFirstOffset(bytes);
    return Infinity;
  }

  /** Returns the greatest send time of the batches that begin by this offset, or −1 if there are none. */
  latestUpTo(offset: number): number {
    if (this.batches.size > 0 && offset >= this.lastBatchOffset) return this.latest;
    let latest = -1;
    for (const { bytes, lastTime } of this.batches.values()) {
      if (batchFirstOffset(bytes) > offset) break;
      latest = Math.max(latest, lastTime);
    }
    return latest;
  }

  add(batch: Buffer, times: readonly number[], { isEstimated }: { readonly isEstimated: boolean }): void {
    // A host that has opened a snapshot must give the batch the same number.
    if (this.batches.size === 0) this.next = 0;
    // A version without a state may have applied the first events of the batch.
    const first = this.map.offset + 1 - batchFirstOffset(batch);
    const waiting = first > 0 ? times.map((time, i) => (i < first ? DOES_NOT_WAIT : time)) : times;
    this.store(this.next++, encodeEntry(batch, waiting, isEstimated));
  }

  /** Returns a cursor at the earliest event. It is valid until the next call. */
  peek(): RecordCursor {
    const [first] = this.heap;
    return first.moveTo(first.order[first.done], this.cursor);
  }

  /** Removes the earliest event. `offset` is that of the record which has released it. */
  shift(offset: Offset): void {
    const { heap } = this;
    const [first] = heap;
    this.events--;
    if (first.done++ === 0) this.begun.add(first);
    if (first.left === 0) {
      this.forget(first, offset);
      const last = heap.pop()!;
      if (heap.length > 0) heap[0] = last;
    }
    for (let at = 0, child = 1; child < heap.length; at = child, child = 2 * at + 1) {
      if (child + 1 < heap.length && comesFirst(heap[child + 1], heap[child])) child++;
      if (!comesFirst(heap[child], heap[at])) break;
      [heap[at], heap[child]] = [heap[child], heap[at]];
    }
  }

  /** Drops the events of a key. */
  erase(key: Buffer, offset: Offset): void {
    const all = [...this.batches.values()];
    // A search of the bytes is far quicker than reading each record.
    const touched = new Set(all.filter(({ bytes }) => bytes.includes(key)));
    for (const batch of touched) this.forget(batch, offset);
    [this.heap, this.events, this.bytes, this.estimatedBytes] = [[], 0, 0, 0];
    this.batches.clear();
    const isKept = (each: Buffer | null): boolean => each?.equals(key) !== true;
    for (const batch of all) {
      if (touched.has(batch)) this.store(batch.number, batch.valueFor(isKept, this.cursor));
      else this.enter(batch, batch.done);
    }
  }

  /** Gives each event to the share of its key. */
  share(shares: ReadonlyMap<number, ViewState>, partitionOfKey: (key: Buffer | null) => number): void {
    for (const [partition, share] of shares) {
      share.notes.delete(WAITING_NOTE);
      const own = new WaitingEvents(new MapView({}, share));
      for (const batch of this.batches.values())
        own.store(
          own.next++,
          batch.valueFor((key) => partitionOfKey(key) === partition, this.cursor),
        );
      own.save();
    }
  }

  /** Brings the map's note up to date. */
  save(): void {
    const { batches, map, next } = this;
    const [first] = batches.keys();
    if (first === undefined) return void map.notes.delete(WAITING_NOTE);
    const done = Object.fromEntries([...this.begun].map((batch) => [batch.number, batch.done]));
    const note: WaitingNote = { first, next, count: batches.size, done };
    map.notes.set(WAITING_NOTE, Buffer.from(JSON.stringify(note)));
  }

  private store(number: number, value: Buffer): void {
    const { map } = this;
    const batch = new WaitingBatch(number, value, this.cursor);
    if (batch.left === 0) return;
    map.set(
      keyOf(number),
      { value, isComputed: false },
      { offset: batchLastOffset(batch.bytes), logTime: map.logTime },
    );
    this.enter(batch);
  }

  private enter(batch: WaitingBatch, done = 0): void {
    const { heap } = this;
    if ((batch.done = done) > 0) this.begun.add(batch);
    this.latest = Math.max(this.batches.size === 0 ? -1 : this.latest, batch.lastTime);
    this.lastBatchOffset = Math.max(this.lastBatchOffset, batchFirstOffset(batch.bytes));
    this.batches.set(batch.number, batch);
    this.events += batch.left;
    this.bytes += batch.value.length + BATCH_OVERHEAD_BYTES;
    if (batch.isEstimated) this.estimatedBytes += batch.value.length + BATCH_OVERHEAD_BYTES;
    for (let at = heap.push(batch) - 1; at > 0 && comesFirst(batch, heap[(at - 1) >> 1]); at = (at - 1) >> 1)
      [heap[at], heap[(at - 1) >> 1]] = [heap[(at - 1) >> 1], batch];
  }

  private forget(batch: WaitingBatch, offset: Offset): void {
    this.batches.delete(batch.number);
    this.begun.delete(batch);
    this.bytes -= batch.value.length + BATCH_OVERHEAD_BYTES;
    if (batch.isEstimated) this.estimatedBytes -= batch.value.length + BATCH_OVERHEAD_BYTES;
    this.map.set(keyOf(batch.number), null, { offset, logTime: this.map.logTime });
  }
}
