import { successionRecords, type ClusterMetadata } from '#cluster';
import { successorIdOf } from '#command-log';
import {
  GROUPS_TOPIC,
  LEVEL_OF,
  META_GROUP,
  TRANSACTIONAL_ID_MIN,
  asLogTime,
  type Clock,
  type GroupId,
  type NodeId,
  type Rng,
  type TransactionMarker,
} from '#kernel';
import { LOG_TIME_LEAD_MS, OfflineLog, REVIVAL_OFFSETS, REVIVAL_TERMS } from '#replica';
import {
  UNFINISHED_FILE,
  groupDirectoryName,
  openDataDirectory,
  openPartitionLog,
  writeWholeSync,
  type CopyFolder,
  type DataDirectory,
  type FileSystem,
  type OpenPartitionLog,
} from '#storage';
import { encodeBatch, encodeMarker } from '#wire';
import { completeSplits } from './split-logs.js';

/** The rate at which the old cluster may have written to a partition since the copy's last batch, in offsets per ms. */
const LOST_OFFSETS_PER_MS = 100;
/** The most offsets that a log skips. At the rate above they last for 115 days. */
const SKIPPED_OFFSETS_MAX = 1000 * REVIVAL_OFFSETS;
/** The most records in one batch of the metadata. */
const BATCH_RECORDS_MAX = 1000;

/** A data directory that no node runs, and the machine that it is on. */
export interface Site extends Pick<OpenPartitionLog, 'scheduler'> {
  readonly fs: FileSystem;
  readonly dataDir: string;
  readonly clock: Clock;
  readonly rng: Rng;
}

export interface Founding {
  /** The id of the cluster that the logs come from. */
  readonly clusterId: string;
  readonly node: NodeId;
  /** The metadata as the whole log of group 0 in the directory has it. */
  readonly metadata: ClusterMetadata;
  /** The name of the copy of each partition. One that has no folder begins empty. */
  readonly copies: ReadonlyMap<GroupId, NodeId>;
  /** The highest log time and offset of all logs and snapshots in the directory. */
  readonly latest: { readonly logTime: number; readonly offset: number };
  /** The commit markers that logs lack, because they are cut before them. */
  readonly commits?: ReadonlyMap<GroupId, readonly TransactionMarker[]>;
}

export const levelOf = ({ members }: ClusterMetadata): number => Math.max(members.level, LEVEL_OF.backups);

/** Opens a copy, which is created if it is missing, and closes it after the work. */
export const withLog = async <T>(
  { fs, dataDir, scheduler }: Site,
  { group, name, validate = 'tail' }: CopyFolder & { readonly validate?: 'tail' | 'all' },
  work: (log: OfflineLog) => Promise<T>,
): Promise<T> => {
  const directory = `${dataDir}/${groupDirectoryName(group, name)}`;
  const options = { preallocateFirstBytes: 0, preallocateBytes: 0, validate };
  const log = openPartitionLog({ fs, directory, group, options, ...(scheduler && { scheduler }) });
  try {
    return await work(new OfflineLog(log, name));
  } finally {
    await new Promise<void>((resolve) => {
      log.close(resolve);
    });
  }
};

/** Keeps nodes from starting on the directory until `foundCluster` has ended. */
export const markUnfinished = ({ fs, dataDir }: Site, command: 'restore' | 'salvage'): void =>
  writeWholeSync(fs, `${dataDir}/${UNFINISHED_FILE}`, Buffer.from(command));

/** Returns the command that was interrupted in the directory, or null. */
export const unfinishedCommand = ({ fs, dataDir }: Site): string | null => {
  if (!fs.existsSync(`${dataDir}/${UNFINISHED_FILE}`)) return null;
  const file = fs.openSync(`${dataDir}/${UNFINISHED_FILE}`, { readOnly: true });
  const command = file.readSync(file.sizeSync(), 0).toString();
  file.closeSync();
  return command;
};

/**
 * Makes the logs of a locked and unfinished data directory those of a new cluster with one node, and returns that cluster's id. After an
 * interruption it can be run again.
 *
 * Each log skips the offsets that the old cluster may have used since. So a consumer, an ETag or a producer id from there matches nothing
 * new, and every offset that a group has committed lies within the log. Logs that the new cluster creates later skip nothing, because
 * Kafka's consumers would count the gap as lag in every later topic.
 */
