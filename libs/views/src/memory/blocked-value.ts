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
    /** Bytes of the index over the items. */
    private readonly indexBytes = 0,
  ) {}

  /** Approximate memory use. Blocks shared with another value count in both. */
  get memoryBytes(): number {
    return this.length + this.blocks.length * BLOCK_OVERHEAD_BYTES + this.indexBytes;
  }

  toBuffer(): Buffer {
    return Buffer.concat([this.head, ...this.blocks.map(({ bytes }) => bytes)], this.length);
  }
}
