import type { ArchiveEntry, ArchivePage, ArchiveQuery } from '#catalog';
import type { ClusterDescription } from '#command-log';
import { THIS_PROGRAM, SeededRng, TidelineError, asNodeId, asOffset, type NodeId } from '#kernel';
import { archiveNameOf } from '#snapshots';
import type { ViewDeclaration } from '#views';
import { encodeBatch, type RecordInput } from '#wire';
import { BehaviorSubject, combineLatest, map } from 'rxjs';
import { InMemoryArchive } from '../../../../libs/catalog/src/testing/index.js';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { MemoryNetwork } from '../../../../libs/net/src/testing/index.js';
import { MemoryFileSystem } from '../../../../libs/storage/src/testing/index.js';
import { PeerHosts } from '../other-hosts/peer-hosts.js';
import { serveViewQuery } from '../serve-view-query.js';
import { SnapshotStore } from '../snapshots/snapshot-store.js';
import { ViewHost } from '../view-host.js';

export const VIEW = 'sessions';
const TARGET = { topic: VIEW, partition: 0 };
const HOUR = 3_600_000;
/** Names of the hosts. */
export const NAMES = ['one', 'two', 'three'] as const;
export type Name = (typeof NAMES)[number];
export const addressOf = (name: string): string => `${name}:7420`;

/** An archive that can reject writes or reads, and records the queries made for other hosts. */
export class FailingArchive extends InMemoryArchive {
  rejectsWrites = false;
  rejectsReads = false;
  /** The number of pages that other hosts can still read before queries fail. */
  pages = Infinity;
  readonly queries: ArchiveQuery[] = [];

  override async write(entries: readonly ArchiveEntry[]): Promise<number> {
    if (this.rejectsWrites) throw new TidelineError('not-ready', 'the archive takes nothing');
    return super.write(entries);
  }

  override async remove(view: string): Promise<void> {
    if (this.rejectsWrites) throw new TidelineError('not-ready', 'the archive takes nothing');
    return super.remove(view);
  }

  override async query(query: ArchiveQuery): Promise<ArchivePage> {
    const isFromOtherHost = query.partition !== undefined;
    if (this.rejectsReads || (isFromOtherHost && this.pages-- <= 0)) {
      throw new TidelineError('not-ready', 'the archive gives nothing');
    }
    if (isFromOtherHost) this.queries.push(query);
    return super.query(query);
  }
}

export const diskOf = (time: VirtualTime) => ({
  fileSystem: new MemoryFileSystem(time),
  archive: new FailingArchive(time),
});
export type Disk = ReturnType<typeof diskOf>;

export interface Host {
  readonly name: Name;
  readonly views: ViewHost;
  /** Messages of the host about the copying of its archive. */
  readonly archiveMessages: string[];
  /** Stops the host without a final snapshot. */
  crash(): Promise<void>;
}

export const put = (name: string, value: string, ttlMs?: number): RecordInput => ({
  key: Buffer.from(name),
  value: Buffer.from(value),
  ...(ttlMs !== undefined && { ttlMs }),
});

/** Returns records that expire one after the other. */
export const manyPuts = (count: number, ttlMs: number, name = 'k'): RecordInput[] =>
  Array.from({ length: count }, (_, n) => put(`${name}${n}`, `${n}`, ttlMs + n));

