import { join } from 'node:path';
import type { CatalogInspection } from '#catalog';
import { ClusterMetadata, keptCopies } from '#cluster';
import { topicIdOf } from '#command-log';
import type { OfflineLog } from '#replica';
import { isWrittenAfter } from '#wire';
import { META_GROUP, asNodeId, asOffset, isTidelineError, nodeOfCopy, type GroupId, type NodeId } from '#kernel';
import {
  archiveNameOf,
  readHostedViews,
  readLastHostedViews,
  readNote,
  snapshotSourcesIn,
  snapshotsDirectoryOf,
  type HostedViews,
} from '#snapshots';
import {
  LogEnds,
  STATE_FILE,
  adviceOnLost,
  directoryProblem,
  groupDirectoryName,
  isMissing,
  lockUnlessInUse,
  parseGroupDirectoryName,
  readNodeMeta,
  replayJournal,
  runIdsOf,
  unreadable,
  verifyLogs,
  type CopyFolder,
  type DirectoryProblem,
  type DirectoryReport,
  type NodeMeta,
} from '#storage';
import { withLog, type Site } from '../founding/found-cluster.js';
import { DirectorySurvey, type ViewSnapshots } from '../founding/survey.js';
import { ViewCheck, type IntactLog } from './view-check.js';

const CATALOG_FILE = 'catalog.sqlite';
/** The passes over a directory in use. A problem counts only if each finds it, because the node trims and deletes meanwhile. */
const PASSES_IN_USE = 2;

export interface VerifyOptions extends Site {
  /** Reads the SQLite file at this path. Without it, the archive is not checked. */
  readonly inspectCatalogFile?: (path: string) => CatalogInspection;
}

/**
 * Reads everything in a data directory, and reports what is damaged or missing, and each view that the node could not build. It changes
 * nothing, but holds the lock while it runs. @throws (rejects) TidelineError `bad-option` if there is no such directory
 */
export const verifyNodeDirectory = async (options: VerifyOptions): Promise<DirectoryReport> => {
  const { fs, dataDir } = options;
  const lock = lockUnlessInUse(fs, dataDir);
  try {
    let report = await verifyOnce(options, lock === null);
    for (let pass = 1; lock === null && !report.ok && pass < PASSES_IN_USE; pass++) {
      const files = new Set(report.problems.map(({ file }) => file));
      const again = await verifyOnce(options, true);
      const recurs = ({ file }: DirectoryProblem): boolean => files.has(file);
      report = withProblems(again, again.problems.filter(recurs));
    }
    return report;
  } finally {
    lock?.release();
  }
};

const withProblems = (report: DirectoryReport, problems: readonly DirectoryProblem[]): DirectoryReport => ({
  ...report,
  problems,
  ok: problems.every(({ severity }) => severity !== 'damage'),
});

const verifyOnce = async (options: VerifyOptions, inUse: boolean): Promise<DirectoryReport> => {
  const report = verifyLogs(options.fs, options.dataDir, inUse);
  if (report.nodeId === null) return report;
  return withProblems(report, await new DirectoryCheck(options, report).run());
};

/** Compares what a directory has with what its metadata says that it should have. */
class DirectoryCheck {
  private problems: DirectoryProblem[];

  constructor(
    private readonly options: VerifyOptions,
    /** The result of reading the logs that are there. */
    private readonly report: DirectoryReport,
  ) {
    this.problems = [...report.problems];
  }

  async run(): Promise<DirectoryProblem[]> {
    const { fs, dataDir } = this.options;
    await this.reading(dataDir, async () => {
      const meta = readNodeMeta(fs, dataDir);
      const membership = meta.membership!;
      const survey = new DirectorySurvey(this.options, membership);
      const hosted = readHostedViews(fs, dataDir, runIdsOf(fs, dataDir).at(-1));
      const onceHosted = (hosted ?? readLastHostedViews(fs, dataDir))?.sources ?? [];
      const snapshots = await this.readSnapshots(survey);
      const { metadata, logs } = await this.checkLogs(survey, meta, snapshots);
      const { clusterId, nodeId: node } = membership;
      const { inUse } = this.report;
      const views = new ViewCheck({ dataDir, inUse, clusterId, node, metadata, logs, snapshots, hosted, onceHosted });
      this.problems.push(...views.run());
      await this.reading(join(dataDir, CATALOG_FILE), async () => this.checkCatalog(snapshots, hosted));
    });
    return this.problems;
  }

