import type { LogPorts } from '#command-log';
import { LEVEL_OF, TidelineError, assertLevel } from '#kernel';
import { forwarded, type ServiceClient } from '#net';
import type { ViewQuery } from '#views';
import { logBackupServiceV1, viewBackupServiceV1, type backupServiceV1 } from '#wire';
import type { User } from '../access/user.js';
import type { RequestMemory } from './memory/request-memory.js';

export interface BackupSourceParts extends Pick<LogPorts, 'cluster' | 'backups'> {
  readonly views: ViewQuery;
  readonly memory: RequestMemory;
  readonly joinSecret: () => string | null;
}

/** Answers the calls of `tideline backup`. Each needs `admin` on the whole cluster, because a backup has every record and every user. */
export const backupSourceFor = (user: User, parts: BackupSourceParts): ServiceClient<typeof backupServiceV1> => {
  const allowed = () => {
    user.allowEverywhere('admin');
    const { cluster, backups: logs, views } = parts;
    if (!cluster || !logs || !views.backups)
      throw new TidelineError('method-not-allowed', 'the log behind this gateway is not a Tideline cluster');
    const description = cluster.describe();
    assertLevel(description, LEVEL_OF.backups, 'backups');
    return { cluster, description, logs, views: views.backups };
  };
  return {
    describeSource: async () => {
      const { clusterId, topics } = allowed().description;
      const externalTopics = topics.filter(({ sharedId }) => sharedId !== undefined).map(({ name }) => name);
      return { clusterId, hasJoinSecret: parts.joinSecret() !== null, externalTopics };
    },
    recordBackup: async (request) => {
      const { cluster, description } = allowed();
      assertLevel(description, LEVEL_OF.lastBackup, 'the time of the last backup');
      await cluster.controller.recordBackup(request);
    },
    ...forwarded(logBackupServiceV1, async (callOn) => callOn(allowed().logs)),
    ...forwarded(viewBackupServiceV1, async (callOn) => callOn(allowed().views)),
    readLog: (request) =>
      parts.memory.answer(
        () => allowed().logs.readLog(request),
        ({ batches }) => batches.length,
      ),
    readSnapshot: (request) =>
      parts.memory.answer(
        () => allowed().views.readSnapshot(request),
        ({ piece }) => piece.length,
      ),
  };
};
