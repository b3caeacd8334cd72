import { ClusterMetadata, type TopicEntry } from '#cluster';
import { topicIdOf } from '#command-log';
import {
  GROUPS_TOPIC,
  META_GROUP,
  TidelineError,
  VERSION,
  asLogTime,
  pause,
  type Clock,
  type GroupId,
  type LogTime,
  type Scheduler,
} from '#kernel';
import { checkFile, checkSize, itemsOf, type BackupFolder } from '../format/backup-files.js';
import { NO_PROGRESS, forEachAtOnce, withByteProgress, type StartProgress } from '../format/long-work.js';
import {
  PARTIAL_FOLDER,
  bytesOf,
  filesOf,
  listRunFolders,
  listRuns,
  readManifest,
  type Manifest,
} from '../format/manifest-v1.js';
import { findCut } from './cut.js';
import { LogCopy, isOvertaken, type PartitionName } from './log-copy.js';
import { RunFolder } from './run-folder.js';
import type { BackupSource } from './source.js';

const COPIES_AT_ONCE = 4;
/** The most passes over all logs. A further pass is needed when the cluster deletes what a pass was about to copy. */
const PASSES_MAX = 8;
/** A split publishes its new count this soon after its fences, unless a partition lacks a leader. */
const FENCING_PAUSE_MS = 1_000;
const METADATA_NAME = 'the metadata';

export interface BackupOptions extends BackupFolder {
  readonly source: BackupSource;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly progress?: StartProgress;
}

export interface BackupResult {
  readonly run: string;
  readonly clusterId: string;
  /** The log time whose state the backup has. */
  readonly time: LogTime;
  readonly partitions: number;
  /** Bytes that a restore reads, and those of them that this run has added. */
  readonly bytes: number;
  readonly newBytes: number;
  readonly externalTopics: readonly string[];
}

interface CopiedPartition extends PartitionName {
  readonly copy: LogCopy;
  readonly hasMapView: boolean;
}

/**
 * Adds the state of a running cluster to a backup.
 * @throws (rejects) TidelineError `forbidden` · `bad-option` (the folder has something else) · `storage-damaged` · `directory-locked` …
 */
export const takeBackup = async (options: BackupOptions): Promise<BackupResult> => {
  const { clusterId, hasJoinSecret, externalTopics } = await options.source.describeSource();
  assertOnlyBackup(options);
  const run = new RunFolder(options);
  try {
    const copies = new ClusterCopy(options, run, clusterId, lastManifestOf(options, clusterId));
    const { time, level, logs } = await copies.complete();
    run.commit({ program: VERSION, level, clusterId, hasJoinSecret, time, logs });
    const files = logs.flatMap(filesOf);
    const newBytes = bytesOf(files.filter((file) => run.folderOf(file) === run.staged));
    const partitions = logs.length - 1;
    return { run: run.name, clusterId, time, partitions, bytes: bytesOf(files), newBytes, externalTopics };
  } finally {
    run.close();
  }
};

const assertOnlyBackup = ({ fs, root }: BackupFolder): void => {
  if (!fs.existsSync(root) || listRunFolders(fs, root).length > 0) return;
  const other = fs.readdirSync(root).find((name) => ![PARTIAL_FOLDER, 'lost+found'].includes(name) && name[0] !== '.');
  if (other !== undefined)
    throw new TidelineError('bad-option', `${root} has ${other} and no backup: name an empty or a new folder`);
};

/** Returns the manifest that this run builds on. Its files are checked by their sizes only, because reading them all may take hours. */
const lastManifestOf = (folder: BackupFolder, clusterId: string): Manifest | null => {
  const { fs, root } = folder;
  const last = listRuns(fs, root).at(-1);
  if (last === undefined) return null;
  const manifest = readManifest(fs, root, last);
  if (manifest.clusterId !== clusterId) {
    const message = `${root} is a backup of cluster ${manifest.clusterId}, and this is ${clusterId}: name another folder`;
    throw new TidelineError('bad-option', message);
  }
  for (const file of manifest.logs.flatMap(filesOf)) checkSize(folder, file);
  return manifest;
};