  /** Reports an error of the disk, or a file of a later release, and returns null then. */
  private async reading<T>(file: string, read: () => Promise<T>): Promise<T | null> {
    try {
      return await read();
    } catch (error) {
      const isDeletedMeanwhile = this.report.inUse && isMissing(error);
      if (!isDeletedMeanwhile) this.problems.push(unreadable(file, error));
      return null;
    }
  }

  private async checkLogs(
    survey: DirectorySurvey,
    meta: NodeMeta,
    snapshots: readonly ViewSnapshots[],
  ): Promise<{ readonly metadata: ClusterMetadata; readonly logs: Map<GroupId, IntactLog> }> {
    const { fs, dataDir } = this.options;
    const { nodeId, clusterId } = survey.membership;
    const ends = new LogEnds(fs, dataDir, meta);
    const logs = new Map<GroupId, IntactLog>();
    const own = { group: META_GROUP, name: nodeId };
    const wasThere = meta.createdUpTo > 0 || ends.endOf(own) !== null;
    const hasMetadata =
      this.isIntact(own, 'the metadata', wasThere) && (await this.opening(own, () => survey.readMetadata())) !== null;
    if (!hasMetadata) return { metadata: new ClusterMetadata(), logs };
    const { metadata } = survey;
    if (!this.report.inUse) replayJournal(survey.dryRun.fs, dataDir);
    for (const { group, topic, name: partition, place } of [...metadata.partitions, ...metadata.comingPartitions]) {
      const names = keptCopies(place).filter((name) => nodeOfCopy(name) === nodeId);
      if (names.length === 0) continue;
      // The node opens its newest copy. An earlier one is lost, and is being replaced.
      const copy = { group, name: asNodeId(Math.max(...names)) };
      const wasCreated = metadata.copyNamedAt(group, copy.name)! <= meta.createdUpTo || ends.endOf(copy) !== null;
      if (!this.isIntact(copy, partition, wasCreated)) continue;
      const { baseOffset } = this.report.groups.find(({ directory }) => directory === this.folderOf(copy))!;
      const topicId = topicIdOf(clusterId, topic.partitions[0]);
      const own = snapshots.filter(
        ({ source }) => source.topicId === topicId && topic.partitions[source.partition] === group,
      );
      // The journal of a running node is not read, so its logs cannot be opened, and they may go on beyond their segments.
      const log = this.report.inUse
        ? { baseOffset, lastOffset: asOffset(Number.MAX_SAFE_INTEGER), bookmarks: null, overwritten: [] }
        : await this.opening(copy, () => withLog(survey.dryRun, copy, (opened) => intactLogOf(opened, own)));
      if (log !== null) logs.set(group, log);
    }
    this.excuseGivenUp(metadata, nodeId);
    return { metadata, logs };
  }

  private folderOf({ group, name }: CopyFolder): string {
    return `${this.options.dataDir}/${groupDirectoryName(group, name)}`;
  }

  /** Whether the copy has a log without damage. Reports it if it has none although it was there once. */
  private isIntact(copy: CopyFolder, partition: string, wasThere: boolean): boolean {
    const folder = this.folderOf(copy);
    if (this.problems.some((problem) => problem.severity === 'damage' && isWithin(problem, folder))) return false;
    if (this.options.fs.existsSync(`${folder}/${STATE_FILE}`))
      return this.report.groups.some(({ directory }) => directory === folder);
    const { group } = copy;
    const what = `the log of ${partition} is missing`;
    if (wasThere)
      this.problems.push(
        directoryProblem({ severity: 'damage', file: folder, group, what, advice: adviceOnLost(group) }),
      );
    return false;
  }

