import { BLOCK_SIZES } from '../types/row.js';

type BlockSizes = typeof BLOCK_SIZES;

/** Collections stay in one piece, however large they are. */
export const ONE_BLOCK: BlockSizes = { packedBytesMax: Infinity, blockBytesMax: Infinity, bucketMembersMax: 512 };

/** Collections of two elements lie in several blocks. */
export const TINY_BLOCKS: BlockSizes = { packedBytesMax: 4, blockBytesMax: 6, bucketMembersMax: 2 };

/** Does the work, which must be synchronous, with blocks of these sizes. */
export const withBlocks = <T>(sizes: BlockSizes, work: () => T): T => {
  const before = { ...BLOCK_SIZES };
  Object.assign(BLOCK_SIZES, sizes);
  try {
    return work();
  } finally {
    Object.assign(BLOCK_SIZES, before);
  }
};
