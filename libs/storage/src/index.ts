export {
  DIRECTORY_VERSION,
  META_FILE,
  UNFINISHED_FILE,
  groupDirectoryName,
  openDataDirectory,
  parseGroupDirectoryName,
  readNodeMeta,
  type CopyFolder,
  type DataDirectory,
  type Membership,
  type NodeMeta,
  type OpenDataDirectory,
} from './directory/data-directory.js';
export { COUNT_EVERY_MS, DirectoryRuns, outdatedDirectory, runIdsOf } from './directory/directory-runs.js';
export { replayJournal, salvageJournal } from './directory/journal-replay.js';
export { LogEnds } from './directory/log-ends.js';
export { DiskReserve, isNoSpace, type DiskReserveOptions } from './disk/disk-reserve.js';
export { whenShortOfFiles } from './disk/file-shortage.js';
export type * from './disk/file-system.js';
export * from './disk/folders.js';
export { LargeFileReader, LargeFileWriter } from './disk/large-file.js';
export { nodeFileSystem, unsyncedFileSystem } from './disk/node-file-system.js';
export { OverlayFileSystem } from './disk/overlay-file-system.js';
export { writeWholeSync } from './disk/whole-file.js';
export { Journal, type JournalLimits } from './journal/journal.js';
export { STATE_FILE } from './log/state-file.js';
export { LogRemains } from './log/log-remains.js';
export { adviceOnLost, lostLog } from './log/lost-log.js';
export * from './log/partition-log.js';
export { openPartitionLog, type OpenPartitionLog } from './log/segmented-log.js';
export {
  directoryProblem,
  lockUnlessInUse,
  unreadable,
  verifyDataDirectory,
  verifyLogs,
  type DirectoryProblem,
  type DirectoryReport,
  type GroupReport,
  type ProblemSeverity,
} from './directory/verify.js';
