import { TidelineError, viewNameOf, NO_OFFSET, asOffset } from '#kernel';
import { versionServiceV1, type HeldVersion, type ViewPart } from '#wire';
import type { PeerHosts } from '../other-hosts/peer-hosts.js';
import type { HostedView } from '../partition/hosted-view.js';
import type { SnapshotSource, SnapshotStore } from '../snapshots/snapshot-store.js';
import type { HostPlacement } from '../partition/placement.js';

export interface HeldVersionsOptions {
  readonly views: ReadonlyMap<string, HostedView>;
  readonly store: SnapshotStore | null;
  readonly peers: PeerHosts | null;
  readonly placement: HostPlacement;
}

/** Finds out what the hosts of a partition have of a view, in any version, registered or not. */
export class HeldVersions {
  constructor(private readonly options: HeldVersionsOptions) {}

  async here({ topicId, view, partition }: ViewPart): Promise<HeldVersion[]> {
    const { views, store } = this.options;
    const isVersion = (id: string): boolean => id !== view && viewNameOf(id) === view;
    const held: HeldVersion[] = [];
    for (const source of store?.sources(topicId) ?? []) {
      if (source.partition !== partition || !isVersion(source.view)) continue;
      const entries = await store!.list(source);
      const offset = entries.find(({ verified }) => verified)?.offset ?? NO_OFFSET;
      if (entries.length > 0) held.push({ id: source.view, offset, hasSnapshots: true });
    }
    for (const { name: id, topicId: ofView, partitions } of views.values()) {
      const running = ofView === topicId && isVersion(id) ? partitions[partition] : null;
      if (running) held.push({ id, offset: asOffset(running.view.offset), hasSnapshots: false });
    }
    return held;
  }

  /**
   * Returns the snapshot folders of the view's versions that this host does not run. While the registered version is rejected, they may be
   * the only copy of the view's states.
   */
  dormant({ topicId, name, definition }: HostedView): SnapshotSource[] {
    const { views, store } = this.options;
    const sources = definition === null ? [] : (store?.sources(topicId) ?? []);
    return sources.filter(({ view }) => viewNameOf(view) === viewNameOf(name) && !views.has(view));
  }

  /**
   * Asks all hosts. A log is trimmed only as far as most hosts' snapshots reach, so the answers of most hosts miss no version that has
   * counted trimmed events. @throws (rejects) TidelineError `not-ready` if too few answer
   */
  async anywhere(part: ViewPart, needed: 'most' | 'all' = 'most'): Promise<HeldVersion[]> {
    const answers = (await this.options.peers?.askAll(versionServiceV1.heldVersions, part)) ?? [];
    const { count, lostCount, hasThisOne, addresses } = this.options.placement.hostsOf(part);
    const answered = Number(hasThisOne) + answers.filter(({ address }) => addresses.includes(address)).length;
    // The move that replaces a lost host waits for this view, so the view must not wait for that host.
    if (2 * answered <= count || (needed === 'all' && answered < count - lostCount))
      throw new TidelineError(
        'not-ready',
        `view ${part.view}, partition ${part.partition} waits to learn what the other hosts have of it: ${answered} of ${count} answer`,
      );
    return [...(await this.here(part)), ...answers.flatMap(({ answer }) => answer)];
  }
}
