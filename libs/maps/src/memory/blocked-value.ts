/** Size limit of any entry whose record allows large values, but no huge collection. Such an entry fits in one response between nodes. */
export const COLLECTION_BYTES_MAX = 16 * 1024 * 1024;

export const isHuge = (valueBytes: number): boolean => valueBytes > COLLECTION_BYTES_MAX;

/** A part of a large value. Its bytes never change. */
export interface Block {
  readonly bytes: Buffer;
  /** Position of the first item in `bytes`. */
  readonly start: number;
  /** Number of items, which lie one after the other up to the end of the bytes. */
  readonly items: number;
}

/** About how much memory a block takes besides its bytes. */
const BLOCK_OVERHEAD_BYTES = 256;

export const memoryBytesOf = ({ bytes }: Block): number => bytes.length + BLOCK_OVERHEAD_BYTES;

/**
 * A large value in blocks, so that a change copies only the blocks that it affects. The value is immutable, so snapshots, copies and
 * results share it for free. Each process chooses its own blocks: the value's bytes, digest and counted size do not depend on them.
 */
export class BlockedValue {
  constructor(
    /** The bytes in front of the first block. */
    readonly head: Buffer,
    readonly blocks: readonly Block[],
    /** Number of bytes, head and blocks together. */
    readonly length: number,
    /** Number of elements. */
    readonly count: number,
    /** Bytes of the index over the items. */
    private readonly indexBytes = 0,
  ) {}

  /** Approximate memory use. Blocks shared with another value count in both. */
  get memoryBytes(): number {
    return this.length + this.blocks.length * BLOCK_OVERHEAD_BYTES + this.indexBytes;
  }

  /** Returns a copy of the bytes `from` … `to`, exclusive. */
  part(from: number, to: number): Buffer {
    const parts: Buffer[] = [];
    let at = 0;
    for (const bytes of [this.head, ...this.blocks.map((block) => block.bytes)]) {
      if (at < to && at + bytes.length > from) parts.push(bytes.subarray(Math.max(0, from - at), to - at));
      at += bytes.length;
    }
    return Buffer.concat(parts);
  }

  toBuffer(): Buffer {
    return Buffer.concat([this.head, ...this.blocks.map(({ bytes }) => bytes)], this.length);
  }
}
