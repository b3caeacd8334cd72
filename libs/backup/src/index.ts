export { withLog, type Site } from './founding/found-cluster.js';
export { restoreBackup, type RestoreResult } from './founding/restore.js';
export { salvageDirectory } from './founding/salvage.js';
export type { Survey, SurveyedPartition } from './founding/survey.js';
export { takeBackup, type BackupResult } from './taking/backup.js';
export { SourceConnection, type BackupSource } from './taking/source.js';
export { isBackup, verifyBackup, type BackupReport } from './verify.js';
export type { PartitionLoss, ViewLoss } from './format/lost-offsets.js';
export type { UnsavedPartition } from './format/manifest-v2.js';
