import { dirname } from 'node:path';
import { topicIdOf } from '#command-log';
import { META_GROUP, TidelineError, type GroupId, type NodeId, type Offset } from '#kernel';
import { addPredecessor, snapshotFolderOf, snapshotSourcesIn, snapshotsDirectoryOf } from '#snapshots';
import {
  META_FILE,
  createPath,
  groupDirectoryName,
  readNodeMeta,
  type CopyFolder,
  removeTree,
  salvageJournal,
  unlessInUse,
} from '#storage';
import { foundCluster, markUnfinished, unfinishedCommand, withLog, type Site } from './found-cluster.js';
import { MendedLog } from './mended-log.js';
import { DirectorySurvey, type Finding, type Survey } from './survey.js';

const CACHE_FOLDER = 'cache';

export interface SalvageOptions extends Site {
  /** True lets the new cluster take over the old one's archive in a database that clusters share. */
  readonly takesOverArchive?: boolean;
  /** Receives the survey before anything is changed. If it rejects, the salvage stops. */
  readonly confirm: (survey: Survey) => Promise<void>;
}

/**
 * Makes the data directory of one node a new cluster. Resolves with the cluster's id.
 * @throws (rejects) TidelineError `directory-locked` · `unsupported-version` · `storage-damaged` (of the metadata) · `bad-option`
 */
export const salvageDirectory = async (options: SalvageOptions): Promise<string> => {
  const { fs, dataDir } = options;
  const refuse = (why: string): TidelineError => new TidelineError('bad-option', `${dataDir} ${why}`);
  if (!fs.existsSync(`${dataDir}/${META_FILE}`)) throw refuse('is no data directory');
  const lock = fs.lockSync(dataDir);
  try {
    if (unfinishedCommand(options) === 'restore') throw refuse('is unfinished: run tideline restore again');
    const { membership } = readNodeMeta(fs, dataDir);
    if (membership === null || !fs.existsSync(`${dataDir}/${groupDirectoryName(META_GROUP, membership.nodeId)}`))
      throw refuse('has no logs: salvage the directory of a node that has');
    const survey = new DirectorySurvey(options, membership);
    await options.confirm(await survey.run());
    if (options.takesOverArchive) addPredecessor(fs, snapshotsDirectoryOf(dataDir), membership.clusterId);
    return await new Salvage(options, survey).found();
  } finally {
    lock.release();
  }
};

class Salvage {
  constructor(
    private readonly site: Site,
    private readonly survey: DirectorySurvey,
  ) {}

  async found(): Promise<string> {
    const { site } = this;
    const { metadata, latest, findings, membership } = this.survey;
    markUnfinished(site, 'salvage');
    salvageJournal(site.fs, site.dataDir);
    const copies = new Map<GroupId, NodeId>();
    // Derived views and indexes in the cache may have the effects of lost records.
    if (findings.some(({ lost }) => lost.length > 0)) removeTree(site.fs, `${site.dataDir}/${CACHE_FOLDER}`);
    // Children come before their parents, so that a run after an interruption still finds the losses that a child has inherited.
    for (const finding of findings.toReversed()) {
      const { copy, spare, log, isCut, damage, trimmedUpTo, kept, dropped } = finding;
      for (const unused of spare) this.setAside(unused);
      for (const { path } of dropped) site.fs.unlinkSync(path);
      for (const folder of new Set(dropped.map(({ path }) => dirname(path)))) site.fs.syncDirectorySync(folder);
      if (log === null && kept.length > 0) await withLog(site, copy, (empty) => empty.markTrimmed());
      const isRewritten = log !== null && (isCut || damage !== null || trimmedUpTo > 0);
      copies.set(copy.group, isRewritten ? await this.rewrite(finding, log.lastOffset) : copy.name);
    }
    this.removeUnbornSnapshots();
    this.setAsideUnnamed();
    const { clusterId, nodeId: node } = membership;
    return foundCluster(site, { clusterId, node, metadata, copies, latest });
  }

  /** Copies what is kept of a log, so that its old files stay as they are. Resolves with the name of the new copy. */
  private async rewrite({ topic, partition, copy, trimmedUpTo }: Finding, lastOffset: Offset): Promise<NodeId> {
    const { site } = this;
    const { copies, metadata } = this.survey;
    const next = copies.nextCopy(copy.group, copy);
    const mended = new MendedLog(site, copy, { group: copy.group, topic: metadata.topics.get(topic)!, partition });
    await withLog(site, next, (empty) => mended.writeTo(empty, { lastOffset, trimmedUpTo }));
    this.setAside(copy);
    return next.name;
  }

  /** The children of a split that is cancelled may have snapshots already. */
  private removeUnbornSnapshots(): void {
    const { fs, dataDir } = this.site;
    const { metadata, membership } = this.survey;
    const directory = snapshotsDirectoryOf(dataDir);
    for (const { partitions } of metadata.topics.values()) {
      for (const source of snapshotSourcesIn(fs, directory, topicIdOf(membership.clusterId, partitions[0])))
        if (source.partition >= partitions.length) removeTree(fs, snapshotFolderOf(directory, source));
    }
  }

  /** Moves the files of a copy to a folder that no node reads or deletes. */
  private setAside({ group, name }: CopyFolder): void {
    const folder = groupDirectoryName(group, name);
    this.moveToUnused(`${this.site.dataDir}/${folder}`, folder);
  }

  /** An older log of the metadata lacks the newest topics. Their files must go, because the next topics get the same groups and ids. */
  private setAsideUnnamed(): void {
    const { fs, dataDir } = this.site;
    const directory = snapshotsDirectoryOf(dataDir);
    for (const copy of this.survey.unnamedCopies) {
      const topicId = topicIdOf(this.survey.membership.clusterId, copy.group);
      for (const source of snapshotSourcesIn(fs, directory, topicId))
        this.moveToUnused(snapshotFolderOf(directory, source), `${topicId}-${source.view}-${source.partition}`);
      this.setAside(copy);
    }
  }

  private moveToUnused(from: string, name: string): void {
    const { fs, dataDir, clock } = this.site;
    const to = `${dataDir}/unused/${clock.wallMs()}-${name}`;
    createPath(fs, to);
    for (const file of fs.readdirSync(from)) fs.renameSync(`${from}/${file}`, `${to}/${file}`);
    for (const changed of [to, from]) fs.syncDirectorySync(changed);
    unlessInUse(() => fs.rmdirSync(from));
  }
}
