import { TidelineError, viewNameOf, NO_OFFSET, asOffset, toTidelineError } from '#kernel';
import type { MapViewOptions, ViewState } from '#maps';
import { isDamage, type SnapshotSource } from '#snapshots';
import { versionServiceV1, type HeldVersion, type ViewPart } from '#wire';
import type { PeerHosts } from '../other-hosts/peer-hosts.js';
import type { HostedView } from '../partition/hosted-view.js';
import { loadSnapshot } from '../snapshots/snapshot-loader.js';
import type { SnapshotEntry } from '../snapshots/snapshot-list.js';
import type { SnapshotStore } from '../snapshots/snapshot-store.js';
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
      const offset = entries.find(mayBeIntact)?.offset ?? NO_OFFSET;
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
   * the only copy of the view's states. @throws Node's error, unless it takes the folders that are `known` from earlier listings
   */
  dormant({ topicId, name, definition }: HostedView, among: 'on disk' | 'known'): SnapshotSource[] {
    const { views, store } = this.options;
    if (definition === null || store === null) return [];
    const sources = among === 'known' ? store.knownSources(topicId) : store.sources(topicId);
    return sources.filter(({ view }) => viewNameOf(view) === viewNameOf(name) && !views.has(view));
  }

  /** The ids of all views that have a folder of snapshots on this host. @throws Node's error */
  get storedIds(): string[] {
    return this.options.store?.sources().map(({ view }) => view) ?? [];
  }

  /** Returns the partitions of a version for which this host has a folder of snapshots, or the error if the disk does not tell. */
  storedPartitions({ topicId, name }: HostedView): SnapshotSource[] | TidelineError {
    try {
      return this.options.store?.sources(topicId).filter(({ view }) => view === name) ?? [];
    } catch (error) {
      return toTidelineError(error);
    }
  }

  /** Returns the state in this host's newest snapshot; null if it has none, or that one is damaged. Rejects at an error that may pass. */
  async newestState(source: SnapshotSource, options: MapViewOptions): Promise<ViewState | null> {
    const { store } = this.options;
    const entry = (await store?.list(source))?.find(mayBeIntact);
    if (entry === undefined) return null;
    const bytes = store!.open(entry);
    return loadSnapshot(bytes, options)
      .catch((error: unknown) => (isDamage(error) ? null : Promise.reject(error)))
      .finally(() => bytes.close());
  }

  /** Like `anywhere`, for an external topic. Most nodes must answer, and all that are alive, since new nodes have nothing. */
  async onAnyNode(part: ViewPart): Promise<HeldVersion[]> {
    const answers = (await this.options.peers?.askAll(versionServiceV1.heldVersions, part)) ?? [];
    const { otherNodes } = this.options.placement;
    const silent = otherNodes.filter(({ address }) => !answers.some((answer) => answer.address === address));
    const count = otherNodes.length + 1;
    if (2 * silent.length >= count || silent.some(({ alive }) => alive))
      throw tooFew(part, count - silent.length, count);
    return [...(await this.here(part)), ...answers.flatMap(({ answer }) => answer)];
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
      throw tooFew(part, answered, count);
    return [...(await this.here(part)), ...answers.flatMap(({ answer }) => answer)];
  }
}

const mayBeIntact = ({ isWrong, failure }: SnapshotEntry): boolean => !isWrong && failure?.isLasting !== true;

const tooFew = ({ view, partition }: ViewPart, answered: number, count: number): TidelineError =>
  new TidelineError(
    'not-ready',
    `view ${view}, partition ${partition} waits to learn what the other hosts have of it: ${answered} of ${count} answer`,
  );
