import { scopeOf, type Catalog } from '#catalog';
import { ClusterMetadata, type TopicEntry } from '#cluster';
import { topicIdOf } from '#command-log';
import {
  GROUPS_TOPIC,
  LEVEL_OF,
  TidelineError,
  asNodeId,
  isReservedName,
  asPartitionId,
  nodeOfCopy,
  type GroupId,
  type NodeId,
} from '#kernel';
import { LOG_TIME_LEAD_MS, configurationOf } from '#replica';
import { archiveNameOf } from '#snapshots';
import { UNFINISHED_FILE, createPath, namesWithoutStrays, openDataDirectory, removeTree } from '#storage';
import { batchFirstOffset, batchIsControl, batchLogTime } from '#wire';
import { checkFile, itemsOf, readWhole, type BackupFolder } from '../format/backup-files.js';
import { NO_PROGRESS, forEachAtOnce, overlapping, withByteProgress, type StartProgress } from '../format/long-work.js';
import { partitionLossesOf, rangesWithin, type PartitionLoss } from '../format/lost-offsets.js';
import { bytesOf, filesOf, listRunFolders, listRuns, type BackedUpLog, type LogFile } from '../format/manifest-v1.js';
import { readManifest, type Manifest } from '../format/manifest-v2.js';
import { isAhead } from '../format/time-ahead.js';
import { foundCluster, levelOf, markUnfinished, unfinishedCommand, withLog, type Site } from './found-cluster.js';
import { cutLaterOffsets, laterGroupsNote } from './later-offsets.js';
import {
  RestorePlan,
  completedBy,
  timeText,
  type Deviation,
  type PlannedLog,
  type PlannedPartition,
} from './restore-plan.js';
import { isUnpublishedFence } from './split-logs.js';
import { aheadNote, leftOutNotes, resetNotes } from './time-notes.js';
import { resetLogTime, type ResetReport } from './time-reset.js';
import { TransactionCut, decisionOf } from './transaction-cut.js';
import { ViewWriter, piecesOfSnapshot, placeOf, type ViewHost } from './view-writer.js';

const LOGS_AT_ONCE = 4;
/** An upper bound of the difference between the log times of two partitions, even just after their leaders have changed. */
const SKEW_MS_MAX = 2 * LOG_TIME_LEAD_MS;
/** Releases before 0.7.0 deleted a consumer group that was empty for this long. */
const FORMER_GROUP_TTL_MS = 7 * 86_400_000;
/** Names that a data directory may have and still count as empty. */
const HARMLESS_NAMES = ['lock', 'lock.sqlite', 'join-secret'];
/** The folder of the data directory that has the logs with their old times, until a reset of log time has copied them. */
const OLD_LOGS_FOLDER = 'before-reset';

export interface RestoreOptions extends Site {
  /** The folder of the backup. */
  readonly root: string;
  /** The time whose state is wanted, in ms since 1970; null: that of the last run. */
  readonly until: number | null;
  /** True sets log time back to this machine's clock, if it is ahead. */
  readonly resetsTime?: boolean;
  /** Opens the catalog that the node will use. It is called once the directory is known to be empty. */
  readonly openCatalog: () => Promise<Catalog>;
  readonly progress?: StartProgress;
}

export interface RestoreResult {
  readonly clusterId: string;
  readonly node: NodeId;
  /** The log time whose state the directory has. */
  readonly time: number;
  readonly topics: number;
  readonly bytes: number;
  /** Bytes of the snapshots and logs that the topics' views are built from. */
  readonly viewSourceBytes: number;
  readonly hasJoinSecret: boolean;
  /** The partitions whose states are not those of `time`. */
  readonly deviations: readonly (Deviation & { readonly name: string })[];
  /** The partitions that lack records which were damaged at the time of the backup. */
  readonly losses: readonly PartitionLoss[];
  readonly notes: readonly string[];
  /** Null unless log time was set back. */
  readonly timeReset: ResetReport | null;
}

/** One reading of a log's files. Only the first has these. */
interface LogPass {
  readonly onRead?: (bytes: number) => void;
  /** Sees each batch up to the wanted time. Once it has returned true it must go on doing so, and a later pass writes the rest. */
  readonly mustWait?: (file: LogFile, batch: Buffer) => boolean;
}

/**
 * Writes a data directory from a backup, as the only node of a new cluster. All files that it needs are checked before it writes any.
 * @throws (rejects) TidelineError `storage-damaged` · `unsupported-version` · `directory-locked` · `bad-option` · `storage-full`
 */
