import { META_GROUP, TidelineError, type GroupId } from '#kernel';
import type { Answers, logBackupServiceV1 } from '#wire';
import { topicIdOf, type ClusterMap } from './cluster-map.js';
import type { CommandLog, Target } from './command-log.js';
import { METADATA, type LeaderCalls } from './leader-calls.js';
import type { LogNode } from './log-node.js';

/** The calls by which a backup reads logs, the metadata's included. */
export type BackupLogCalls = Answers<typeof logBackupServiceV1>;

const TIMEOUT_MS = 10_000;
/** The longest wait for a replica that lacks the offset. */
const WAIT_MS_MAX = 1_000;
const READ_BYTES_MAX = 4 * 1024 * 1024;

export const backupLogCalls = (log: CommandLog, calls: LeaderCalls, map: ClusterMap): BackupLogCalls => {
  const find = (group: GroupId): Target | undefined => {
    const { clusterId, topics } = map.current;
    for (const { name, partitions } of topics) {
      const partition = partitions.findIndex((each) => each.group === group);
      if (partition >= 0) return { topic: name, id: topicIdOf(clusterId, partitions[0].group), partition };
    }
    return undefined;
  };
  const targetOf = async (group: GroupId): Promise<Target> => {
    if (group === META_GROUP) return METADATA;
    if (find(group) === undefined) await calls.refreshTopics();
    const target = find(group);
    if (target === undefined) throw new TidelineError('unknown-topic', `no topic has the log of group ${group}`);
    return target;
  };
  const onLeader = async <T>(group: GroupId, run: (node: LogNode) => Promise<T>): Promise<T> =>
    calls.onLeader(await targetOf(group), { timeoutMs: TIMEOUT_MS, repeatable: true, run });
  return {
    logBase: ({ group }) => onLeader(group, (node) => node.base(group)),
    logEnd: ({ group }) => onLeader(group, (node) => node.barrier(group)),
    readLog: async ({ group, from, maxBytes }) => {
      const options = {
        maxBytes: Math.min(Math.max(1, maxBytes), READ_BYTES_MAX),
        maxWaitMs: WAIT_MS_MAX,
        isStored: true,
      };
      if (group === META_GROUP) return onLeader(group, (node) => node.fetch(group, from, options));
      return log.fetch(await targetOf(group), from, options);
    },
  };
};
