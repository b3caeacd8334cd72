import type { EarliestSlots } from './earliest-slots.js';

/**
 * The expiry times of one slot's entries: a binary min-heap in two typed arrays, 12 bytes an item. It holds hashes instead of positions,
 * because reclaiming moves entries. Invalidation is lazy: an item whose entry is gone or has another expiry is dropped when it reaches the
 * top, or when the slot rebuilds a heap that is mostly stale.
 */
export class ExpiryHeap {
  size = 0;
  private times = new Float64Array(0);
  private hashes = new Uint32Array(0);

  constructor(
    /** Tracks the earliest time of every slot's heap, so that the earliest of all is found without visiting the heaps. */
    private slots: EarliestSlots,
    private readonly slot: number,
  ) {}

  get bytes(): number {
    return this.times.byteLength + this.hashes.byteLength;
  }

  /** Infinity when empty. */
  get earliest(): number {
    return this.size === 0 ? Infinity : this.times[0];
  }

  /** Key hash of the earliest item. */
  get earliestHash(): number {
    return this.hashes[0];
  }

  /** Returns the hashes of the items up to `time`, including those of stale items. */
  dueHashes(time: number): ReadonlySet<number> {
    const hashes = new Set<number>();
    this.forEachDue(time, (_time, hash) => hashes.add(hash));
    return hashes;
  }

  /** Visits the items up to `time` in no particular order, including stale ones. */
  forEachDue(time: number, visit: (time: number, hash: number) => void): void {
    const open = [0];
    for (let at = open.pop(); at !== undefined; at = open.pop()) {
      if (at >= this.size || this.times[at] > time) continue;
      visit(this.times[at], this.hashes[at]);
      open.push(2 * at + 1, 2 * at + 2);
    }
  }

  push(time: number, hash: number): void {
    if (this.size === this.times.length) this.grow();
    const { times, hashes } = this;
    let at = this.size++;
    while (at > 0) {
      const parent = (at - 1) >>> 1;
      if (times[parent] <= time) break;
      times[at] = times[parent];
      hashes[at] = hashes[parent];
      at = parent;
    }
    times[at] = time;
    hashes[at] = hash;
    if (at === 0) this.slots.set(this.slot, time);
  }

  /** Drops the earliest item. */
  pop(): void {
    const { times, hashes } = this;
    const size = --this.size;
    const time = times[size];
    const hash = hashes[size];
    let at = 0;
    for (;;) {
      let child = at * 2 + 1;
      if (child >= size) break;
      if (child + 1 < size && times[child + 1] < times[child]) child++;
      if (times[child] >= time) break;
      times[at] = times[child];
      hashes[at] = hashes[child];
      at = child;
    }
    times[at] = time;
    hashes[at] = hash;
    this.slots.set(this.slot, this.earliest);
  }

  /** Keeps its arrays if they have room for at most `roomMax` items. */
  clear(roomMax = 0): void {
    this.size = 0;
    this.slots.set(this.slot, Infinity);
    if (this.times.length <= roomMax) return;
    this.times = new Float64Array(0);
    this.hashes = new Uint32Array(0);
  }

  private grow(): void {
    const capacity = Math.max(8, this.times.length + (this.times.length >>> 1));
    const times = new Float64Array(capacity);
    const hashes = new Uint32Array(capacity);
    times.set(this.times);
    hashes.set(this.hashes);
    this.times = times;
    this.hashes = hashes;
  }
}
