import { ClusterMetadata, keptCopies } from '#cluster';
import { topicIdOf } from '#command-log';
import { META_GROUP, TidelineError, asOffset, birthOf, isReservedName, isTidelineError, type NodeId } from '#kernel';
import {
  checkSnapshot,
  snapshotFilesIn,
  snapshotFolderOf,
  snapshotSourcesIn,
  snapshotsDirectoryOf,
  type SnapshotFile,
  type SnapshotSource,
} from '#snapshots';
import {
  LogEnds,
  OverlayFileSystem,
  groupDirectoryName,
  readNodeMeta,
  salvageJournal,
  type CopyFolder,
} from '#storage';
import { joinedRanges, lostHistoryOf } from '../format/lost-offsets.js';
import { withLog, type Site } from './found-cluster.js';
import { CopyChoice, type KeptCopy } from './kept-copy.js';
import { LostViews } from './lost-views.js';
import { coverLosses, type SnapshotCover } from './snapshot-cover.js';

export interface SurveyedPartition
  extends Pick<KeptCopy, 'log' | 'damage' | 'lost'>, Pick<SnapshotCover, 'viewLosses'> {
  readonly topic: string;
  readonly partition: number;
  /** Whether the log may lack its newest records, because the journal that had them is missing or damaged. */
  readonly lacksJournal: boolean;
  /** The origin of the map view: its log, a snapshot that is ahead of the log, or nothing. Null if the topic has no view. */
  readonly view: 'log' | 'snapshot' | 'missing' | null;
  /** The projections and streams that have had snapshots here, and that cannot be built from what is left. */
  readonly lostViews: readonly string[];
}

export interface Survey {
  readonly clusterId: string;
  readonly node: NodeId;
  /** The other nodes, which the new cluster refuses. */
  readonly others: readonly NodeId[];
  readonly users: number;
  /** The number of logs that are set aside, because the metadata's log is too old to name their topics. */
  readonly unnamedLogs: number;
  readonly partitions: readonly SurveyedPartition[];
}

/** A snapshot whose checksums are right. */
export interface IntactSnapshot extends SnapshotFile {
  readonly view: string;
  readonly logTime: number;
}

/** The snapshots of one view in one partition. */
export interface ViewSnapshots {
  readonly source: SnapshotSource;
  readonly intact: readonly IntactSnapshot[];
  readonly damaged: readonly { readonly path: string; readonly reason: string }[];
}

export interface Finding extends SurveyedPartition, KeptCopy, SnapshotCover {
  readonly kept: readonly IntactSnapshot[];
  readonly dropped: readonly IntactSnapshot[];
}

/** Finds out which partitions a data directory should have, and what it has of each. It changes nothing. */
export class DirectorySurvey {
  readonly metadata = new ClusterMetadata();
  readonly findings: Finding[] = [];
  /** The highest log time and offset of all logs and snapshots. */
  readonly latest = { logTime: 0, offset: 0 };
  readonly copies: CopyChoice;
  /** Opening a log repairs it, so the survey opens it through an overlay that writes nothing. */
  readonly dryRun: Site;

  constructor(
    private readonly site: Site,
    readonly membership: { readonly clusterId: string; readonly nodeId: NodeId },
  ) {
    this.dryRun = { ...site, fs: new OverlayFileSystem(site.fs, site.scheduler) };
    const { dryRun, metadata } = this;
    this.copies = new CopyChoice({ dryRun, node: membership.nodeId, metadata, noteEnd: this.note.bind(this) });
  }

  /** The logs of partitions that were created after the end of the metadata's log. It is known after `run`. */
  get unnamedCopies(): CopyFolder[] {
    return this.copies.folders.filter(({ group }) => group >= this.metadata.nextGroup);
  }

  async run(): Promise<Survey> {
    const { metadata, site } = this;
    const { clusterId, nodeId: node } = this.membership;
    await this.readMetadata();
    const shortened = salvageJournal(this.dryRun.fs, site.dataDir);
    const ends = new LogEnds(site.fs, site.dataDir, readNodeMeta(site.fs, site.dataDir));
    const views = new LostViews(this.dryRun, clusterId);
    for (const entry of metadata.topics.values()) {
      const { name: topic, partitions, view } = entry;
      const losses: KeptCopy['lost'][] = [];
      for (const [partition, group] of partitions.entries()) {
        const snapshots = await this.snapshotsOf(topicIdOf(clusterId, partitions[0]), partition);
        let found = await this.copies.bestCopy(entry, partition);
        // An operator deletes a topic whose view cannot be built, but cannot delete one of the system. So that one starts empty.
        // The topic of releases has no view, so the rest of its log is all that it needs.
        if (isReservedName(topic) && view.kind === 'map' && snapshots.length === 0 && (found.log?.firstOffset ?? 1) > 1)
          found = this.copies.newCopy(
            group,
            [found.copy, ...found.spare],
            'its log is trimmed, and there is no snapshot',
          );
        const lacksJournal = shortened.includes(`${site.dataDir}/${groupDirectoryName(group, found.copy.name)}`);
        // With other replicas, a view may be ahead of this node's log although nothing is lost.
        const proofs = keptCopies(metadata.places.get(group)!).length === 1 ? snapshots : [];
        const reached = Math.max(ends.endOf(found.copy)?.offset ?? 0, ...proofs.map(({ offset }) => offset));
        if (!lacksJournal) found = withLostEnd(found, reached);
        losses.push(found.lost);
        const chosen = coverLosses(
          chooseSnapshots(snapshots, { ...found, isChild: birthOf(entry, partition) !== null }),
          { topic: entry, partition, copy: found, lost: lostHistoryOf(entry, partition, (each) => losses[each]) },
        );
        const own = chosen.kept.filter((kept) => kept.view === topic);
        const origin = view.kind === 'map' ? originOfView(own, found.log) : null;
        for (const { offset, logTime } of chosen.kept) this.note(offset, logTime);
        const lostViews = await views.of(entry, partition, { ...found, ...chosen });
        this.findings.push({ topic, partition, ...found, ...chosen, lacksJournal, view: origin, lostViews });
      }
    }
    const nodes = [...metadata.members.nodes.values()].filter(({ id, state }) => id !== node && state !== 'gone');
    const partitions = this.findings.map(
      ({ topic, partition, log, damage, lost, viewLosses, lacksJournal, view, lostViews }) => ({
        topic,
        partition,
        log,
        damage,
        lost,
        viewLosses,
        lacksJournal,
        view,
        lostViews,
      }),
    );
    const others = nodes.map(({ id }) => id);
    const unnamedLogs = this.unnamedCopies.length;
    return { clusterId, node, others, users: metadata.users.all.size, unnamedLogs, partitions };
  }

