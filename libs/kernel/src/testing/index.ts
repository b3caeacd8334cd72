export { TimerHeap, type Timer } from './timer-heap.js';
export { VirtualTime } from './virtual-time.js';
export { cleanups } from './cleanups.js';
export { isCollected } from './is-collected.js';
export { POSIX, runsOn } from './systems.js';
export {
  MemoryDatabase,
  type MemoryCommit,
  type MemoryEvent,
  type MemoryRow,
  type MemoryTransaction,
} from './memory-database.js';
export { MemorySource } from './memory-source.js';
export { MemorySink, MemoryTables, type MemoryTable } from './memory-sink.js';
export { allocateElsewhere, heldBytes } from './held-bytes.js';