/**
 * Copies all logs without stopping any writer. The order of a pass is what makes the copies fit together:
 *
 *     1  snapshots and archives    An entry that has left a snapshot for `expiredTo` is in that topic's log by step 4.
 *     2  the end of the groups     A committed offset was committed after its records, and after a consumer's effects.
 *     3  the end of the metadata   It has every topic that a group names.
 *     4  the ends of the others    They are cut at one log time (cut.ts).
 *     5  the batches up to those ends
 */
class ClusterCopy {
  private readonly metadata = new ClusterMetadata();
  private readonly copies: Map<GroupId, LogCopy>;
  /** The error of a log that the cluster has overtaken in this pass. */
  private overtaken: TidelineError | null = null;

  constructor(
    private readonly options: BackupOptions,
    private readonly run: RunFolder,
    private readonly clusterId: string,
    private readonly last: Manifest | null,
  ) {
    this.copies = new Map(last?.logs.map((log) => [log.group, new LogCopy(options.source, run, log)]));
  }

  async complete(): Promise<Pick<Manifest, 'time' | 'level' | 'logs'>> {
    const metadataCopy = this.copyOf(META_GROUP, METADATA_NAME);
    await metadataCopy.followBase();
    for (let pass = 1; ; pass++) {
      this.overtaken = null;
      const time = await this.pass().catch((error: unknown) => this.noteOvertaken(error));
      const overtaken = this.overtaken as TidelineError | null;
      if (overtaken === null) {
        const logs = [metadataCopy, ...this.partitions().map(({ copy }) => copy)].map(({ files }) => files);
        return { time: time!, level: this.metadata.members.level, logs };
      }
      if (pass < PASSES_MAX) continue;
      const message = `the cluster has changed under the backup ${PASSES_MAX} times in a row; at last: ${overtaken.message}`;
      throw new TidelineError('too-slow', message, { cause: overtaken });
    }
  }

  private async pass(): Promise<LogTime> {
    const { source } = this.options;
    await this.followMetadata();
    const topicsBefore = new Map(this.metadata.topics);
    await this.copyStarts(this.partitions());
    const groups = this.partitions().find(({ topic }) => topic === GROUPS_TOPIC)?.copy.files.group;
    const groupsEnd = groups === undefined ? null : await source.logEnd({ group: groups });
    const metadataTime = await this.followMetadata();
    await this.awaitSplits(topicsBefore);
    const partitions = this.partitions();
    // A topic of groups that has been created since stays empty, because its offsets may be ahead of the other logs.
    const others = partitions.filter(({ topic }) => topic !== GROUPS_TOPIC).map(({ copy }) => copy.files.group);
    const notBefore = asLogTime(Math.max(metadataTime, groupsEnd?.time ?? 0, (this.last?.time ?? 0) + 1));
    const cut = await findCut(this.options, others, notBefore);
    const endOf = ({ files: { group } }: LogCopy) => (group === groups ? groupsEnd!.offset : cut.ends.get(group));
    const left = partitions.map(({ copy }) => Math.max(0, (endOf(copy) ?? 0) - copy.endOffset));
    const shown = (this.options.progress ?? NO_PROGRESS)(
      'copying logs (offsets)',
      left.reduce((a, b) => a + b, 0),
    );
    let done = 0;
    // Logs that are being trimmed come first, before they lose more.
    const ordered = partitions.toSorted((a, b) => Number(isTrimmed(b)) - Number(isTrimmed(a)));
    await this.forEach(ordered, ({ copy }) =>
      copy.copyBatches(endOf(copy) ?? copy.endOffset, (offsets) => shown.update((done += offsets))),
    ).finally(() => shown.finish());
    return cut.time;
  }

