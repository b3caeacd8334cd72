import type { SnapshotEntry } from '#catalog';
import { TidelineError, type Offset } from '#kernel';
import type { ViewBackups } from '#views';
import { SNAPSHOT_PIECE_BYTES_MAX, type OfferedSnapshot } from '#wire';
import type { HostUpkeep, HostUpkeepOptions } from '../maintenance/host-upkeep.js';
import type { PartitionStart } from '../partition/partition-start.js';
import type { SnapshotStore } from './snapshot-store.js';

type Request<Name extends keyof ViewBackups> = Parameters<ViewBackups[Name]>[0];

/** Gives a backup what the logs lack: the snapshots of this host's views, and their archives. */
export class HostBackups implements ViewBackups {
  private readonly options: HostUpkeepOptions;

  constructor(private readonly upkeep: HostUpkeep) {
    this.options = upkeep.options;
  }

  private get store(): SnapshotStore {
    const { snapshots } = this.options;
    if (snapshots === null) throw new TidelineError('not-ready', 'this host keeps no snapshots');
    return snapshots.store;
  }

  async offerSnapshots({ topic, topicId, partition, from }: Request<'offerSnapshots'>): Promise<OfferedSnapshot[]> {
    const offered: OfferedSnapshot[] = [];
    for (const view of [...this.options.views.values()].filter((each) => each.topicId === topicId)) {
      const start = view.starts.get(partition);
      if (start === undefined) throw new TidelineError('not-ready', `${topic}/${partition} is on other nodes`);
      const entry = await this.snapshotOf(start, from);
      if (entry !== undefined) {
        this.store.keepForReader(entry);
        offered.push({ ...entry, hasArchive: view.settings.archive === true });
        continue;
      }
      // A projection that no host can build has no state that a backup could lose.
      if (view.definition !== null && start.served === null && start.health?.problem) continue;
      throw new TidelineError('not-ready', `view ${view.name}, partition ${partition} has no snapshot yet`);
    }
    return offered;
  }

  /** The oldest snapshot is preferred, because a restore reaches back no further than its snapshots. */
  private async snapshotOf({ source, served }: PartitionStart, from: Offset): Promise<SnapshotEntry | undefined> {
    const oldest = async (): Promise<SnapshotEntry | undefined> =>
      (await this.store.list(source)).findLast(({ verified, offset }) => verified && offset >= from);
    const existing = await oldest();
    if (existing !== undefined || served === null) return existing;
    await this.options.rounds?.take(served);
    return oldest();
  }

  async readSnapshot({ host, ...request }: Request<'readSnapshot'>): ReturnType<ViewBackups['readSnapshot']> {
    if (host !== this.store.host) throw new TidelineError('not-ready', `the snapshot is on ${host}`);
    const { bytes } = await this.upkeep.piece({ ...request, length: SNAPSHOT_PIECE_BYTES_MAX });
    return { piece: bytes };
  }

  async readArchive(request: Request<'readArchive'>): ReturnType<ViewBackups['readArchive']> {
    if (!this.options.views.has(request.view))
      throw new TidelineError('not-ready', `view ${request.view} is not hosted here`);
    const page = await this.upkeep.archivedEntries(request);
    if (!page.isComplete) throw new TidelineError('not-ready', `the archive of ${request.view} is still being copied`);
    return page;
  }
}
