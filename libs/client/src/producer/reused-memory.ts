import type { BatchMemory } from '#wire';

/** Smaller buffers are not worth keeping, because V8 makes and collects them cheaply. */
const KEPT_BYTES_MIN = 32 * 1024;
/** The maximum total size of the kept buffers. */
const KEPT_BYTES_MAX = 8 * 1024 * 1024;

/**
 * A pool of the buffers of acknowledged batches. Allocating large buffers triggers V8's full collections, and a busy producer
 * would allocate some hundred megabytes of them a second.
 *
 *     take ─► gathered, sent, answered ─► give ─┐
 *      ▲ └──────(never answered: left to V8)    │
 *      └────────────────────────────────────────┘
 */
export class ReusedMemory implements BatchMemory {
  /** The newest buffer is last and is reused first, because it may still be in the CPU cache. */
  private readonly kept: Buffer[] = [];
  private keptBytes = 0;

  take(bytes: number): Buffer {
    // Node's shared pool is avoided: `give` keeps the whole ArrayBuffer under a batch, which would include unrelated data.
    if (bytes < KEPT_BYTES_MIN) return Buffer.allocUnsafeSlow(bytes);
    const at = this.kept.findLastIndex((memory) => memory.length >= bytes);
    // Lengths are powers of two, so that the memory of one batch fits another.
    return at < 0 ? Buffer.allocUnsafeSlow(2 ** Math.ceil(Math.log2(bytes))) : this.remove(at);
  }

  give(memory: Buffer): void {
    const whole = Buffer.from(memory.buffer);
    if (whole.length < KEPT_BYTES_MIN || whole.length > KEPT_BYTES_MAX) return;
    while (this.keptBytes + whole.length > KEPT_BYTES_MAX) this.remove(0);
    this.kept.push(whole);
    this.keptBytes += whole.length;
  }

  batchIn(memory: Buffer, length: number): Buffer {
    return memory.subarray(0, length);
  }

  private remove(at: number): Buffer {
    const [memory] = this.kept.splice(at, 1);
    this.keptBytes -= memory.length;
    return memory;
  }
}
