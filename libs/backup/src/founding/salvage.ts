import type { SnapshotCatalog, SnapshotEntry } from '#catalog';
import { ClusterMetadata, type TopicEntry } from '#cluster';
import { topicIdOf } from '#command-log';
import {
  META_GROUP,
  TidelineError,
  asOffset,
  isReservedName,
  asPartitionId,
  birthOf,
  copyName,
  isTidelineError,
  type GroupId,
  type NodeId,
  type Offset,
} from '#kernel';
import {
  META_FILE,
  OverlayFileSystem,
  STATE_FILE,
  createPath,
  groupDirectoryName,
  parseGroupDirectoryName,
  readNodeMeta,
  type CopyFolder,
  removeTree,
  salvageJournal,
  unlessInUse,
} from '#storage';
import { foundCluster, markUnfinished, unfinishedCommand, withLog, type Site } from './found-cluster.js';
import { hostNameOf, snapshotFileOf, topicFolderOf } from './snapshot-folders.js';
import { lastKeptOffset } from './split-logs.js';

export interface SalvageOptions extends Site {
  /** Opens the catalog that lists the directory's snapshots. It is called only if there are any. */
  readonly openCatalog: () => Promise<{ readonly snapshots: SnapshotCatalog; close(): Promise<void> }>;
  /** Receives the survey before anything is changed. If it rejects, the salvage stops. */
  readonly confirm: (survey: Survey) => Promise<void>;
}

export interface SurveyedPartition {
  readonly topic: string;
  readonly partition: number;
  /** The offsets that the log has, and the log time of its last batch; null if the disk has no usable log. */
  readonly log: { readonly firstOffset: number; readonly lastOffset: Offset; readonly logTime: number } | null;
  /** Why a log that is on the disk cannot be used; null if there is no such log. */
  readonly damage: string | null;
  /** Whether the log may lack its newest records, because the journal that had them is missing or damaged. */
  readonly lacksJournal: boolean;
  /** The origin of the map view: its log, a snapshot that is ahead of the log, or nothing. Null if the topic has no view. */
  readonly view: 'log' | 'snapshot' | 'missing' | null;
}

export interface Survey {
  readonly clusterId: string;
  readonly node: NodeId;
  /** The other nodes, which the new cluster refuses. */
  readonly others: readonly NodeId[];
  readonly users: number;
  readonly partitions: readonly SurveyedPartition[];
}

interface Finding extends SurveyedPartition {
  readonly copy: CopyFolder;
  /** Whether the copy goes on after the last offset of `log`, with batches that do not fit the topic's splits. */
  readonly isCut: boolean;
  /** The folders of the partition's other copies, which are set aside. */
  readonly spare: readonly CopyFolder[];
  readonly kept: readonly SnapshotEntry[];
  readonly dropped: readonly SnapshotEntry[];
}

type FoundCopy = Pick<Finding, 'copy' | 'spare' | 'log' | 'isCut' | 'damage'>;

/**
 * Makes the data directory of one node a new cluster. Resolves with the cluster's id.
 * @throws (rejects) TidelineError `directory-locked` · `unsupported-version` · `storage-damaged` (of the metadata) · `bad-option`
 */
export const salvageDirectory = async (options: SalvageOptions): Promise<string> => {
  const { fs, dataDir } = options;
  const refuse = (why: string): TidelineError => new TidelineError('bad-option', `${dataDir} ${why}`);
  if (!fs.existsSync(`${dataDir}/${META_FILE}`)) throw refuse('is no data directory');
  const lock = fs.lockSync(dataDir);
  let catalog: Awaited<ReturnType<SalvageOptions['openCatalog']>> | null = null;
  try {
    if (unfinishedCommand(options) === 'restore') throw refuse('is unfinished: run tideline restore again');
    const { membership } = readNodeMeta(fs, dataDir);
    if (membership === null || !fs.existsSync(`${dataDir}/${groupDirectoryName(META_GROUP, membership.nodeId)}`))
      throw refuse('has no logs: salvage the directory of a node that has');
    if (fs.existsSync(`${dataDir}/snapshots`)) catalog = await options.openCatalog();
    const salvage = new Salvage(options, membership, catalog?.snapshots ?? null);
    await options.confirm(await salvage.survey());
    return await salvage.found();
  } finally {
    await catalog?.close();
    lock.release();
  }
};

class Salvage {
  private readonly metadata = new ClusterMetadata();
  private readonly findings: Finding[] = [];
  private readonly latest = { logTime: 0, offset: 0 };
  /** Opening a log repairs it, so the survey opens it through an overlay that writes nothing. */
  private readonly dryRun: Site;