  /**
   * A snapshot from after a fence has only the parent's share, so it needs those of the children. A split that has not begun to fence is no
   * obstacle: a restore cancels it.
   */
  private async awaitSplits(topicsBefore: ReadonlyMap<string, TopicEntry>): Promise<void> {
    for (const { name, partitions, growth } of this.metadata.topics.values()) {
      const count = topicsBefore.get(name)?.partitions.length ?? partitions.length;
      if (growth?.isFencing !== true && count === partitions.length) continue;
      if (growth?.isFencing === true) await pause(this.options.scheduler, FENCING_PAUSE_MS);
      throw new TidelineError(
        'repartitioned',
        `topic ${name} is being split; tideline cluster status says what that waits for`,
      );
    }
  }

  /** Copies the metadata's log to its end, and applies it. Resolves with the log time of that end. */
  private async followMetadata(): Promise<LogTime> {
    const { metadata, run } = this;
    const copy = this.copyOf(META_GROUP, METADATA_NAME);
    const { offset, time } = await this.options.source.logEnd({ group: META_GROUP });
    await copy.copyBatches(offset);
    for (const file of copy.files.batches.filter(({ lastOffset }) => lastOffset > metadata.offset)) {
      await checkFile(run.folderOf(file), file);
      for await (const batches of itemsOf(run.folderOf(file), file)) for (const each of batches) metadata.apply(each);
    }
    return time;
  }

  /** Copies what stands for the trimmed parts of logs. A partition's view may depend on another partition's log, so topics count whole. */
  private async copyStarts(partitions: readonly CopiedPartition[]): Promise<void> {
    await this.forEach(partitions, ({ copy }) => copy.followBase());
    const topics = new Set(partitions.filter(isTrimmed).map(({ topic }) => topic));
    const missing: { partition: CopiedPartition; snapshots: Awaited<ReturnType<LogCopy['missingSnapshots']>> }[] = [];
    await this.forEach(
      partitions.filter(({ topic }) => topics.has(topic)),
      async (partition) =>
        void missing.push({ partition, snapshots: await partition.copy.missingSnapshots(partition) }),
    );
    const bytes = bytesOf(missing.flatMap(({ snapshots }) => snapshots));
    const progress = this.options.progress ?? NO_PROGRESS;
    await withByteProgress({ progress, label: 'copying snapshots', bytes }, (add) =>
      this.forEach(missing, async ({ partition, snapshots }) => {
        const { copy, topic, hasMapView } = partition;
        for (const snapshot of snapshots) await copy.copySnapshot(partition, snapshot, add);
        if (hasMapView && copy.files.snapshots.every(({ view }) => view !== topic))
          throw new TidelineError('unknown-view', `no host has a snapshot of ${copy.files.name}`);
        for (const file of copy.files.snapshots) if (file.hasArchive) await copy.copyArchive(partition, file);
      }),
    );
  }

  /** A log that the cluster has overtaken waits for the next pass, while the others go on. */
  private forEach<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
    return forEachAtOnce(items, COPIES_AT_ONCE, (item) => work(item).catch((error) => this.noteOvertaken(error)));
  }

  private noteOvertaken(error: unknown): undefined {
    if (!isOvertaken(error)) throw error;
    this.overtaken = error;
    return undefined;
  }

  private partitions(): CopiedPartition[] {
    return [...this.metadata.topics.values()].flatMap(({ name: topic, partitions, view }) =>
      partitions.map((group, partition) => ({
        topic,
        topicId: topicIdOf(this.clusterId, partitions[0]),
        partition,
        copy: this.copyOf(group, `${topic}/${partition}`),
        hasMapView: view.kind === 'map',
      })),
    );
  }

  private copyOf(group: GroupId, name: string): LogCopy {
    const empty = { group, name, base: null, batches: [], snapshots: [], archive: [] };
    const copy = this.copies.get(group) ?? new LogCopy(this.options.source, this.run, empty);
    this.copies.set(group, copy);
    return copy;
  }
}

const isTrimmed = ({ copy }: CopiedPartition): boolean => copy.files.base !== null;
