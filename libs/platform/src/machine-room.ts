import { statfsSync } from 'node:fs';
import { totalmem } from 'node:os';
import type { Room } from '#kernel';

/** Returns the free and total bytes of the volume that a folder is on. */
export const diskRoom = (directory: string): Room => {
  const { bavail, blocks, bsize } = statfsSync(directory);
  return { free: bavail * bsize, size: blocks * bsize };
};

const FOR_VIEWS = 0.6;

/** Returns the memory that views may fill by default: a share of what the machine has, or of what its container may use. */
export const memoryForViews = (): number =>
  Math.floor(FOR_VIEWS * Math.min(totalmem(), process.constrainedMemory() || Infinity));