  constructor(
    private readonly site: Site,
    private readonly membership: { readonly clusterId: string; readonly nodeId: NodeId },
    private readonly catalog: SnapshotCatalog | null,
  ) {
    this.dryRun = { ...site, fs: new OverlayFileSystem(site.fs, site.scheduler) };
  }

  async survey(): Promise<Survey> {
    const { metadata, site } = this;
    const { clusterId, nodeId: node } = this.membership;
    await this.readMetadata();
    const shortened = salvageJournal(this.dryRun.fs, site.dataDir);
    const folders = site.fs.readdirSync(site.dataDir).flatMap((name) => parseGroupDirectoryName(name, node) ?? []);
    for (const entry of metadata.topics.values()) {
      const { name: topic, partitions, view } = entry;
      for (const [partition, group] of partitions.entries()) {
        const snapshots = await this.snapshotsOf(topicIdOf(clusterId, partitions[0]), partition);
        let found = await this.bestCopy(entry, partition, folders);
        // An operator deletes a topic whose view cannot be built, but cannot delete one of the system. So that one starts empty.
        if (isReservedName(topic) && snapshots.length === 0 && (found.log?.firstOffset ?? 1) > 1)
          found = this.newCopy(group, [found.copy, ...found.spare], 'its log is trimmed, and there is no snapshot');
        const chosen = chooseSnapshots(snapshots, { ...found, isChild: birthOf(entry, partition) !== null });
        const own = chosen.kept.filter((kept) => kept.view === topic);
        const origin = view.kind === 'map' ? originOfView(own, found.log) : null;
        for (const { offset, logTime } of chosen.kept) this.note(offset, logTime);
        const lacksJournal = shortened.includes(`${site.dataDir}/${groupDirectoryName(group, found.copy.name)}`);
        this.findings.push({ topic, partition, ...found, ...chosen, lacksJournal, view: origin });
      }
    }
    const nodes = [...metadata.members.nodes.values()].filter(({ id, state }) => id !== node && state !== 'gone');
    const partitions = this.findings.map(({ topic, partition, log, damage, lacksJournal, view }) => ({
      topic,
      partition,
      log,
      damage,
      lacksJournal,
      view,
    }));
    return { clusterId, node, others: nodes.map(({ id }) => id), users: metadata.users.all.size, partitions };
  }

