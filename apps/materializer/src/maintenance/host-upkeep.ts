import type { Archive } from '#catalog';
import { TidelineError, asPartitionId, type Offset } from '#kernel';
import { archiveNameOf } from '#snapshots';
import type { PartitionHealth, SnapshotInfo, SnapshotRestored, ViewUpkeep } from '#views';
import {
  SNAPSHOT_PIECE_BYTES_MAX,
  snapshotServiceV1,
  type ArchivedEntriesPage,
  type ArchivedEntriesRequest,
  type DigestMarksMessage,
  type SnapshotPiece,
  type SnapshotPieceRequest,
  type ViewPart,
} from '#wire';
import { COPIED_PAGE_BYTES_MAX, COPIED_PAGE_ENTRIES_MAX } from '../archive/archive-copy.js';
import type { HostedViews } from '../partition/hosted-views.js';
import { isSamePart, marksOf } from './digest-check.js';
import type { HostedPartition } from '../partition/hosted-partition.js';
import { isOpen, type HostedView } from '../partition/hosted-view.js';
import type { PartitionStart } from '../partition/starting/partition-start.js';
import type { PeerHosts } from '../other-hosts/peer-hosts.js';
import type { SnapshotRounds } from './snapshot-rounds.js';
import { infoOf } from '../snapshots/snapshot-list.js';
import type { SnapshotStore } from '../snapshots/snapshot-store.js';

export interface HostUpkeepOptions {
  /** Null: this host keeps no snapshots. */
  readonly snapshots: { readonly store: SnapshotStore; readonly peers?: PeerHosts } | null;
  readonly rounds: SnapshotRounds | null;
  /** Null: this host has no archive. */
  readonly archive: Archive | null;
  readonly views: HostedViews;
}

/** Serves the requests of operators and of other hosts about this host's views. */
export class HostUpkeep implements ViewUpkeep {
  constructor(readonly options: HostUpkeepOptions) {}

  async snapshots(request: Parameters<ViewUpkeep['snapshots']>[0]): Promise<SnapshotInfo[]> {
    const { snapshots, views } = this.options;
    if (snapshots === null) return [];
    const { store, peers } = snapshots;
    const wanted = request.view === null ? [...views.values()] : [views.named(request.view)];
    const { partition } = request;
    const sources = wanted.flatMap(({ starts }) => [...starts.values()].map(({ source }) => source));
    const asked = partition === null ? sources : sources.filter((source) => source.partition === partition);
    const lists = await Promise.all(asked.map((source) => store.list(source)));
    const infos = lists.flat().map(infoOf);
    if (request.everywhere && peers) {
      for (const view of wanted) {
        const answers = await peers.askAll(snapshotServiceV1.snapshots, {
          view: view.name,
          partition,
          everywhere: false,
        });
        for (const { answer } of answers) infos.push(...answer.filter(({ host }) => host !== store.host));
      }
    }
    const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);
    return infos.sort(
      (a, b) => compare(a.view, b.view) || a.partition - b.partition || b.offset - a.offset || compare(a.host, b.host),
    );
  }

  /** Takes a snapshot of each open partition that has changed. Rejects if one cannot be written. */
  async storeOpen(view: HostedView | undefined): Promise<void> {
    for (const hosted of view?.partitions.filter(isOpen) ?? []) await this.options.rounds?.take(hosted);
  }

  async createSnapshots(request: Parameters<ViewUpkeep['createSnapshots']>[0]): Promise<SnapshotInfo[]> {
    const { snapshots, rounds } = this.options;
    const view = this.options.views.named(request.view);
    const created: SnapshotInfo[] = [];
    for (const partition of partitionsOf(view, request.partition)) {
      const hosted = this.open(view, partition);
      if (snapshots === null || rounds === null) throw new TidelineError('not-ready', 'this host keeps no snapshots');
      // A Kafka partition may have no records at all, and then there is nothing to write.
      if (hosted.external !== null && hosted.view.offset === 0) continue;
      const entry = await rounds.take(hosted);
      const newest = entry ?? (await snapshots.store.list(hosted.source)).find(({ verified }) => verified);
      if (newest === undefined) {
        throw new TidelineError(
          'not-ready',
          `view ${view.name}, partition ${partition} cannot be written now: ${reasonOf(hosted)}`,
        );
      }
      snapshots.store.keepForReader(newest);
      created.push(infoOf(newest));
    }
    return created;
  }

  async restoreSnapshots(request: Parameters<ViewUpkeep['restoreSnapshots']>[0]): Promise<SnapshotRestored[]> {
    const view = this.options.views.named(request.view);
    const restored: SnapshotRestored[] = [];
    for (const partition of partitionsOf(view, request.partition)) {
      restored.push(await restore(view.starts.get(partition)!, request.offset));
    }
    return restored;
  }

  health({ view }: { readonly view: string | null }): Promise<PartitionHealth[]> {
    const { views } = this.options;
    const wanted = view === null ? [...views.values()] : [views.named(view)];
    return Promise.resolve(
      wanted.flatMap(({ starts }) =>
        [...starts.values()].map(({ health }) => health).filter((health) => health !== null),
      ),
    );
  }

  /* ---- for other hosts ---- */

  async piece(request: SnapshotPieceRequest): Promise<SnapshotPiece> {
    const { snapshots } = this.options;
    const source = this.find(request)?.starts.get(request.partition)?.source ?? snapshots?.store.find(request);
    if (snapshots === null || source === undefined) {
      throw new TidelineError('not-found', `view ${request.view} of that cluster is not hosted here`);
    }
    if (request.length > SNAPSHOT_PIECE_BYTES_MAX) {
      throw new TidelineError('request-too-large', `a piece has ${SNAPSHOT_PIECE_BYTES_MAX} bytes at most`);
    }
    return snapshots.store.piece(source, request);
  }

  marks(): DigestMarksMessage {
    const { snapshots, views } = this.options;
    const parts = [...views.values()].flatMap(({ partitions }) =>
      partitions.filter(isOpen).map((hosted) => ({ ...hosted.source, marks: marksOf(hosted) })),
    );
    return { host: snapshots?.store.host ?? '', parts };
  }

  async archivedEntries(request: ArchivedEntriesRequest): Promise<ArchivedEntriesPage> {
    const { archive, snapshots } = this.options;
    const view = this.find(request);
    if (archive === null || snapshots === null || view === undefined)
      throw new TidelineError('not-found', `view ${request.view} of that cluster is not archived here`);
    return archivedEntriesOf(this.open(view, request.partition), { archive, store: snapshots.store }, request);
  }

  private find(part: ViewPart): HostedView | undefined {
    return [...this.options.views.values()].find(({ starts }) => {
      const start = starts.get(part.partition);
      return start !== undefined && isSamePart(start.source, part);
    });
  }

  private open(view: HostedView, partition: number): HostedPartition {
    const hosted = view.partitions[partition];
    if (hosted) return hosted;
    throw new TidelineError('not-ready', `view ${view.name}, partition ${partition} is being restored`);
  }
}