  async readMetadata(): Promise<void> {
    const copy = { group: META_GROUP, name: this.membership.nodeId, validate: 'all' as const };
    await withLog(this.dryRun, copy, async (log) => {
      for await (const run of log.read()) this.metadata.apply(run);
      this.note(log.lastOffset, log.logTime);
    }).catch((cause: unknown) => {
      if (!isTidelineError(cause, 'storage-damaged')) throw cause;
      const message = `the log that names the topics in ${this.site.dataDir} cannot be read: salvage another disk, or restore a backup`;
      throw new TidelineError('storage-damaged', message, { cause });
    });
  }

  private note(offset: number, logTime: number): void {
    const { latest } = this;
    latest.offset = Math.max(latest.offset, offset);
    latest.logTime = Math.max(latest.logTime, logTime);
  }

  private async snapshotsOf(topicId: string, partition: number): Promise<IntactSnapshot[]> {
    const { fs, dataDir } = this.site;
    const intact: IntactSnapshot[] = [];
    for (const source of snapshotSourcesIn(fs, snapshotsDirectoryOf(dataDir), topicId))
      if (source.partition === partition) intact.push(...(await this.snapshotsOfView(source)).intact);
    return intact;
  }

  /** Checks all checksums. An error that says nothing about a file's bytes goes to `onError`, or else is thrown. */
  async snapshotsOfView(
    source: SnapshotSource,
    onError?: (path: string, error: unknown) => void,
  ): Promise<ViewSnapshots> {
    const { fs, dataDir } = this.site;
    const intact: IntactSnapshot[] = [];
    const damaged: ViewSnapshots['damaged'][number][] = [];
    for (const file of snapshotFilesIn(fs, snapshotFolderOf(snapshotsDirectoryOf(dataDir), source))) {
      if (file.isWrong) continue;
      try {
        const { logTime } = await checkSnapshot(fs, file);
        intact.push({ ...file, view: source.view, logTime });
      } catch (error) {
        if (isTidelineError(error, 'storage-damaged')) damaged.push({ path: file.path, reason: error.message });
        else if (onError === undefined) throw error;
        else onError(file.path, error);
      }
    }
    return { source, intact, damaged };
  }
}

/** An older copy of a log is intact, but has lost the offsets up to the one that the log is known to have reached. */
const withLostEnd = (copy: KeptCopy, reached: number): KeptCopy => {
  const { log, isCut, lost } = copy;
  if (log === null || isCut || reached <= log.lastOffset) return copy;
  return { ...copy, lost: joinedRanges([...lost, { from: asOffset(log.lastOffset + 1), to: asOffset(reached) }]) };
};

/**
 * A snapshot beyond the end of the log has writes that no other host could compute. It is kept only if its view has no other start,
 * because then every host begins with it.
 */
const chooseSnapshots = (
  snapshots: readonly IntactSnapshot[],
  { log, isCut, isChild }: KeptCopy & { readonly isChild: boolean },
): Pick<Finding, 'kept' | 'dropped'> => {
  const isKept = ({ view, offset }: IntactSnapshot): boolean => {
    const offsets = snapshots.filter((each) => each.view === view).map((each) => each.offset);
    if (log === null) return offset === Math.max(...offsets);
    const isWithin = (at: number): boolean => at >= log.firstOffset - 1 && at <= log.lastOffset;
    if (isCut || (log.firstOffset === 1 && !isChild) || offsets.some(isWithin)) return offset <= log.lastOffset;
    return offset === Math.max(...offsets);
  };
  return { kept: snapshots.filter(isKept), dropped: snapshots.filter((entry) => !isKept(entry)) };
};

const originOfView = (kept: readonly IntactSnapshot[], log: SurveyedPartition['log']): SurveyedPartition['view'] => {
  if (kept.some(({ offset }) => offset > (log?.lastOffset ?? 0))) return 'snapshot';
  if (log === null || log.firstOffset === 1) return 'log';
  return kept.some(({ offset }) => offset >= log.firstOffset - 1) ? 'log' : 'missing';
};