export const foundCluster = async (site: Site, founding: Founding): Promise<string> => {
  const { fs, dataDir, rng } = site;
  const directory = openDataDirectory({ fs, directory: dataDir, rng, isLockedByFounder: true });
  try {
    const { node } = founding;
    const clusterId = successorIdOf(founding.clusterId, rng);
    // Programs that know no unfinished directories are kept out by the level, and the old cluster by the new id.
    directory.noteLevel(levelOf(founding.metadata));
    const founders = new Map([[directory.directoryId, node]]);
    directory.succeed({ nodeId: node, clusterId, firstVoters: [node], founders });
    await reviveAll(site, founding, directory);
    fs.unlinkSync(`${dataDir}/${UNFINISHED_FILE}`);
    fs.syncDirectorySync(dataDir);
    return clusterId;
  } finally {
    directory.close();
  }
};

const reviveAll = async (site: Site, founding: Founding, directory: DataDirectory): Promise<void> => {
  const { node, metadata, copies, latest } = founding;
  const wallMs = site.clock.wallMs();
  // All logs continue at one time, so that no entry expires before the bookmark that another log keeps for it.
  const logTime = asLogTime(Math.max(wallMs, latest.logTime + LOG_TIME_LEAD_MS));
  const level = levelOf(metadata);
  const revivalOf = (log: OfflineLog) => {
    const lost = REVIVAL_OFFSETS + (logTime - log.logTime) * LOST_OFFSETS_PER_MS;
    // Nothing is known about the end of a log without batches. Earlier foundings have raised it as they raised the other logs.
    const offsets = Math.min(lost, SKIPPED_OFFSETS_MAX) + (log.logTime === 0 ? latest.offset : 0);
    return { terms: REVIVAL_TERMS, offsets, logTime, level };
  };
  const groups = metadata.topics.get(GROUPS_TOPIC);
  const [groupsLog] = groups?.partitions ?? [];
  const groupsEnd =
    groups === undefined
      ? 0
      : await withLog(site, { group: groupsLog, name: copies.get(groupsLog)! }, async (log) => log.lastOffset);
  // The groups come last, so that a run after an interruption finds their former end.
  for (const topic of [...metadata.topics.values()].toSorted((a, b) => Number(a === groups) - Number(b === groups))) {
    for (const [partition, group] of topic.partitions.entries()) {
      await withLog(site, { group, name: copies.get(group)! }, async (log) => {
        const revival = revivalOf(log);
        await completeSplits(log, { topic, partition, logTime });
        await log.revive(revival);
        await endTransactions(log, founding.commits?.get(group) ?? [], groupsEnd);
        await log.commit(level);
      });
    }
  }
  await withLog(site, { group: META_GROUP, name: node }, async (log) => {
    const records = successionRecords(metadata, { node, copies, configured: log.members, wallMs });
    await log.revive(revivalOf(log));
    for (let at = 0; at < records.length; at += BATCH_RECORDS_MAX)
      await log.appendOwn(encodeBatch(records.slice(at, at + BATCH_RECORDS_MAX), { createTime: wallMs }));
    await log.commit(level);
    directory.noteCreated(log.lastOffset);
  });
};

/** The coordinator ends the transactions that remain open here. It would never start if the groups end before its first write. */
const endTransactions = async (
  log: OfflineLog,
  commits: readonly TransactionMarker[],
  groupsEnd: number,
): Promise<void> => {
  for (const { producerId, epoch, number, isRound } of log.openTransactions) {
    const commit = commits.find((each) => each.producerId === producerId && each.number === number);
    const openedAt = isRound ? producerId - TRANSACTIONAL_ID_MIN : number;
    if (commit === undefined && openedAt <= groupsEnd) continue;
    const marker = commit ?? { step: 'abort', producerId, epoch, number, decision: 0, transactionalId: '' };
    await log.appendOwn(encodeMarker(marker, log.logTime));
  }
};
