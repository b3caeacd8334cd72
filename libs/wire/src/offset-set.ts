import { asOffset, type Offset } from '#kernel';
import { bytes, list, message, offset, type Decoded } from './codec.js';

const BLOCK_BYTES = 512;
const BLOCK_OFFSETS = 8 * BLOCK_BYTES;

/** Bit `n mod 8` of byte `n div 8` stands for offset `first + n`. `first` is a multiple of 4,096, and there are 512 bytes. */
export const offsetBlocks = list(message({ first: offset, bits: bytes }));
export type OffsetBlocks = Decoded<typeof offsetBlocks>;

export interface OffsetRange {
  readonly from: Offset;
  /** The last offset of the range. */
  readonly to: Offset;
}

const firstOf = (offset: Offset): Offset => asOffset(offset - (offset % BLOCK_OFFSETS));

/** A set of offsets, as bitmaps of 4,096 offsets each. Dense offsets cost a bit each, and a block without members costs nothing. */
export class OffsetSet {
  private readonly blocks = new Map<Offset, Uint8Array>();

  get bytes(): number {
    return this.blocks.size * BLOCK_BYTES;
  }

  has(offset: Offset): boolean {
    const bits = this.blocks.get(firstOf(offset));
    const n = offset % BLOCK_OFFSETS;
    return bits !== undefined && (bits[n >>> 3] & (1 << (n & 7))) !== 0;
  }

  add(offset: Offset): void {
    const n = offset % BLOCK_OFFSETS;
    this.blockAt(firstOf(offset))[n >>> 3] |= 1 << (n & 7);
  }

  addBlocks(blocks: OffsetBlocks): this {
    for (const { first, bits } of blocks) {
      const own = this.blockAt(first);
      for (let i = 0; i < BLOCK_BYTES; i++) own[i] |= bits[i];
    }
    return this;
  }

  private blockAt(first: Offset): Uint8Array {
    let bits = this.blocks.get(first);
    if (bits === undefined) this.blocks.set(first, (bits = new Uint8Array(BLOCK_BYTES)));
    return bits;
  }

  /** Returns copies of all blocks. */
  copy(): OffsetBlocks {
    return Array.from(this.blocks, ([first, bits]) => ({ first, bits: Buffer.from(bits) }));
  }

  /** Returns copies of the blocks that overlap the range. */
  copyOf({ from, to }: OffsetRange): OffsetBlocks {
    const copies = [];
    for (let first = firstOf(from); first <= to; first = asOffset(first + BLOCK_OFFSETS)) {
      const bits = this.blocks.get(first);
      if (bits !== undefined) copies.push({ first, bits: Buffer.from(bits) });
    }
    return copies;
  }

  /** Drops the blocks that lie wholly below the offset. Returns whether there were any. */
  dropBelow(offset: Offset): boolean {
    const { size } = this.blocks;
    for (const first of this.blocks.keys()) if (first + BLOCK_OFFSETS <= offset) this.blocks.delete(first);
    return this.blocks.size < size;
  }
}
