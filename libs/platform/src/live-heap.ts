import type { Clock } from '#kernel';
import { Subject } from 'rxjs';
import type { Heap } from './heap.js';

/** A heap is full if a collection leaves more than this share of the old space. */
export const HEAP_FULL_SHARE = 3 / 4;
/** Between two of V8's collections, work may fill the heap up to this reserve. A young generation alone can overfill a small heap. */
const RESERVE = { share: 1 / 10, bytesMin: 48 * 1024 * 1024 };
/** A heap has grown if a collection leaves this share of the limit more than the one before. */
const GROWTH_SHARE_MIN = 1 / 50;
/** V8 ends a process that mostly collects in vain. So such a collection is followed by a pause of this many times its duration. */
const PAUSE_FACTOR = { working: 4, waiting: 100 };
/** The pauses between the collections of a node that waits for room. They double up to a limit, which is short while it refuses writes. */
const WAIT_MS = { first: 1_000, fullMax: 16_000, max: 3_600_000 };

/**
 * The bytes that V8's last full collection has left, whoever holds them. A forced collection stops the node. So one is forced only
 * before the heap is called full, when it is about to overflow, and while garbage may keep the node waiting.
 */
export class LiveHeap {
  /** 0 before the first collection. */
  bytes = 0;
  /** Emits after each forced collection that has found the heap full, and tells whether the heap has grown. */
  readonly found = new Subject<{ readonly hasGrown: boolean }>();
  readonly close: () => void;
  private bytesBefore: number;
  private forced = { endMs: -Infinity, durationMs: 0, wasInVain: false };
  private waitMs = WAIT_MS.first;

  constructor(
    private readonly heap: Heap,
    private readonly options: { readonly clock: Clock; readonly heapBytes: number },
  ) {
    this.bytesBefore = heap.usedBytes();
    this.close = heap.onCollected((bytes) => {
      if (bytes <= this.fullBytes) this.bytes = this.bytesBefore = bytes;
      else if (!this.isFull || this.isGrowth(bytes)) this.collectUnlessInVain();
    });
  }

  private get fullBytes(): number {
    return HEAP_FULL_SHARE * this.options.heapBytes;
  }

  get isFull(): boolean {
    return this.bytes > this.fullBytes;
  }

  private isGrowth(bytes: number): boolean {
    return bytes - this.bytesBefore >= GROWTH_SHARE_MIN * this.options.heapBytes;
  }

  /** Called during work that can fill the rest of the heap before V8 collects again. */
  watch(): void {
    const bytesMax = this.options.heapBytes;
    const reserve = Math.max(RESERVE.share * bytesMax, RESERVE.bytesMin);
    const alarmBytes = Math.max(this.fullBytes, bytesMax - reserve, (this.bytes + bytesMax) / 2);
    if (this.heap.usedBytes() > alarmBytes) this.collectUnlessInVain();
  }

  /** Called now and then while something waits for room. An idle process may never collect by itself. */
  lookForRoom(): void {
    const waitMs = Math.min(this.waitMs, this.isFull ? WAIT_MS.fullMax : WAIT_MS.max);
    if (!this.hasPaused(Math.max(waitMs, PAUSE_FACTOR.waiting * this.forced.durationMs))) return;
    this.waitMs = 2 * waitMs;
    this.collect();
  }

  private hasPaused(ms: number): boolean {
    return this.options.clock.monotonicMs() - this.forced.endMs >= ms;
  }

  private collectUnlessInVain(): void {
    const { wasInVain, durationMs } = this.forced;
    if (!wasInVain || this.hasPaused(PAUSE_FACTOR.working * durationMs)) this.collect();
  }

  collect(): void {
    const { clock } = this.options;
    const [wasFull, startMs] = [this.isFull, clock.monotonicMs()];
    this.bytes = this.heap.collect();
    const [hasGrown, endMs] = [this.isGrowth(this.bytes), clock.monotonicMs()];
    this.forced = { endMs, durationMs: endMs - startMs, wasInVain: wasFull && this.isFull && !hasGrown };
    // Growth in small steps adds up.
    if (hasGrown || this.bytes < this.bytesBefore) this.bytesBefore = this.bytes;
    if (this.isFull !== wasFull) this.waitMs = WAIT_MS.first;
    if (this.isFull) this.found.next({ hasGrown });
  }
}
