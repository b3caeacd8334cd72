import { totalmem } from 'node:os';
import { cgroupMemoryLimit } from './cgroup-memory.js';

const MIB = 1024 ** 2;
/** The memory that a busy node needs besides its views: code, heap, the logs' caches and requests in flight. */
const BESIDE_VIEWS_BYTES = 512 * MIB;
/** Views reserve room ahead of their entries, which `--memory-max` does not count, so they get this share of the rest. */
const VIEWS_SHARE = 0.7;

/** Returns the memory that the machine has, or that the process's container or service may use. */
export const machineMemory = (): number => Math.min(totalmem(), cgroupMemoryLimit());

/** Returns the process's resident memory, or null while it has no descriptor left to read that with. */
export const residentBytes = (): number | null => {
  try {
    return process.memoryUsage.rss();
  } catch {
    return null;
  }
};

/** Returns the default of `--memory-max` for a process that may use `bytes`. */
export const viewBytesMaxOf = (bytes: number): number =>
  Math.floor(Math.max(bytes / 4, VIEWS_SHARE * (bytes - BESIDE_VIEWS_BYTES)));

/** Returns the default of `--memory`: a share of the machine's memory. */
export const memoryForViews = (): number => Math.floor(0.6 * machineMemory());