/** Starts connected hosts of one view over one log, each with its own catalog. The caller runs `cleanups` in reverse. */
export const startHosts = async (cleanups: (() => Promise<void> | void)[]) => {
  const time = new VirtualTime();
  const log = new MemoryCommandLog({ topics: [{ name: VIEW, view: { archive: true } }], clock: time, scheduler: time });
  cleanups.push(() => log.close());
  await time.until(log.topic(VIEW));
  const network = new MemoryNetwork({ clock: time, scheduler: time, rng: new SeededRng(5) });
  const disks = Object.fromEntries(NAMES.map((name) => [name, diskOf(time)])) as Record<Name, Disk>;

  /** The hosts that belong to the cluster; each has the view. */
  const members = new BehaviorSubject<readonly Name[]>(NAMES);
  const idOf = (name: Name): NodeId => asNodeId(NAMES.indexOf(name) + 1);
  const described = (description: ClusterDescription, names: readonly Name[]): ClusterDescription => ({
    ...description,
    nodes: names.map((name) => ({
      id: idOf(name),
      addresses: { view: addressOf(name) },
      region: '',
      alive: true,
      program: THIS_PROGRAM,
    })),
    topics: description.topics.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((partition) => ({ ...partition, hosts: NAMES.map(idOf) })),
    })),
  });
  const cluster = {
    changes: combineLatest([log.changes, members]).pipe(map(([description, names]) => described(description, names))),
    describe: () => described(log.describe(), members.value),
  };

  const host = async (
    name: Name,
    { settleMs = 1500, projections = [] as readonly ViewDeclaration[] } = {},
  ): Promise<Host> => {
    const { fileSystem, archive } = disks[name];
    const store = new SnapshotStore({
      fileSystem,
      directory: '/snapshots',
      host: addressOf(name),
      kept: 2,
      clock: time,
      scheduler: time,
      report: () => undefined,
    });
    const transport = network.transport(name);
    const rng = new SeededRng(7);
    const peers = new PeerHosts({ transport, clock: time, scheduler: time, rng, own: store.host, host: store.host });
    const snapshots = { store, peers, intervalMs: HOUR };
    const views = new ViewHost({
      log,
      bookmarks: log,
      projections,
      cluster,
      node: idOf(name),
      archive,
      clock: time,
      scheduler: time,
      snapshots,
    });
    cleanups.push(() => views.close());
    const archiveMessages: string[] = [];
    views.events.subscribe((event) => event.type === 'archive-copying' && archiveMessages.push(event.text));
    const hello = { nodeId: 0, clusterId: '', service: 'view', software: 'spec', addresses: {} };
    const listener = await time.until(transport.listen({ host: name, port: 7420 }, hello, serveViewQuery(views)));
    const crash = async (): Promise<void> => {
      views.close();
      await time.until(listener.close());
    };
    await time.advance(settleMs);
    return { name, views, archiveMessages, crash };
  };

  const append = async (...records: RecordInput[]): Promise<number> => {
    const batch = encodeBatch(records, { createTime: 1 });
    return (await time.until(log.append(TARGET, batch))).lastOffset;
  };
  const snapshot = async ({ views }: Host): Promise<number> =>
    (await time.until(views.upkeep.createSnapshots({ view: VIEW, partition: null })))[0].offset;
  /** Returns the entries in the archive, even while it rejects reads. */
  const rows = async (archive: InMemoryArchive): Promise<string[]> => {
    const texts: string[] = [];
    const view = archiveNameOf({ topicId: log.topics[0].id, view: VIEW });
    let cursor: string | undefined;
    do {
      const page = await InMemoryArchive.prototype.query.call(archive, { view, limit: 1000, cursor });
      texts.push(
        ...page.entries.map(
          ({ key, value, offset, expiresAt }) => `${String(key)}=${String(value)} at ${offset} until ${expiresAt}`,
        ),
      );
      ({ cursor } = page);
    } while (cursor !== undefined);
    return texts;
  };
  const archived = (name: Name): Promise<string[]> => rows(disks[name].archive);
  /** Trims the log, so that it begins at this offset. */
  const trim = async (before: number): Promise<void> => {
    log.cluster.log(VIEW, 0).trimBefore(asOffset(before));
    await time.until(log.refresh());
  };
  const get = async ({ views }: Host, key: string): Promise<string | null> => {
    const at = { offset: asOffset(0), time: null };
    const request = { view: VIEW, partition: 0, key: Buffer.from(key), at, timeoutMs: 1000 };
    const { entry } = await time.until(views.reader.get(request));
    return entry === null ? null : String(entry.value);
  };
  const readRemoved = async ({ views }: Host, key: string): Promise<string | null> => {
    const at = { offset: asOffset(0), time: null };
    const request = { view: VIEW, partition: 0, key: Buffer.from(key), at, timeoutMs: 1000 };
    const { removed } = await time.until(views.reader.getOrRemoved(request));
    return removed === null ? null : String(removed.value);
  };
  const list = async ({ views }: Host): Promise<number> => {
    const request = { view: VIEW, key: null, from: null, to: null, limit: 1000, cursor: null };
    return (await time.until(views.reader.archive(request))).entries.length;
  };
  return { time, log, network, disks, members, host, append, snapshot, rows, archived, trim, get, readRemoved, list };
};

export type World = Awaited<ReturnType<typeof startHosts>>;