export const restoreBackup = async (options: RestoreOptions): Promise<RestoreResult> => {
  const { fs, dataDir, progress = NO_PROGRESS } = options;
  let lock = fs.existsSync(dataDir) ? lockEmpty(options) : null;
  try {
    const restore = await Restore.plan(options);
    const files = restore.logs.flatMap(filesOf);
    const bytes = bytesOf(files);
    await withByteProgress({ progress, label: 'checking', bytes }, (add) =>
      forEachAtOnce(files, LOGS_AT_ONCE, (file) => checkFile(options, file, add)),
    );
    createPath(fs, dataDir);
    lock ??= lockEmpty(options);
    const isRepeated = unfinishedCommand(options) !== null;
    for (const name of namesIn(options)) if (name !== UNFINISHED_FILE) removeTree(fs, `${dataDir}/${name}`);
    const { free } = fs.roomSync(dataDir);
    if (free < bytes) throw new TidelineError('storage-full', `${dataDir} has ${free} bytes free, and needs ${bytes}`);
    const catalog = await options.openCatalog();
    try {
      if (!isRepeated) await restore.assertUnused(catalog);
      markUnfinished(options, 'restore');
      const clusterId = await withByteProgress({ progress, label: 'restoring', bytes }, (add) =>
        restore.write(catalog, add),
      );
      return { ...restore.result, clusterId, bytes };
    } finally {
      await catalog.close();
    }
  } finally {
    lock?.release();
  }
};

const namesIn = ({ fs, dataDir }: Site): string[] =>
  namesWithoutStrays(fs, dataDir).filter((name) => !HARMLESS_NAMES.includes(name));

/** Locks the directory, which must be empty, or hold only what an interrupted restore has left. */
const lockEmpty = (site: Site): { release(): void } => {
  const { fs, dataDir } = site;
  const [other] = unfinishedCommand(site) === 'restore' ? [] : namesIn(site);
  // A directory that was never a node's does not get the lock's file.
  const lock = other === undefined || fs.existsSync(`${dataDir}/lock.sqlite`) ? fs.lockSync(dataDir) : null;
  if (other === undefined) return lock!;
  lock?.release();
  throw new TidelineError('bad-option', `${dataDir} is not empty, it has ${other}: name an empty or a new directory`);
};

/** Returns the first run that covers the time, and the one before it. */
const runsAround = ({ fs, root }: BackupFolder, until: number | null): [Manifest, Manifest | null] => {
  const runs = fs.existsSync(root) ? listRuns(fs, root) : [];
  if (runs.length === 0) throw new TidelineError('bad-option', `${root} has no finished backup`);
  let covering = readManifest(fs, root, runs.pop()!);
  while (until !== null && until < covering.time && runs.length > 0) {
    const before = readManifest(fs, root, runs.pop()!);
    if (before.time < until) return [covering, before];
    covering = completedBy(before, covering);
  }
  return [covering, null];
};

const viewSourceBytesOf = ({ topic, files: { snapshots, batches } }: PlannedPartition): number => {
  const snapshotEnd = snapshots.find(({ view }) => view === topic.name)?.offset ?? 0;
  const replayed = topic.view.kind === 'map' ? batches.filter(({ lastOffset }) => lastOffset > snapshotEnd) : [];
  return bytesOf([...snapshots, ...replayed]);
};

class Restore {
  private readonly node: NodeId;
  private readonly partitions: readonly PlannedPartition[];
  /** The earliest log time of all records and commit markers that are left out. */
  private firstDropped = Infinity;
  /** The log times of the batches, in any log, that are nearest to the wanted time on both sides. */
  private readonly gap = { from: 0, until: Infinity };
  private readonly notes: string[] = [];
  private readonly cut: TransactionCut;
  /** The last offset of each log that is written. */
  private readonly ends = new Map<GroupId, number>();
  /** The latest log time of all that is restored. */
  private readonly latestTime: number;
  private readonly resetsTime: boolean;
  private timeReset: ResetReport | null = null;

  private constructor(
    private readonly options: RestoreOptions,
    private readonly manifest: Manifest,
    private readonly plan: RestorePlan,
    private readonly metadata: ClusterMetadata,
    lastNode: number,
  ) {
    this.node = asNodeId(lastNode + 1);
    this.cut = new TransactionCut(options, plan.until - SKEW_MS_MAX);
    const planned = [...metadata.topics.values()].flatMap((topic) =>
      plan.logsOf(topic).map((log, partition) => ({
        ...log,
        topic,
        topicId: topicIdOf(manifest.clusterId, topic.partitions[0]),
        partition: asPartitionId(partition),
      })),
    );
    this.latestTime = planned.reduce((most, { until }) => Math.max(most, until), plan.until);
    const wallMs = options.clock.wallMs();
    this.resetsTime = options.resetsTime === true && isAhead(this.latestTime, wallMs);
    if (!this.resetsTime && isAhead(this.latestTime, wallMs)) this.notes.push(aheadNote(this.latestTime - wallMs));
    this.partitions = planned.map((log) => {
      const needsEnd = this.resetsTime && log.deviation === null && plan.isAtEndOfRun(log.files);
      return needsEnd ? log : { ...log, files: { ...log.files, atEnd: undefined } };
    });
  }

