import { keptCopies, viewHostsOf, type ClusterMetadata, type TopicEntry } from '#cluster';
import { topicIdOf } from '#command-log';
import { asOffset, asPartitionId, isReservedName, shownViewOf, type NodeId } from '#kernel';
import type { Bookmarks } from '#replica';
import { snapshotFolderOf, snapshotsDirectoryOf, type HostedViews, type SnapshotSource } from '#snapshots';
import { directoryProblem, type DirectoryProblem, type GroupReport } from '#storage';
import type { ViewSnapshots } from '../founding/survey.js';
import { hasStart, startRecordIn, type ViewHoldings } from '../format/view-start.js';

/** A log of this directory in which no damage was found. */
export interface IntactLog extends Pick<GroupReport, 'baseOffset' | 'lastOffset'> {
  /** Null in a directory that is in use. */
  readonly bookmarks: Bookmarks | null;
  /** The paths of the snapshots at whose offsets the log has later records. */
  readonly overwritten: readonly string[];
}

export interface ViewCheckOptions {
  readonly dataDir: string;
  readonly inUse: boolean;
  readonly clusterId: string;
  readonly node: NodeId;
  /** It is empty if the directory has no intact log of the metadata, as that of a materializer. */
  readonly metadata: ClusterMetadata;
  /** The logs by their groups. */
  readonly logs: ReadonlyMap<number, IntactLog>;
  readonly snapshots: readonly ViewSnapshots[];
  /** Null if it is not known which views the node runs. */
  readonly hosted: HostedViews | null;
  /** The views in the last list of hosted views, even if a salvage or an earlier release has used the directory since. */
  readonly onceHosted: readonly SnapshotSource[];
}

/** Says how to go on without a view's entries. A salvage helps only with the system's topics, which cannot be deleted. */
const lastResortFor = ({ view }: SnapshotSource): string => {
  if (view.includes('@')) return "a higher version with from: 'retained' begins without the lost events";
  return isReservedName(view)
    ? 'remove this folder and run tideline salvage, which starts the partition empty'
    : 'delete the topic and create it again, which loses all its entries';
};

const adviceWithoutHosts = (source: SnapshotSource): string =>
  `put intact copies of its newest snapshots back, or restore a backup. Without either, ${lastResortFor(source)}`;

const adviceWithHosts = (source: SnapshotSource): string =>
  `start the node: it fetches a snapshot from another host. If none has one, ${adviceWithoutHosts(source)}`;

/** Finds the views that a node could not build from its directory. Pure. */
export class ViewCheck {
  private readonly problems: DirectoryProblem[] = [];
  /** The snapshots by their folders. */
  private readonly snapshots: ReadonlyMap<string, ViewSnapshots>;
  /** The folders of the views that the node is known to have had snapshots of. */
  private readonly hosted: ReadonlySet<string>;
  /** The folders whose views have been judged together with their logs. */
  private readonly judged = new Set<string>();

  constructor(private readonly options: ViewCheckOptions) {
    this.snapshots = new Map(options.snapshots.map((each) => [this.folderOf(each.source), each]));
    this.hosted = new Set(options.hosted?.sources.map((source) => this.folderOf(source)));
  }

  run(): DirectoryProblem[] {
    const { metadata, clusterId, snapshots, onceHosted } = this.options;
    const known = [...snapshots.map(({ source }) => source), ...onceHosted];
    for (const topic of metadata.topics.values()) {
      const topicId = topicIdOf(clusterId, topic.partitions[0]);
      const views = new Set(known.filter((source) => source.topicId === topicId).map(({ view }) => view));
      if (topic.view.kind === 'map') views.add(topic.name);
      for (const view of views)
        for (const partition of topic.partitions.keys())
          this.checkWithLog(topic, { topicId, view, partition: asPartitionId(partition) });
    }
    for (const source of known) this.checkWithoutLog(source);
    return this.problems;
  }

  private folderOf(source: SnapshotSource): string {
    return snapshotFolderOf(snapshotsDirectoryOf(this.options.dataDir), source);
  }

  private holdingsOf(topic: TopicEntry, source: SnapshotSource): ViewHoldings | null {
    const log = this.options.logs.get(topic.partitions[source.partition]);
    if (log === undefined) return null;
    const snapshots = this.snapshots.get(this.folderOf(source))?.intact.map(({ offset }) => offset) ?? [];
    return { log, snapshots, record: source.view === topic.name ? null : startRecordIn(log.bookmarks, source.view) };
  }