const partitionsOf = ({ name, partitions, starts }: HostedView, wanted: number | null): number[] => {
  if (wanted === null) return [...starts.keys()];
  if (starts.has(wanted)) return [wanted];
  if (wanted < partitions.length)
    throw new TidelineError('not-ready', `view ${name}, partition ${wanted} is on other nodes`);
  throw new TidelineError('unknown-partition', `view ${name} has no partition ${wanted}`);
};

const reasonOf = ({ view }: HostedPartition): string => {
  if (view.offset === 0) return 'nothing is applied yet';
  return 'entries that were overwritten wait for the archive or for expiredTo, or the host is stopping';
};

/** Returns a page for another host's ArchiveCopy. Rejects with `not-ready` while entries of the range still wait for this archive. */
const archivedEntriesOf = async (
  { source, view, archiver, copy }: HostedPartition,
  { archive, store }: { readonly archive: Archive; readonly store: SnapshotStore },
  request: ArchivedEntriesRequest,
): Promise<ArchivedEntriesPage> => {
  const { applied, until } = request;
  const name = `view ${source.view}, partition ${source.partition}`;
  if (view.offset < applied) throw new TidelineError('not-ready', `${name} is at offset ${view.offset} of ${applied}`);
  if (archiver !== null && (view.earliestToArchive() ?? until) < until)
    throw new TidelineError('not-ready', `${name} has entries on their way to its archive`);
  // A host must not vouch for an archive that its database has lost since its last snapshot.
  if (request.cursor === null) await copy?.check(view);
  const isComplete = copy?.vouchesFrom(request.from) ?? true;
  const page = await archivePageOf(archive, request);
  const [newest] = store.offsets(source);
  return { isComplete, snapshot: newest === undefined ? null : { host: store.host, offset: newest }, ...page };
};

export const archivePageOf = async (
  archive: Archive,
  { from, until, cursor, ...part }: ArchivedEntriesRequest,
): Promise<Pick<ArchivedEntriesPage, 'entries' | 'cursor'>> => {
  const page = await archive.query({
    view: archiveNameOf(part),
    partition: asPartitionId(part.partition),
    from,
    to: until,
    limit: COPIED_PAGE_ENTRIES_MAX,
    bytesMax: COPIED_PAGE_BYTES_MAX,
    ...(cursor !== null && { cursor }),
  });
  return {
    entries: page.entries.map(({ key, value, contentType, ...entry }) => ({
      ...entry,
      key: Buffer.from(key),
      value: Buffer.from(value),
      contentType: contentType ?? null,
    })),
    cursor: page.cursor ?? null,
  };
};

/** Rebuilds a view from the snapshot at this offset, or from the best one. @throws (rejects) TidelineError `not-found` · `not-ready` */
const restore = async (start: PartitionStart, offset: Offset | null): Promise<SnapshotRestored> => {
  const { sources, source } = start;
  if (start.served === null) throw new TidelineError('not-ready', `${sources.name} is being restored`);
  const found = await start.replace((request) => sources.snapshot(offset === null ? {} : { offset }, request));
  if (found !== null) return { partition: source.partition, source: found.name, offset: found.view.offset };
  const which = offset === null ? 'no good snapshot' : `no good snapshot at offset ${offset}`;
  throw new TidelineError('not-found', `there is ${which} of ${sources.name} that its log goes on from`);
};
