import { assert } from '#kernel';

/** The alignment of a direct write's length, position and memory. Every disk and file system with direct I/O accepts it. */
export const DIRECT_BLOCK_BYTES = 4096;

export interface StagingSizes {
  readonly smallBytes: number;
  readonly small: number;
  readonly largeBytes: number;
  readonly large: number;
  readonly zeroBytes: number;
}

/** Concurrent writes are bounded by the threads of libuv's pool. Pages that are never touched take no memory. */
const SIZES: StagingSizes = {
  smallBytes: 64 * 1024,
  small: 32,
  largeBytes: 2 * 1024 * 1024,
  large: 8,
  zeroBytes: 256 * 1024,
};

/** The buffers of one size. A caller that finds none free waits for the next one that is returned. */
interface BufferPool {
  readonly bytes: number;
  readonly free: Buffer[];
  readonly waiting: ((memory: Buffer) => void)[];
}

/**
 * Aligned memory for direct writes, shared by all logs of a process. Each log has at most one write in flight, so the number of logs bounds
 * the number of waiters.
 */
export class StagingMemory {
  /** Zeros to be written to disks. They are never changed. */
  readonly zeros: Buffer;
  private readonly small: BufferPool;
  private readonly large: BufferPool;

  /** `allocate` gives memory at a multiple of DIRECT_BLOCK_BYTES. */
  constructor(
    allocate: (bytes: number) => ArrayBuffer,
    { smallBytes, small, largeBytes, large, zeroBytes }: StagingSizes = SIZES,
  ) {
    const memory = allocate(zeroBytes + small * smallBytes + large * largeBytes);
    let at = 0;
    const next = (bytes: number): Buffer => {
      assert(bytes > 0 && bytes % DIRECT_BLOCK_BYTES === 0, 'staging memory is whole blocks');
      at += bytes;
      return Buffer.from(memory, at - bytes, bytes);
    };
    const pool = (bytes: number, count: number): BufferPool => ({
      bytes,
      free: Array.from({ length: count }, () => next(bytes)),
      waiting: [],
    });
    this.zeros = next(zeroBytes);
    this.small = pool(smallBytes, small);
    this.large = pool(largeBytes, large);
  }

  /** Lends a buffer for `bytes`, or one of the largest size. Calls back at once if one is free, otherwise when one is returned. */
  take(bytes: number, use: (memory: Buffer) => void): void {
    const { free, waiting } = bytes <= this.small.bytes ? this.small : this.large;
    const memory = free.pop();
    if (memory) use(memory);
    else waiting.push(use);
  }

  give(memory: Buffer): void {
    const { free, waiting } = memory.length === this.small.bytes ? this.small : this.large;
    const next = waiting.shift();
    if (next) next(memory);
    else free.push(memory);
  }
}

interface PageAlignedMemory {
  readonly Memory: new (size: { readonly initial: number }) => { readonly buffer: ArrayBuffer };
}

const WASM_PAGE_BYTES = 64 * 1024;

/**
 * Allocates page-aligned memory without native code, as WebAssembly memory. A page is backed when it is first touched. V8 reserves some
 * gigabytes of address space after it, once.
 * @throws RangeError when there are no addresses for it (`ulimit -v`)
 */
export const pageAlignedMemory = (bytes: number): ArrayBuffer => {
  const { WebAssembly } = globalThis as unknown as { readonly WebAssembly: PageAlignedMemory };
  return new WebAssembly.Memory({ initial: Math.ceil(bytes / WASM_PAGE_BYTES) }).buffer;
};