  private checkWithLog(topic: TopicEntry, source: SnapshotSource): void {
    const { metadata, node, hosted, onceHosted, inUse } = this.options;
    const group = topic.partitions[source.partition];
    const place = metadata.places.get(group);
    const holdings = this.holdingsOf(topic, source);
    if (place === undefined || holdings === null) return;
    const folder = this.folderOf(source);
    this.judged.add(folder);
    const { intact = [], damaged = [] } = this.snapshots.get(folder) ?? {};
    const { hosts } = viewHostsOf(place, metadata.members.nodes);
    if (!hosts.includes(node)) return this.reportFiles(source, 'warning');

    const { baseOffset, lastOffset, overwritten } = this.options.logs.get(group)!;
    // With other replicas a view may be ahead of this node's log, and so may that of a node that is writing now.
    const isOnlyLog = keptCopies(place).length === 1 && !inUse;
    const isRun = source.view === topic.name || this.hosted.has(folder);
    for (const { path: file, offset } of intact.filter((each) => isOnlyLog && each.offset > lastOffset)) {
      const what = `the log of ${topic.name}/${source.partition} has lost writes: it ends at offset ${lastOffset}, before this snapshot`;
      const advice =
        "put the log's newest files back. Without those, tideline salvage takes the view from the snapshot";
      const lost = { group, fromOffset: asOffset(lastOffset + 1), toOffset: offset };
      this.problems.push(directoryProblem({ severity: 'damage', file, ...lost, what, advice }));
    }
    for (const { path: file } of intact.filter(({ path }) => overwritten.includes(path))) {
      const what = `the log of ${topic.name}/${source.partition} has lost writes: it has later records in the place of this snapshot's`;
      const advice = "put the log's newest files back, or delete this snapshot to go on without the lost writes";
      this.problems.push(directoryProblem({ severity: 'damage', file, group, what, advice }));
    }

    const ofPartition = (partition: number): ViewHoldings | null =>
      this.holdingsOf(topic, { ...source, partition: asPartitionId(partition) });
    if (hasStart(topic, source.partition, ofPartition)) return this.reportFiles(source, 'warning');
    const isCertain = isRun || damaged.length > 0;
    // An outdated list or a start record shows that the version has run here, but not that it still does.
    const wasListed = onceHosted.some((each) => this.folderOf(each) === folder);
    const mayBeRun = hosted === null && (wasListed || intact.length > 0 || holdings.record?.stage === 'final');
    if (!isCertain && !mayBeRun) return;
    // A log is trimmed as far as most hosts' snapshots reach, so one of several hosts may be behind without any damage.
    const isLoss = hosts.length === 1 || damaged.length > 0 || (intact.length === 0 && this.hosted.has(folder));
    const newest = Math.max(0, ...intact.map(({ offset }) => offset));
    const best = newest === 0 ? 'there is no intact snapshot' : `its newest intact snapshot is at offset ${newest}`;
    const history = baseOffset > 0 ? `its log begins at offset ${baseOffset + 1}` : "its parent's log is trimmed";
    const advice = hosts.length === 1 ? adviceWithoutHosts(source) : adviceWithHosts(source);
    this.reportFiles(source, 'damage');
    this.problems.push(
      directoryProblem({
        severity: isCertain && isLoss ? 'damage' : 'warning',
        file: folder,
        group,
        what: `${nameOf(source)} of topic ${topic.name} cannot be built from this directory: ${history}, and ${best}`,
        advice: isCertain ? advice : `nothing, if that view is no longer in --views. Otherwise, ${advice}`,
      }),
    );
  }

  /** The log is damaged, in another program's directory or in another Kafka, so any intact snapshot may do. */
  private checkWithoutLog(source: SnapshotSource): void {
    const folder = this.folderOf(source);
    if (this.judged.has(folder)) return;
    this.judged.add(folder);
    const { intact = [], damaged = [] } = this.snapshots.get(folder) ?? {};
    const isLost = intact.length === 0 && (damaged.length > 0 || this.hosted.has(folder));
    this.reportFiles(source, isLost ? 'damage' : 'warning');
    if (!isLost) return;
    const what = `${nameOf(source)} has no intact snapshot left, so it cannot be built from this directory if its log is trimmed`;
    this.problems.push(directoryProblem({ severity: 'damage', file: folder, what, advice: adviceWithHosts(source) }));
  }

  private reportFiles(source: SnapshotSource, severity: DirectoryProblem['severity']): void {
    const advice =
      severity === 'damage'
        ? 'check the disk, and see the advice for its view'
        : 'check the disk; the node starts from another snapshot or from the log';
    for (const { path: file, reason: what } of this.snapshots.get(this.folderOf(source))?.damaged ?? [])
      this.problems.push(directoryProblem({ severity, file, what, advice }));
  }
}

const nameOf = ({ view, partition }: SnapshotSource): string => `view ${shownViewOf(view)}, partition ${partition}`;