  private async readMetadata(): Promise<void> {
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

  /** A node has two folders of a partition while it replaces a lost copy. */
  private async bestCopy(topic: TopicEntry, partition: number, folders: readonly CopyFolder[]): Promise<FoundCopy> {
    const { fs, dataDir } = this.site;
    const group = topic.partitions[partition];
    const copies = folders.filter((folder) => folder.group === group);
    let best: Pick<Finding, 'copy' | 'log' | 'isCut'> | null = null;
    let damage: string | null = null;
    for (const copy of copies) {
      if (!fs.existsSync(`${dataDir}/${groupDirectoryName(group, copy.name)}/${STATE_FILE}`)) continue;
      try {
        const { isCut, ...log } = await withLog(this.dryRun, { ...copy, validate: 'all' }, async (opened) => {
          this.note(opened.lastOffset, opened.logTime);
          const lastOffset = asOffset(lastKeptOffset(opened, topic, partition));
          return {
            firstOffset: opened.baseOffset + 1,
            lastOffset,
            logTime: opened.logTime,
            isCut: lastOffset < opened.lastOffset,
          };
        });
        if (log.logTime > 0 && log.lastOffset > (best?.log?.lastOffset ?? 0)) best = { copy, log, isCut };
      } catch (error) {
        if (!isTidelineError(error, 'storage-damaged')) throw error;
        [damage] = error.message.split('. ', 1);
      }
    }
    if (best === null) return this.newCopy(group, copies, damage);
    const { copy } = best;
    return { ...best, spare: copies.filter((each) => each !== copy), damage: null };
  }

  private newCopy(group: GroupId, spare: readonly CopyFolder[], damage: string | null): FoundCopy {
    return { copy: this.nextCopy(group), log: null, isCut: false, spare, damage };
  }

  private nextCopy(group: GroupId): CopyFolder {
    return { group, name: copyName(this.membership.nodeId, this.metadata.places.get(group)!.added + 1) };
  }

  /** The snapshots on this disk. They may have been copied here from a materializer, so the catalog may list them under any host. */
  private async snapshotsOf(topicId: string, partition: number): Promise<SnapshotEntry[]> {
    const { fs, dataDir } = this.site;
    const root = topicFolderOf(dataDir, topicId);
    const host = hostNameOf(this.membership.nodeId);
    const found = new Map<string, SnapshotEntry>();
    for (const name of fs.existsSync(root) ? fs.readdirSync(root) : []) {
      if (!name.endsWith(`-${partition}`)) continue;
      const view = name.slice(0, name.lastIndexOf('-'));
      for (const entry of await this.catalog!.list({ view, partition: asPartitionId(partition) })) {
        const path = `${root}/${name}/${snapshotFileOf(entry.offset)}`;
        if (!entry.verified || !entry.path.includes(topicId) || !fs.existsSync(path)) continue;
        if (entry.host === host || !found.has(path)) found.set(path, { ...entry, host, path });
      }
    }
    return [...found.values()];
  }

  async found(): Promise<string> {
    const { site, metadata, latest, catalog } = this;
    markUnfinished(site, 'salvage');
    salvageJournal(site.fs, site.dataDir);
    const copies = new Map<GroupId, NodeId>();
    for (const { copy, spare, log, isCut, kept, dropped } of this.findings) {
      for (const unused of spare) this.setAside(unused);
      for (const entry of dropped) {
        await catalog!.remove(entry);
        site.fs.unlinkSync(entry.path);
      }
      for (const entry of kept) await catalog!.add(entry);
      if (log === null && kept.length > 0) await withLog(site, copy, (empty) => empty.markTrimmed());
      copies.set(copy.group, isCut ? await this.cut(copy, log!.lastOffset) : copy.name);
    }
    this.removeUnbornSnapshots();
    const { clusterId, nodeId: node } = this.membership;
    return foundCluster(site, { clusterId, node, metadata, copies, latest });
  }

  /** A log cannot be cut below its checkpoints, so its beginning is copied. Resolves with the name of the new copy. */
  private async cut(copy: CopyFolder, lastOffset: Offset): Promise<NodeId> {
    const { site } = this;
    const next = this.nextCopy(copy.group);
    await withLog(site, copy, (old) => withLog(site, next, (empty) => empty.copyFrom(old, lastOffset)));
    this.setAside(copy);
    return next.name;
  }

  /** The children of a split that is cancelled may have snapshots already. */
  private removeUnbornSnapshots(): void {
    const { fs, dataDir } = this.site;
    for (const { partitions } of this.metadata.topics.values()) {
      const root = topicFolderOf(dataDir, topicIdOf(this.membership.clusterId, partitions[0]));
      for (const name of fs.existsSync(root) ? fs.readdirSync(root) : [])
        if (Number(name.slice(name.lastIndexOf('-') + 1)) >= partitions.length) removeTree(fs, `${root}/${name}`);
    }
  }

  /** Moves the files of a copy to a folder that no node reads or deletes. */
  private setAside({ group, name }: CopyFolder): void {
    const { fs, dataDir, clock } = this.site;
    const folder = groupDirectoryName(group, name);
    const [from, to] = [`${dataDir}/${folder}`, `${dataDir}/unused/${clock.wallMs()}-${folder}`];
    createPath(fs, to);
    for (const file of fs.readdirSync(from)) fs.renameSync(`${from}/${file}`, `${to}/${file}`);
    for (const changed of [to, from]) fs.syncDirectorySync(changed);
    unlessInUse(() => fs.rmdirSync(from));
  }
}

/**
 * A snapshot beyond the end of the log has writes that no other host could compute. It is kept only if its view has no other start,
 * because then every host begins with it.
 */
const chooseSnapshots = (
  snapshots: readonly SnapshotEntry[],
  { log, isCut, isChild }: FoundCopy & { readonly isChild: boolean },
): Pick<Finding, 'kept' | 'dropped'> => {
  const isKept = ({ view, offset }: SnapshotEntry): boolean => {
    const offsets = snapshots.filter((each) => each.view === view).map((each) => each.offset);
    if (log === null) return offset === Math.max(...offsets);
    const isWithin = (at: number): boolean => at >= log.firstOffset - 1 && at <= log.lastOffset;
    if (isCut || (log.firstOffset === 1 && !isChild) || offsets.some(isWithin)) return offset <= log.lastOffset;
    return offset === Math.max(...offsets);
  };
  return { kept: snapshots.filter(isKept), dropped: snapshots.filter((entry) => !isKept(entry)) };
};

const originOfView = (kept: readonly SnapshotEntry[], log: SurveyedPartition['log']): SurveyedPartition['view'] => {
  if (kept.some(({ offset }) => offset > (log?.lastOffset ?? 0))) return 'snapshot';
  if (log === null || log.firstOffset === 1) return 'log';
  return kept.some(({ offset }) => offset >= log.firstOffset - 1) ? 'log' : 'missing';
};