  private get host(): ViewHost {
    return { site: this.options, node: this.node, level: levelOf(this.metadata) };
  }

  /** The directory into which the logs of the backup are written. */
  private get logSite(): Site {
    const { options } = this;
    return this.resetsTime ? { ...options, dataDir: `${options.dataDir}/${OLD_LOGS_FOLDER}` } : options;
  }

  /** Reads the metadata as of the time, which says what logs there are. */
  static async plan(options: RestoreOptions): Promise<Restore> {
    const [covering, before] = runsAround(options, options.until);
    const plan = new RestorePlan(covering, before, Math.min(options.until ?? Infinity, covering.time));
    const metadata = new ClusterMetadata();
    let lastNode = 0;
    let startTime = Infinity;
    for (const file of plan.metadata.batches) {
      await checkFile(options, file);
      for await (const batches of itemsOf(options, file)) {
        for (const batch of batches) {
          if (!batchIsControl(batch)) startTime = Math.min(startTime, batchLogTime(batch));
          if (batchLogTime(batch) <= plan.until) metadata.apply(Buffer.from(batch));
          const { voters = [], learners = [] } = configurationOf(batch)?.configuration ?? {};
          lastNode = Math.max(lastNode, ...[...voters, ...learners].map(nodeOfCopy));
        }
      }
    }
    if (plan.until < startTime) {
      const message = `the backup does not reach back to ${timeText(plan.until)}: its cluster began at ${timeText(startTime)}`;
      throw new TidelineError('bad-option', message);
    }
    const restore = new Restore(
      options,
      covering,
      plan,
      metadata,
      Math.max(lastNode, ...metadata.members.nodes.keys()),
    );
    for (const { name, growth } of metadata.topics.values())
      if (growth !== undefined) restore.notes.push(`the split of ${name} was in progress, and is cancelled`);
    const newest = listRunFolders(options.fs, options.root).at(-1)!;
    if (!listRuns(options.fs, options.root).includes(newest))
      restore.notes.push(`run ${newest} is left out, because it was not copied to its end`);
    return restore;
  }

  get logs(): BackedUpLog[] {
    return [this.plan.metadata, ...this.partitions.map(({ files }) => files)];
  }

  get result(): Omit<RestoreResult, 'clusterId' | 'bytes'> {
    const { node, plan, metadata, manifest, partitions, notes } = this;
    const topics = [...metadata.topics.keys()].filter((name) => !isReservedName(name)).length;
    const deviations = partitions.flatMap(({ files: { name }, deviation }) =>
      deviation ? [{ name, ...deviation }] : [],
    );
    const viewSourceBytes = partitions.reduce((sum, partition) => sum + viewSourceBytesOf(partition), 0);
    return {
      node,
      timeReset: this.timeReset,
      time: plan.until,
      topics,
      viewSourceBytes,
      hasJoinSecret: manifest.hasJoinSecret,
      deviations,
      losses: [...metadata.topics.values()].flatMap((topic) => this.lossesOf(topic)),
      notes,
    };
  }

  private lossesOf(topic: TopicEntry): PartitionLoss[] {
    const logs = this.plan.logsOf(topic).map(({ files: { group, lost = [], snapshots } }) => ({
      lost: rangesWithin(lost, { upTo: this.ends.get(group) ?? 0 }),
      snapshots,
    }));
    return partitionLossesOf(topic, logs);
  }

  /** A database that the old cluster has used holds its later entries under the same names. */
  async assertUnused({ archive, owners, legacySnapshots }: Catalog): Promise<void> {
    for (const partition of this.partitions.filter((each) => each.partition === 0)) {
      const view = archiveNameOf({ topicId: partition.topicId, view: partition.topic.name });
      const isUsed =
        (await owners.isClaimed(scopeOf(view))) ||
        (await archive.query({ view, limit: 1 })).entries.length > 0 ||
        (await legacySnapshots.list(placeOf(this.host, partition, partition.topic.name))).length > 0;
      if (isUsed)
        throw new TidelineError(
          'bad-option',
          'the database of --catalog-url is not empty: name a new one, or one that the cluster of this backup has not used',
        );
    }
  }

