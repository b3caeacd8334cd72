import type { Clock } from './clock.js';

/** Unused time counts as an allowance up to this length, so that a burst may pass at once. */
const UNUSED_MS_MAX = 200;

/** Limits how many bytes pass in a second. */
export class ByteRate {
  /** 0 means no limit. */
  bytesPerSecond = 0;
  private freeAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly clock: Clock) {}

  /** Milliseconds until more bytes may pass. */
  get waitMs(): number {
    return Math.max(0, this.freeAtMs - this.clock.monotonicMs());
  }

  passed(bytes: number): void {
    if (this.bytesPerSecond === 0) return;
    const fromMs = Math.max(this.freeAtMs, this.clock.monotonicMs() - UNUSED_MS_MAX);
    this.freeAtMs = fromMs + (bytes * 1000) / this.bytesPerSecond;
  }
}
