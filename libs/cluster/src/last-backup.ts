import { LEVEL_OF, TidelineError, type LogTime } from '#kernel';
import type { RecordInput } from '#wire';
import type { ClusterMetadata } from './metadata.js';
import { BACKUP_KEY, recordOf } from './records.js';

/** Returns the record of a complete backup, or none if a later one is recorded. @throws TidelineError `unsupported-version` */
export const decideLastBackup = ({ members, lastBackupAt }: ClusterMetadata, time: LogTime): RecordInput[] => {
  if (members.level < LEVEL_OF.lastBackup)
    throw new TidelineError('unsupported-version', 'the cluster records backups once all nodes run 0.4.0 or later');
  return time > (lastBackupAt ?? 0) ? [recordOf(BACKUP_KEY, { time })] : [];
};