  /** Resolves with the id of the new cluster. */
  async write(catalog: Catalog, onWritten: (bytes: number) => void): Promise<string> {
    const { options, node, metadata, plan } = this;
    // A directory gets its node.meta before its first log.
    openDataDirectory({ ...options, directory: options.dataDir, isLockedByFounder: true }).close();
    createPath(options.fs, this.logSite.dataDir);
    await this.writeLog({ files: plan.metadata, until: plan.until }, { onRead: onWritten });
    this.firstDropped = Infinity;
    await this.writePartitions(onWritten);
    await this.cutLaterOffsets();
    this.noteLeftOutLeap();
    const views = new ViewWriter(this.host, catalog, this.notes);
    if (this.resetsTime) {
      const { host, logSite: oldSite, partitions, latestTime } = this;
      this.timeReset = await resetLogTime({
        host,
        oldSite,
        metadata,
        metadataFiles: plan.metadata,
        partitions,
        latestTime,
        views,
      });
      this.notes.push(...resetNotes(this.timeReset));
      removeTree(options.fs, oldSite.dataDir);
    }
    for (const partition of this.partitions) {
      if (!this.resetsTime) await this.copyViews(partition, views);
      onWritten(bytesOf(filesOf({ ...partition.files, base: null, batches: [] })));
    }
    const copies = new Map(this.partitions.map(({ files }) => [files.group, node]));
    const offset = this.logs.reduce((most, { batches }) => Math.max(most, batches.at(-1)?.lastOffset ?? 0), 0);
    const latest = { logTime: this.timeReset?.present ?? this.latestTime, offset };
    return foundCluster(options, {
      clusterId: this.manifest.clusterId,
      node,
      metadata,
      copies,
      latest,
      commits: this.cut.owed,
    });
  }

  private noteLeftOutLeap(): void {
    const { options, gap } = this;
    const { fs, root, until, clock } = options;
    if (until === null) return;
    const { time: end } = readManifest(fs, root, listRuns(fs, root).at(-1)!);
    this.notes.push(...leftOutNotes({ until, gap, end, wallMs: clock.wallMs() }));
  }

  private noteTime(time: number): void {
    const { gap, plan } = this;
    if (time <= plan.until) gap.from = Math.max(gap.from, time);
    else gap.until = Math.min(gap.until, time);
  }

  /** The groups' log is short, so a backup often has only a later state of it. */
  private async cutLaterOffsets(): Promise<void> {
    const { options, plan, partitions, metadata } = this;
    const groups = partitions.find(({ topic }) => topic.name === GROUPS_TOPIC);
    if (groups === undefined || groups.until <= plan.until) return;
    const ends = new Map(
      partitions.map((each) => [`${each.topicId}/${each.partition}`, this.ends.get(each.files.group)!]),
    );
    const later = await withLog(this.logSite, { group: groups.files.group, name: this.node }, async (log) => {
      const names = await cutLaterOffsets(log, { folder: options, groups, ends, until: plan.until });
      await log.commit(levelOf(metadata));
      return names;
    });
    if (later.length > 0) this.notes.push(laterGroupsNote(later, plan.until));
    if (groups.until - plan.until >= FORMER_GROUP_TTL_MS && levelOf(metadata) < LEVEL_OF.groupUsers)
      this.notes.push(
        'a release before 0.7.0 may have forgotten consumer groups by then, and those start as new ones do',
      );
  }

  private async copyViews(partition: PlannedPartition, views: ViewWriter): Promise<void> {
    const { snapshots, archive } = partition.files;
    for (const file of snapshots) await views.writeSnapshot(partition, file, piecesOfSnapshot(this.options, file));
    for (const file of archive) await views.copyArchive(partition, file);
  }