  /** Opening a log needs more than intact files: a trimmed one needs a checkpoint, for example. Returns null if it fails. */
  private opening<T>(copy: CopyFolder, open: () => Promise<T>): Promise<T | null> {
    const { group } = copy;
    const file = this.folderOf(copy);
    return this.reading(file, () =>
      open().catch((error: unknown) => {
        if (!isTidelineError(error, 'storage-damaged')) throw error;
        const what = error.message;
        this.problems.push(directoryProblem({ severity: 'damage', file, group, what, advice: adviceOnLost(group) }));
        return null;
      }),
    );
  }

  /** The deletion of a moved or deleted partition's folder may have been interrupted, which leaves a part of its files. */
  private excuseGivenUp(metadata: ClusterMetadata, nodeId: NodeId): void {
    const { fs, dataDir } = this.options;
    for (const name of fs.readdirSync(dataDir)) {
      const copy = parseGroupDirectoryName(name, nodeId);
      if (copy === null || metadata.keeps(copy)) continue;
      const advice = 'nothing; the node has given up this replica, and deletes its folder';
      this.problems = this.problems.map((problem) =>
        isWithin(problem, this.folderOf(copy)) ? { ...problem, severity: 'warning', advice } : problem,
      );
    }
  }

  private async readSnapshots(survey: DirectorySurvey): Promise<ViewSnapshots[]> {
    const directory = snapshotsDirectoryOf(this.options.dataDir);
    const all: ViewSnapshots[] = [];
    for (const source of snapshotSourcesIn(this.options.fs, directory)) {
      const onError = (path: string, error: unknown): void => {
        if (!(this.report.inUse && isMissing(error))) this.problems.push(unreadable(path, error));
      };
      all.push(await survey.snapshotsOfView(source, onError));
    }
    return all;
  }

  private checkCatalog(snapshots: readonly ViewSnapshots[], hosted: HostedViews | null): void {
    const { fs, dataDir, inspectCatalogFile } = this.options;
    if (inspectCatalogFile === undefined || hosted?.hasOwnCatalog === false) return;
    const file = join(dataDir, CATALOG_FILE);
    const exists = fs.existsSync(file);
    const found = exists ? inspectCatalogFile(file) : { filled: [] };
    const way =
      'put its newest intact copy back. Only the archive is affected, and the node copies what other hosts have of it';
    if (!('filled' in found)) {
      const what =
        'damage' in found
          ? `the archive of expired entries is lost, because its database cannot be used: ${found.damage}`
          : `${found.damagedEntry}, so the node leaves it out`;
      const advice = `${way} once you have removed the file with its -wal and -shm`;
      this.problems.push(directoryProblem({ severity: 'damage', file, what, advice }));
      return;
    }
    // A note says how far the database had the archive when the snapshot was taken.
    const lacking = snapshots.filter(({ source, intact }) => {
      const archivedUntil = (intact.length > 0 && readNote(fs, intact[0].path)?.archivedUntil) || 0;
      const filled = found.filled.find(
        ({ view, partition }) => view === archiveNameOf(source) && partition === source.partition,
      );
      return (filled?.archivedUntil ?? 0) < archivedUntil;
    });
    if (lacking.length === 0) return;
    const views = [...new Set(lacking.map(({ source }) => source.view))].join(', ');
    const what = `the file is ${exists ? 'older than the snapshots' : 'missing'}, so archived entries of ${views} are lost`;
    const advice = hosted === null ? `nothing, if --catalog-url names another database. Otherwise, ${way}` : way;
    this.problems.push(directoryProblem({ severity: hosted === null ? 'warning' : 'damage', file, what, advice }));
  }
}

const intactLogOf = async (log: OfflineLog, snapshots: readonly ViewSnapshots[]): Promise<IntactLog> => {
  const { baseOffset, lastOffset, bookmarks } = log;
  const overwritten: string[] = [];
  for (const snapshot of snapshots.flatMap(({ intact }) => intact)) {
    const isInLog = snapshot.offset > baseOffset && snapshot.offset <= lastOffset;
    if (isInLog && isWrittenAfter(await log.runAt(snapshot.offset, 1), snapshot)) overwritten.push(snapshot.path);
  }
  return { baseOffset, lastOffset, bookmarks, overwritten };
};

const isWithin = ({ file }: DirectoryProblem, folder: string): boolean => `${file}/`.startsWith(`${folder}/`);
