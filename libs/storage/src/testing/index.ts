export { openMemberDirectory } from './member-directory.js';
export { MemoryFileSystem } from './memory-file-system.js';
export { DiskDown, NO_FAULTS, SimulatedDisk, type DiskFaults, type DiskSnapshot } from './simulated-disk.js';
export { sampleBatch, sampleBatches, type SampleBatch } from './sample-batch.js';
export { parseGroupDirectoryName } from '../directory/data-directory.js';
export { addStrayFiles } from './stray-files.js';
export { FailingOperations, passingErrors, type PassingError } from './passing-error.js';