  /** The end of the groups depends on what the other logs leave out, and the ends of logs with transactions depend on the groups. */
  private async writePartitions(onRead: (bytes: number) => void): Promise<void> {
    const { cut } = this;
    const groups = this.partitions.find(({ topic }) => topic.name === GROUPS_TOPIC);
    const others = this.partitions.filter((partition) => partition !== groups);
    const waiting = new Set<PlannedPartition>();
    await forEachAtOnce(others, LOGS_AT_ONCE, async (partition) => {
      await this.writeLog(partition, {
        onRead,
        mustWait: (file, batch) => {
          if (cut.note(file, batch)) waiting.add(partition);
          return waiting.has(partition);
        },
      });
    });
    const areGroupsAhead = groups !== undefined && this.isAheadOfLogs(groups);
    const groupsUntil = groups === undefined ? 0 : this.groupsUntil(groups);
    const groupsEnd = groups === undefined ? 0 : await this.writeLog({ ...groups, until: groupsUntil }, { onRead });
    // Groups of a much earlier time would take all transactions since then back with them, and every write in between.
    const isEarlier = groups?.deviation && (groups.deviation.time ?? 0) < this.plan.until;
    const lastDecision = isEarlier ? Math.max(groupsEnd, cut.settledDecision) : groupsEnd;
    const uncut = await cut.settle(
      [...waiting].map(({ files }) => files),
      lastDecision,
    );
    await forEachAtOnce([...waiting], LOGS_AT_ONCE, async (partition) => void (await this.writeLog(partition, {})));
    const hasCommits = others.some(({ files }) => cut.hasCommits(files));
    // A base may stand for a late marker that no file has.
    const mayHideCommit = ({ base }: BackedUpLog): boolean =>
      hasCommits && base !== null && base.logTime > (isEarlier ? this.plan.until - SKEW_MS_MAX : groupsUntil);
    const torn = others.filter(
      ({ files, deviation }) =>
        mayHideCommit(files) ||
        (cut.hasCommits(files) && (areGroupsAhead || deviation !== null || uncut.includes(files))),
    );
    if (torn.length > 0) {
      const names = torn.map(({ files }) => files.name).join(', ');
      this.notes.push(
        `transactions of ${names} may be torn, because the backup lacks the states that fit together at that time`,
      );
    }
  }

  /** Whether the groups may have the decision of a transaction that another log lacks in part. */
  private isAheadOfLogs(groups: PlannedLog): boolean {
    const isAtEnd = groups.deviation === null && this.plan.isAtEndOfRun(groups.files);
    return !isAtEnd && this.plan.reachOf(groups) > this.firstDropped - SKEW_MS_MAX;
  }

  /**
   * A consumer commits after it has written its effects, but the commit may have the earlier log time. So the groups go back to before any
   * write that is left out. The end of a run needs no such care: the backup has read the groups first.
   */
  private groupsUntil(groups: PlannedLog): number {
    const { plan } = this;
    if (groups.deviation !== null || plan.isAtEndOfRun(groups.files)) return groups.until;
    return Math.max(plan.reachOf(groups), Math.min(plan.until, this.firstDropped - SKEW_MS_MAX));
  }

  /** Writes the log, or continues it after an earlier call. Resolves with its last offset. */
  private writeLog(
    { files, until, topic }: Pick<PlannedLog, 'files' | 'until'> & { readonly topic?: TopicEntry },
    { onRead, mustWait }: LogPass,
  ): Promise<number> {
    const { options, cut } = this;
    return withLog(this.logSite, { group: files.group, name: this.node }, async (log) => {
      if (files.base !== null && log.lastOffset === 0) await log.install(readWhole(options, files.base));
      const { lastOffset: writtenOffset } = log;
      const replaced = cut.replacerFor(files);
      let [hasEnded, isWaiting] = [false, false];
      const isKept = (file: LogFile, batch: Buffer): boolean => {
        this.noteTime(batchLogTime(batch));
        hasEnded ||=
          batchLogTime(batch) > until ||
          cut.isPastEnd(files, batch) ||
          (topic !== undefined && isUnpublishedFence(batch, topic));
        if (hasEnded) this.noteDropped(files, batch);
        else isWaiting = mustWait?.(file, batch) ?? false;
        return !hasEnded && !isWaiting && batchFirstOffset(batch) > writtenOffset;
      };
      for (const file of files.batches) {
        if (onRead === undefined && file.lastOffset <= writtenOffset) continue;
        await overlapping(itemsOf(options, file), (batches) => {
          onRead?.(batches.reduce((sum, { length }) => sum + length, 0));
          return log.append(batches.filter((batch) => isKept(file, batch)).map(replaced));
        });
      }
      if (!isWaiting && files.snapshots.some(({ offset }) => offset > log.lastOffset))
        throw new TidelineError('bad-option', `${files.name} was being split at that time: name a later one`);
      await log.commit(levelOf(this.metadata));
      this.ends.set(files.group, log.lastOffset);
      return log.lastOffset;
    });
  }

  private noteDropped(files: BackedUpLog, batch: Buffer): void {
    this.cut.noteDropped(files, batch);
    if (!batchIsControl(batch) || decisionOf(batch) > 0)
      this.firstDropped = Math.min(this.firstDropped, batchLogTime(batch));
  }
}
