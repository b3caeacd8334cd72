import { getHeapStatistics } from 'node:v8';
import { systemHeap } from './heap.js';
import { machineMemory, residentBytes } from './machine-room.js';

const MIB = 1024 ** 2;
const CHECK_EVERY_MS = 100;
/** Garbage is collected early only while the process uses more than this share of the machine's memory. */
const TIGHT_SHARE = 0.6;
/** Growth of the buffers after which they are collected. */
const GROWTH_BYTES = 48 * MIB;
/** A larger heap is left alone, because its collection would stop the node for too long. */
const HEAP_BYTES_MAX = 192 * MIB;
/** A machine with more memory than this has room for the garbage. */
const MACHINE_BYTES_MAX = 4096 * MIB;

/**
 * Collects garbage early when a small machine's memory is tight. Batches live outside V8's heap, which hardly grows with them, so V8 lets
 * several hundred MiB of dead ones gather.
 */
export const limitBufferGarbage = (): void => {
  const limit = machineMemory();
  if (limit > MACHINE_BYTES_MAX) return;
  let leastBytes = Infinity;
  setInterval(() => {
    if ((residentBytes() ?? 0) < TIGHT_SHARE * limit) return;
    const { external_memory: external, used_heap_size: heapUsed } = getHeapStatistics();
    leastBytes = Math.min(leastBytes, external);
    if (external - leastBytes < GROWTH_BYTES || heapUsed > HEAP_BYTES_MAX) return;
    systemHeap.collect();
    leastBytes = external;
  }, CHECK_EVERY_MS).unref();
};
