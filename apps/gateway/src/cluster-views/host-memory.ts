import type { Target } from '#command-log';
import type { TidelineError } from '#kernel';
import type { MemoryUse } from '#wire';

/** The memory of the nodes that host views. */
export interface HostMemory {
  /** Returns the error for writes that would grow the partition's views, or null if all its hosts have room. */
  refusalOf(target: Target): TidelineError | null;
  /** Resolves with the memory of the host that is nearest to its limit, or null if none has told. */
  fullest(): Promise<MemoryUse | null>;
}

export const UNLIMITED_MEMORY: HostMemory = { refusalOf: () => null, fullest: async () => null };
