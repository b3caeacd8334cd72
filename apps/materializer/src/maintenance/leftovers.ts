import { wasDeleted, type ClusterDescription } from '#command-log';
import { asPartitionId, ownerOfPartials, toTidelineError, viewNameOf, viewVersionOf } from '#kernel';
import { archiveNameOf, type SnapshotSource } from '#snapshots';
import { Subject } from 'rxjs';
import type { SnapshotRounds } from './snapshot-rounds.js';
import type { PartitionHost } from '../partition/hosted-partition.js';
import type { HostedView } from '../partition/hosted-view.js';
import type { HostPlacement } from '../partition/placement.js';
import type { SnapshotStore } from '../snapshots/snapshot-store.js';

interface LeftoversParts extends Pick<PartitionHost, 'archive' | 'events'> {
  readonly views: ReadonlyMap<string, HostedView>;
  readonly store: SnapshotStore | null;
  readonly rounds: SnapshotRounds | null;
  readonly placement: HostPlacement;
}

/** Removes the files that deleted topics, moved partitions and replaced versions leave on a host. */
export class Leftovers {
  /** Emits a view when the snapshots of a moved partition are gone. The partition may have been placed here again meanwhile. */
  readonly vacated = new Subject<HostedView>();
  private readonly discarding = new Set<string>();
  private closed = false;

  constructor(private readonly parts: LeftoversParts) {}

  /** Removes the files of topics that were deleted while this host was down, or whose removal was interrupted. */
  sweep(description: ClusterDescription): void {
    const open = new Set([...this.parts.views.values()].map(({ topicId }) => topicId));
    for (const source of this.parts.store?.readableSources() ?? []) {
      if (!open.has(source.topicId) && wasDeleted(source.topicId, description)) void this.removeDeleted(source);
      else if (this.parts.placement.hasMovedAway(source)) void this.discardMoved(source);
    }
  }

  /** Removes the files and the archive that the view of a deleted topic has left. */
  async removeDeleted(source: SnapshotSource): Promise<void> {
    const { archive, events, rounds, store } = this.parts;
    await rounds?.settled();
    // The snapshot folder is removed last, because its presence makes `sweep` retry.
    try {
      await archive?.remove(archiveNameOf(source));
      await store?.discardAll(source);
    } catch (thrown) {
      const { view, partition } = source;
      events.next({ type: 'archive-failed', view, partition, error: toTidelineError(thrown) });
    }
  }

  isDiscarding(source: SnapshotSource): boolean {
    return this.discarding.has(keyOf(source));
  }

  /** Removes the snapshots of a partition that has moved to another host. */
  async discardMoved(source: SnapshotSource): Promise<void> {
    if (this.isDiscarding(source)) return;
    this.discarding.add(keyOf(source));
    await this.parts.rounds?.settled();
    await this.parts.store?.discardAll(source);
    this.discarding.delete(keyOf(source));
    const view = this.parts.views.get(source.view);
    if (view !== undefined) this.vacated.next(view);
  }

  /** Removes the snapshots of the hidden projections that earlier versions of a derived view have left. */
  async discardPartials(name: string): Promise<void> {
    const { views, store, rounds } = this.parts;
    await rounds?.settled();
    for (const source of store?.readableSources() ?? []) {
      const isLeft = ownerOfPartials(source.view)?.view === name && !views.has(source.view);
      if (isLeft && !this.closed) await store!.discardAll(source);
    }
  }

  /** Removes the snapshots of the versions before the served one, after a snapshot of that. */
  async discardEarlier({ definition, topicId, partitions, starts }: HostedView): Promise<void> {
    const { views, store, rounds } = this.parts;
    const { name, version } = definition!;
    if (store === null) return;
    // The served version needs a snapshot for the next restart. The wait also lets a closed version's snapshot finish, so it is removed.
    for (const hosted of partitions) rounds?.request(hosted);
    await rounds?.settled();
    // Up to 0.6.0, `--watch` has added a hash to the version in an id.
    const isEarlier = (id: string): boolean =>
      id.startsWith(`${name}@`) && (viewVersionOf(id) < version || /@\d+-/.test(id));
    for (const id of new Set(
      store
        .readableSources()
        .map(({ view }) => view)
        .filter(isEarlier),
    )) {
      for (const partition of partitions.keys()) {
        if (this.closed || views.has(id)) break;
        // The earlier version's states stay until the served one has a snapshot, since the log may lack their events.
        if (!starts.has(partition) || store.newest(starts.get(partition)!.source) !== null)
          await store.discardAll({ topicId, view: id, partition: asPartitionId(partition) });
      }
    }
  }

  /** Removes the snapshots of versions that have never served. A later version would take them for its predecessor's. */
  async discardAbandoned(isAbandoned: (view: string, version: number) => boolean): Promise<void> {
    const { views, store, rounds } = this.parts;
    await rounds?.settled();
    for (const source of store?.readableSources() ?? []) {
      const isLeft = !views.has(source.view) && isAbandoned(viewNameOf(source.view), viewVersionOf(source.view));
      if (isLeft && !this.closed) await store!.discardAll(source);
    }
  }

  /** Removes the snapshots of the states that a version has just migrated, so that corrected code migrates them again. */
  async discardMigrated(view: HostedView): Promise<void> {
    const migrated = view.partitions.filter((hosted) => hosted?.projection!.start.migrates && hosted.startOffset === 0);
    await this.parts.rounds?.settled();
    for (const hosted of migrated) await this.parts.store?.discardAll(hosted!.source);
  }

  close(): void {
    this.closed = true;
  }
}

const keyOf = ({ topicId, view, partition }: SnapshotSource): string => `${topicId}/${view}/${partition}`;
