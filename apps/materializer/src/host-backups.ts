import { TidelineError, shownViewOf, type Offset } from '#kernel';
import type { SnapshotSource } from '#snapshots';
import type { ViewBackups } from '#views';
import { SNAPSHOT_PIECE_BYTES_MAX, type OfferedSnapshot } from '#wire';
import { archivePageOf, type HostUpkeep, type HostUpkeepOptions } from './maintenance/host-upkeep.js';
import type { PartitionStart } from './partition/starting/partition-start.js';
import type { HeldVersions } from './projections/held-versions.js';
import type { SnapshotEntry } from './snapshots/snapshot-list.js';
import type { SnapshotStore } from './snapshots/snapshot-store.js';

type Request<Name extends keyof ViewBackups> = Parameters<ViewBackups[Name]>[0];

/** Gives a backup what the logs lack: the snapshots of this host's views, and their archives. */
export class HostBackups implements ViewBackups {
  private readonly options: HostUpkeepOptions;

  constructor(
    private readonly upkeep: HostUpkeep,
    private readonly held: HeldVersions,
  ) {
    this.options = upkeep.options;
  }

  private get store(): SnapshotStore {
    const { snapshots } = this.options;
    if (snapshots === null) throw new TidelineError('not-ready', 'this host keeps no snapshots');
    return snapshots.store;
  }

  async offerSnapshots({ topic, topicId, partition, from }: Request<'offerSnapshots'>): Promise<OfferedSnapshot[]> {
    const { views } = this.options;
    // Such a host may lack views, and the backup would then lack their states in silence.
    const whyBehind = views.whyBehind();
    if (whyBehind !== null) throw new TidelineError('not-ready', whyBehind);
    const offered = new Map<string, OfferedSnapshot>();
    const offer = (entry: SnapshotEntry, hasArchive: boolean): void => {
      this.store.keepForReader(entry);
      offered.set(entry.view, { ...entry, hasArchive });
    };
    for (const view of [...views.values()].filter((each) => each.topicId === topicId && !views.isStaged(each))) {
      const start = view.starts.get(partition);
      if (start === undefined) throw new TidelineError('not-ready', `${topic}/${partition} is on other nodes`);
      const entry = await this.snapshotOf(start, from);
      if (entry !== undefined) offer(entry, view.settings.archive === true);
      else if (view.definition === null || start.served !== null || !start.health?.problem)
        throw new TidelineError('not-ready', `view ${view.name}, partition ${partition} has no snapshot yet`);
      else await this.assertNoStates(start, start.health.problem);
      for (const source of this.held.dormant(view, 'on disk')) {
        if (source.partition !== partition) continue;
        const kept = await this.oldest(source, from);
        if (kept !== undefined) offer(kept, hasWholeArchive(kept));
        else if (entry === undefined) await this.assertNoneUnread(source, from);
      }
    }
    return [...offered.values()];
  }

  /** A backup may go on without a version that is rejected or has never begun, but not without one whose states are lost or unread. */
  private async assertNoStates(start: PartitionStart, problem: string): Promise<void> {
    if (start.rejection !== null) return;
    const { source, sources, lacksSource } = start;
    const hasBegun =
      lacksSource ||
      (await this.store.list(source)).length > 0 ||
      (await sources.version?.records.last())?.stage === 'final';
    if (hasBegun)
      throw new TidelineError('not-ready', problem.startsWith('view ') ? problem : `${sources.name}: ${problem}`);
  }

  /** While a version has not begun, the snapshots of its predecessor are the only copy of the view's states. */
  private async assertNoneUnread(source: SnapshotSource, from: Offset): Promise<void> {
    if ((await this.store.list(source)).every(({ isWrong, offset }) => isWrong || offset < from)) return;
    const name = `view ${shownViewOf(source.view)}, partition ${source.partition}`;
    throw new TidelineError('not-ready', `${name} has no snapshot that can be read: tideline verify DATA_DIR says why`);
  }

  private async snapshotOf({ source, served }: PartitionStart, from: Offset): Promise<SnapshotEntry | undefined> {
    const existing = await this.oldest(source, from);
    if (existing !== undefined || served === null) return existing;
    await this.options.rounds?.take(served);
    return this.oldest(source, from);
  }

  /** The oldest snapshot is preferred, because a restore reaches back no further than its snapshots. */
  private async oldest(source: SnapshotSource, from: Offset): Promise<SnapshotEntry | undefined> {
    return (await this.store.list(source)).findLast(({ verified, offset }) => verified && offset >= from);
  }

  async readSnapshot({ host, ...request }: Request<'readSnapshot'>): ReturnType<ViewBackups['readSnapshot']> {
    if (host !== this.store.host) throw new TidelineError('unknown-view', `the snapshot is on ${host}`);
    const { bytes } = await this.upkeep.piece({ ...request, length: SNAPSHOT_PIECE_BYTES_MAX });
    return { piece: bytes };
  }

  async readArchive(request: Request<'readArchive'>): ReturnType<ViewBackups['readArchive']> {
    const { views, archive } = this.options;
    if (!views.has(request.view)) {
      const source = this.store.find(request);
      const entries = source === undefined ? [] : await this.store.list(source);
      if (entries.length === 0) throw new TidelineError('unknown-view', `view ${request.view} is not hosted here`);
      if (archive === null || !entries.some((entry) => entry.offset >= request.applied && hasWholeArchive(entry)))
        throw new TidelineError('not-ready', `this host lacks a part of the archive of ${request.view}`);
      return archivePageOf(archive, request);
    }
    const page = await this.upkeep.archivedEntries(request);
    // A gap that no host can fill must not end the backups of all that is left.
    if (views.get(request.view)?.partitions[request.partition]?.isArchiveComplete !== true)
      throw new TidelineError('not-ready', `the archive of ${request.view} is still being copied`);
    return page;
  }
}

/** Whether this host's archive has all entries that were removed before the snapshot. */
const hasWholeArchive = ({ archivedUntil, archiveIncomplete }: SnapshotEntry): boolean =>
  archivedUntil !== null && !archiveIncomplete;
