/*
 * A slice keeps its whole buffer in memory, and a small `Buffer` is usually a slice of 64 KiB that Node shares among all callers, even if
 * `Buffer.from` has made it as a copy. So a cache or a queue that counts the lengths of its bytes must keep them in memory of its own.
 * Counting the buffers instead would make its behaviour depend on unrelated allocations, and a simulation could not be repeated.
 */

/** Whether `length` bytes in this buffer keep much more than themselves in memory. */
export const holdsMuchMore = ({ byteLength }: ArrayBufferLike, length: number): boolean => byteLength > length * 1.25;

const ownCopy = (bytes: Uint8Array): Buffer => {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
};

/** Returns the bytes themselves if they nearly fill their buffer, and otherwise a copy in a buffer of its own. */
export const detached = (bytes: Buffer): Buffer => (holdsMuchMore(bytes.buffer, bytes.length) ? ownCopy(bytes) : bytes);

const BLOCK_BYTES = 8 * 1024;
/** Longer bytes get a buffer of their own, so that little of a block stays unused. */
const SHARED_BYTES_MAX = BLOCK_BYTES / 8;

/** Memory for the many small items of one queue. They leave in the order in which they came, so neighbours can share a block. */
export class QueueMemory {
  private block: Buffer | null = null;
  private used = 0;

  /** Like `copy`, for bytes that belong to the caller. It does not copy those that nearly fill their buffer. */
  keep(bytes: Buffer): Buffer {
    return holdsMuchMore(bytes.buffer, bytes.length) ? this.copy(bytes) : bytes;
  }

  copy(bytes: Uint8Array): Buffer {
    if (bytes.length > SHARED_BYTES_MAX) return ownCopy(bytes);
    if (this.block === null || this.used + bytes.length > BLOCK_BYTES) {
      this.block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
      this.used = 0;
    }
    const start = this.used;
    this.block.set(bytes, start);
    this.used += bytes.length;
    return this.block.subarray(start, this.used);
  }
}
