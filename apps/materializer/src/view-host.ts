import type { Archive } from '#catalog';
import {
  logTopicOf,
  wasDeleted,
  type BookmarkedLog,
  type ClusterAdmin,
  type ClusterDescription,
  type CommandLog,
  type LocalNode,
  type TransactionLog,
  type LogTopic,
  type NodeDescription,
  type PartitionDescription,
  type TopicDescription,
  type ViewCopies,
} from '#command-log';
import {
  ConcurrencyLimit,
  TidelineError,
  TurnBudget,
  asPartitionId,
  assert,
  toTidelineError,
  unknownTopic,
  ownerOfPartials,
  type Clock,
  type Layout,
  type NodeId,
  type Scheduler,
  NO_OFFSET,
} from '#kernel';
import {
  BUILT_IN_TYPES,
  PlannedViews,
  viewDefinitionOf,
  projectionMapOptions,
  type MapViewOptions,
  type ProjectionDefinition,
  type ViewDeclaration,
  type ViewDefinition,
  type MapView,
  type ViewQuery,
} from '#views';
import type { SplitObstacle, ViewPart, ViewReport } from '#wire';
import { Subject, Subscription } from 'rxjs';
import { ArchiveCopy } from './archive/archive-copy.js';
import { ArchiveReader } from './archive/archive-reader.js';
import { DerivedViews, type DerivedViewsOptions } from './derived/derived-views.js';
import { convertWhenCompacted } from './maintenance/conversion.js';
import { HostUpkeep } from './maintenance/host-upkeep.js';
import { ViewMemoryMax } from './view-memory-max.js';
import { HostedViews } from './partition/hosted-views.js';
import { ConversionQueue } from './maintenance/conversion-queue.js';
import { Expiry } from './maintenance/expiry.js';
import { followLogChanges } from './maintenance/log-changes.js';
import { OutcomeUpkeep } from './maintenance/outcome-upkeep.js';
import { ExpiryForwarding, type ExpiryTarget } from './maintenance/expiry-forwarder.js';
import { hostsBefore } from './partition/bookmarked-writer.js';
import { DigestCheck } from './maintenance/digest-check.js';
import { REPLACED, type HostedPartition, type PartitionHost } from './partition/hosted-partition.js';
import { closePartition, closeView, type HostedView } from './partition/hosted-view.js';
import { forgetDeletions } from './partition/key-places.js';
import { MemoryLimit } from './partition/memory-limit.js';
import { PartitionStart } from './partition/partition-start.js';
import type { PeerHosts } from './other-hosts/peer-hosts.js';
import { ProjectionVersions, type VersionHost } from './projections/projection-versions.js';
import { ViewReader } from './reads/view-reader.js';
import { HostBackups } from './snapshots/host-backups.js';
import { RetentionUpkeep } from './maintenance/retention-upkeep.js';
import { SnapshotRounds } from './maintenance/snapshot-rounds.js';
import { archiveNameOf, type SnapshotSource, type SnapshotStore } from './snapshots/snapshot-store.js';
import { codeChangeText, type HostEvent } from './host-events.js';
import { dormantReportsOf, viewReportOf } from './reads/view-stats.js';
import { awaitsChildren, crossFences, prepareShares, splitObstaclesOf } from './split/host-splits.js';
import { HostedStreams } from './streams/hosted-streams.js';
import { SourceFactory } from './source-factory.js';
import { followStartRecords } from './maintenance/start-upkeep.js';
import { HeldVersions, type PartitionHosts } from './projections/held-versions.js';

/**
 * The budget per turn of the event loop for background work: applying, expiring and sorting keys. All views share it, so a request waits at
 * most this long plus one step.
 */
const TURN_BUDGET_MS = 4;

export interface ViewHostOptions extends Pick<DerivedViewsOptions, 'network' | 'heapBytes'> {
  readonly log: CommandLog;
  /** Describes the other hosts and their partitions, if the log is a Tideline cluster. */
  readonly cluster?: Pick<ClusterAdmin, 'changes'> & NonNullable<PartitionHost['cluster']>;
  /** Without it, no entry goes to the topic of `expiredTo`. */
  readonly bookmarks?: BookmarkedLog;
  /** The log node of this process, if it has one. */
  readonly localNode?: Pick<LocalNode, 'opening' | 'transactions'> | undefined;
  readonly transactions?: TransactionLog | undefined;
  /** This node's id. Without it, all partitions are hosted. */
  readonly node?: NodeId;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Results of commands kept per partition. */
  readonly resultsMax?: number;
  /** Bytes of all views above which views of shared topics stop applying. Default: no limit. */
  readonly memoryBytes?: number;
  /** The bytes of all views at which gateways refuse writes, and the log for that. Default: no limit. */
  readonly memoryMax?: { readonly bytes: number; readonly say: (line: string) => void };
  /** Receives expired entries. It is required if any view has an archive. */
  readonly archive?: Archive;
  /** Without snapshots, every start reads the log from its beginning. */
  readonly snapshots?: {
    readonly store: SnapshotStore;
    readonly intervalMs: number;
    /** See SnapshotRounds. By default, log size triggers no snapshots. */
    readonly logBytes?: number;
    /** Other hosts of the same views. */
    readonly peers?: PeerHosts;
    /** Time between two comparisons of digests with other hosts. Without it, digests are not checked. */
    readonly digestIntervalMs?: number;
  };
  /** Classes marked with `@View`, and derived views. The constructor throws `bad-option` for an invalid one. */
  readonly projections?: readonly ViewDeclaration[];
}

/**
 * The views that this process hosts: the projections, and a map view of the same name for each topic that has one. They are built from the
 * committed log alone. The host follows the cluster's description: a new topic gets its view, and a deleted one loses it.
 */
export class ViewHost extends ViewReader implements ViewQuery, VersionHost, ViewCopies {
  readonly events = new Subject<HostEvent>();
  readonly upkeep: HostUpkeep;
  readonly memoryMax: ViewMemoryMax;
  readonly viewBytesMax: number | undefined;
  readonly backups: HostBackups;
  readonly held: HeldVersions;
  private readonly subscription: Subscription;
  private readonly digestCheck: DigestCheck | null;
  private readonly parts: PartitionHost;
  private readonly conversions: ConversionQueue;
  private readonly rounds: SnapshotRounds | null;
  private readonly sources: SourceFactory;
  /** Pages of archives are copied one after the other. */
  private readonly pages = new ConcurrencyLimit(1);
  /** Topics of the cluster, by their ids. */
  private described: ReadonlyMap<string, TopicDescription> = new Map();
  private nodes: readonly NodeDescription[] = [];
  /** Partitions whose snapshots are being removed, by `keyOf`. */
  private readonly discarding = new Set<string>();
  private readonly forwardings = new WeakMap<PartitionStart, ExpiryForwarding>();
  private readonly retentions = new WeakMap<MapView, RetentionUpkeep>();
  private closed = false;

  constructor(private readonly options: ViewHostOptions) {
    const { log, cluster, archive, snapshots, clock, scheduler } = options;
    const { peers = null } = snapshots ?? {};
    const share = new TurnBudget(options, TURN_BUDGET_MS);
    const views = new HostedViews(log, clock);
    super(views, { clock, scheduler, share, archive: new ArchiveReader(archive) });
    this.memoryMax = new ViewMemoryMax(views, options, options.memoryMax);
    this.viewBytesMax = options.memoryMax?.bytes;
    const { events } = this;
    const planned = new PlannedViews((options.projections ?? []).map((view) => viewDefinitionOf(view)));
    views.projected = new ProjectionVersions([...planned.projections, ...planned.hidden], this, options);
    views.derived = new DerivedViews({ ...options, share, digestIntervalMs: snapshots?.digestIntervalMs }, this);
    views.derived.change(planned);
    events.subscribe((event) => {
      if (event.type === 'version-served' && views.derived.byName.has(event.view))
        void this.discardPartials(event.view);
    });
    const served = new Subject<HostedPartition>();
    const memory = new MemoryLimit(clock, options.memoryBytes ?? Infinity, views);
    const parts: PartitionHost = {
      log,
      cluster,
      clock,
      scheduler,
      share,
      events,
      served,
      memory,
      maps: this,
      ...(options.bookmarks && { bookmarks: options.bookmarks }),
      ...(archive && { archive }),
    };
    this.parts = parts;
    views.streams = new HostedStreams(this, parts, options.node);
    views.streams.writers = planned.writers;
    const store = snapshots?.store ?? null;
    this.held = new HeldVersions({ views, store, peers, hostsOf: (part) => this.hostsOf(part) });
    this.sources = new SourceFactory({ views, store, peers, held: this.held });
    this.conversions = new ConversionQueue({ scheduler, events, views, bytesMax: this.viewBytesMax ?? Infinity });
    this.rounds = snapshots
      ? new SnapshotRounds({
          ...snapshots,
          logBytes: snapshots.logBytes ?? Infinity,
          clock,
          scheduler,
          isHeld: (hosted) => {
            const view = views.get(hosted.source.view);
            return view !== undefined && awaitsChildren(view, hosted, snapshots.store);
          },
          retentionOf: (topicId) => this.described.get(topicId)?.retention ?? null,
          events,
        })
      : null;
    const expiry = new Expiry(parts);
    const outcomes = new OutcomeUpkeep(parts);
    served.subscribe((partition) => {
      if (partition.projection === null && partition.shared === null) {
        outcomes.follow(partition, views.named(partition.source.view).settings);
        this.retentions.set(partition.view, new RetentionUpkeep(partition, parts));
      }
      const { codeChange, source } = partition;
      if (codeChange !== null)
        events.next({ type: 'code-changed', view: source.view, text: codeChangeText(source, codeChange) });
      expiry.follow(partition);
      if (partition.origin !== null)
        partition.subscriptions.add(forgetDeletions(partition, views.named(partition.source.view), parts).subscribe());
      this.rounds?.follow(partition);
      // `named` would throw for a version that another partition has rejected.
      if (partition.shared === null) prepareShares(views.get(partition.source.view)!);
    });
    // The hosts are learned before the topics, because a new view may start from another host's snapshot.
    this.subscription = new Subscription();
    this.subscription.add(
      options.cluster?.changes.subscribe((description) => {
        const { clusterId, nodes, topics } = description;
        this.described = new Map(topics.map((topic) => [logTopicOf(clusterId, topic).id, topic]));
        this.nodes = nodes;
        if (options.node !== undefined)
          peers?.follow(this.otherHostsOf(topics.flatMap(({ partitions }) => partitions)));
        for (const view of views.values()) this.place(view);
        views.derived.followCluster(description);
      }),
    );
    this.subscription.add(log.topicChanges.subscribe((topics) => this.follow(topics)));
    this.subscription.add(options.cluster?.changes.subscribe((description) => this.removeLeftovers(description)));
    this.digestCheck =
      snapshots?.digestIntervalMs === undefined
        ? null
        : new DigestCheck({
            store: snapshots.store,
            peers,
            intervalMs: snapshots.digestIntervalMs,
            clock,
            scheduler,
            share,
            views: () => views.values(),
            events,
          });
    this.upkeep = new HostUpkeep({
      snapshots: snapshots ?? null,
      rounds: this.rounds,
      archive: archive ?? null,
      views,
    });
    this.backups = new HostBackups(this.upkeep, this.held);
  }

  private follow(topics: readonly LogTopic[]): void {
    const { hosted: views } = this;
    // The list is empty until the log has reported its topics.
    if (topics.length === 0 && views.size === 0) return;
    const wanted = new Map(topics.filter((topic) => topic.view.kind === 'map').map((topic) => [topic.name, topic]));
    for (const view of views.values()) {
      const isDeleted = wanted.get(view.name)?.id !== view.topicId;
      if (!isDeleted || view.definition !== null) continue;
      this.closeView(view, unknownTopic(view.topic));
      for (const partition of view.partitions.keys())
        void this.removeFilesAndArchive({ ...view, view: view.name, partition: asPartitionId(partition) });
    }
    for (const [name, topic] of wanted) {
      this.closeIfRetentionChanged(topic);
      const open = views.get(name);

      if (open !== undefined) continue;
      const { resultsMax } = this.options;
      const settings = { ...viewOptionsOf(topic), ...(resultsMax !== undefined && { resultsMax }) };
      this.openView({ name, definition: null }, topic, settings);
    }
    for (const view of views.values()) {
      const topic = topics.find(({ id }) => id === view.topicId);
      if (topic !== undefined && (view.definition === null || view.shared === null)) this.addPartitions(view, topic);
    }
    views.projected.follow(topics);
    views.derived.follow(topics);
  }

  /** The settings of a shared topic can change, and then its map view is built again. */
  private closeIfRetentionChanged({ name, view, shared }: LogTopic): void {
    const open = this.hosted.get(name);
    if (open === undefined || open.shared === null) return;
    if (open.settings.defaultTtlMs !== view.defaultTtlMs || open.shared.snapshotAgeMsMax !== shared?.snapshotAgeMsMax)
      this.closeView(open, new TidelineError('not-ready', `the retention of topic ${name} has changed`));
  }

  /** Opens the partitions that a topic has been given since its view was opened. */
  private addPartitions(view: HostedView, topic: LogTopic): void {
    const isChanged = view.layout.nextPartitions !== topic.nextPartitions;
    view.layout = topic;
    if (isChanged) prepareShares(view);
    if (view.partitions.length === topic.partitions) return;
    while (view.partitions.length < topic.partitions) view.partitions.push(null);
    this.place(view);
  }

  /** Removes the files of topics that were deleted while this host was down, or whose removal was interrupted. */
  private removeLeftovers(description: ClusterDescription): void {
    const open = new Set([...this.hosted.values()].map(({ topicId }) => topicId));
    for (const source of this.options.snapshots?.store.sources() ?? []) {
      if (!open.has(source.topicId) && wasDeleted(source.topicId, description)) void this.removeFilesAndArchive(source);
      else if (this.hasMovedAway(source)) void this.discardMoved(source);
    }
  }

  /**
   * Whether the partition moved to other hosts while this one was down. Only this node's own metadata are trusted: another node's
   * description may predate the partition's return, and these snapshots may be the only ones.
   */
  private hasMovedAway(source: SnapshotSource): boolean {
    const { cluster, node } = this.options;
    return cluster?.describe().node === node && this.placeOf(source) === 'elsewhere';
  }

  /** Removes the files and the archive that the view of a deleted topic has left. */
  private async removeFilesAndArchive(source: SnapshotSource): Promise<void> {
    const { archive, events } = this.parts;
    await this.rounds?.settled();
    // The snapshot folder is removed last, because its presence makes `removeLeftovers` retry.
    try {
      await archive?.remove(archiveNameOf(source));
      await this.options.snapshots?.store.discardAll(source);
    } catch (thrown) {
      const { view, partition } = source;
      events.next({ type: 'archive-failed', view, partition, error: toTidelineError(thrown) });
    }
  }

  openVersion(definition: ProjectionDefinition, topic: LogTopic): HostedView {
    return this.openView({ name: definition.id, definition }, topic, {
      ...projectionMapOptions(definition),
      partitions: firstCountOf(topic),
    });
  }

  private openView(
    { name, definition }: Pick<HostedView, 'name' | 'definition'>,
    topic: LogTopic,
    settings: MapViewOptions,
  ): HostedView {
    assert(settings.archive !== true || this.parts.archive !== undefined, 'a view has an archive, its host has none');
    const partitions = Array.from({ length: topic.partitions }, () => null);
    const { name: topicName, id: topicId, shared = null } = topic;
    const view = {
      name,
      definition,
      settings,
      topic: topicName,
      topicId,
      shared,
      partitions,
      layout: topic,
      starts: new Map(),
      shares: new Map(),
    };
    this.hosted.set(name, view);
    this.place(view);
    return view;
  }

  /** Opens the partitions that the cluster places on this host, and closes those that it places elsewhere. */
  private place(view: HostedView): void {
    for (const partition of view.partitions.keys()) {
      const place = this.placeOf({ topicId: view.topicId, partition });
      const start = view.starts.get(partition) ?? null;
      if (place === 'elsewhere') view.shares.delete(partition);
      if (place === 'elsewhere' && start !== null) {
        closePartition(view, partition, elsewhere(view.name, partition));
        void this.discardMoved(start.source);
      } else if (place === 'here' || place === 'coming') {
        if (start === null) this.openPartition(view, partition);
        else {
          start.isMovingHere = place === 'coming';
          this.forwardings.get(start)!.forwardTo(this.expiryTargetOf(view, partition));
        }
      }
    }
  }

  /** Returns where the partition belongs. `coming`: it is moving here, and other hosts answer until the move is done. */
  private placeOf({ topicId, partition }: Pick<SnapshotSource, 'topicId'> & { readonly partition: number }): Placed {
    const { cluster, node } = this.options;
    if (cluster === undefined || node === undefined) return 'here';
    const topic = this.described.get(topicId);
    if (topic === undefined) return 'unknown';
    if (partition >= topic.partitions.length) return 'unknown';
    const { hosts, nextHosts } = topic.partitions[partition];
    return hosts.includes(node) ? 'here' : nextHosts.includes(node) ? 'coming' : 'elsewhere';
  }

  describedPartition(topicId: string, partition: number): PartitionDescription | undefined {
    return this.described.get(topicId)?.partitions[partition];
  }

  private expiryTargetOf({ topicId, definition }: HostedView, partition: number): ExpiryTarget | null {
    const topic = this.described.get(topicId);
    if (definition !== null || topic?.expiredTo === undefined || this.parts.bookmarks === undefined) return null;
    return {
      topic: topic.expiredTo,
      since: topic.expiredSince ?? 0,
      writer: topic.partitions[partition].group,
      hostsBefore: () => hostsBefore(this.options.node, this.describedPartition(topicId, partition)?.hosts),
    };
  }

  /** Returns the addresses of the other hosts of those partitions that this node hosts too. */
  private otherHostsOf(partitions: readonly PartitionDescription[]): string[] {
    const { node } = this.options;
    if (node === undefined) return [];
    const others = new Set<NodeId>();
    for (const { hosts, nextHosts } of partitions)
      if (hosts.includes(node) || nextHosts.includes(node)) for (const id of hosts.concat(nextHosts)) others.add(id);
    others.delete(node);
    return this.nodes.flatMap(({ id, addresses }) => (others.has(id) ? (addresses['view'] ?? []) : []));
  }

  private hostsOf({ topicId, partition }: ViewPart): PartitionHosts {
    const { node } = this.options;
    const hosts = this.describedPartition(topicId, partition)?.hosts;
    if (node === undefined || hosts === undefined) return { count: 1, hasThisOne: true, addresses: [] };
    const others = this.nodes.filter(({ id }) => id !== node && hosts.includes(id));
    const addresses = others.flatMap(({ addresses: { view } }) => view ?? []);
    return { count: hosts.length, hasThisOne: hosts.includes(node), addresses };
  }

  /** Removes the snapshots of a partition that has moved to another host. */
  private async discardMoved(source: SnapshotSource): Promise<void> {
    const key = keyOf(source);
    if (this.discarding.has(key)) return;
    this.discarding.add(key);
    await this.rounds?.settled();
    await this.options.snapshots?.store.discardAll(source);
    this.discarding.delete(key);
    // The partition may have been placed here again meanwhile.
    const view = this.hosted.get(source.view);
    if (view !== undefined && !this.closed) this.place(view);
  }

  private openPartition(hosted: HostedView, partition: number): void {
    const { name, settings } = hosted;
    const source = { topicId: hosted.topicId, view: name, partition: asPartitionId(partition) };
    if (this.discarding.has(keyOf(source))) return;
    const { store = null, peers = null } = this.options.snapshots ?? {};
    const { parts } = this;
    const { events } = parts;
    const mapOptions: MapViewOptions = {
      ...settings,
      onDefect: (error, command) => events.next({ type: 'defect', view: name, partition, error, ...command }),
      onNearlyFull: (key, bytes, bytesMax) =>
        events.next({ type: 'nearly-full', view: name, partition, key, bytes, bytesMax }),
    };
    const report = (error: TidelineError): void =>
      events.next({ type: 'snapshot-failed', view: name, partition, error });
    const sources = this.sources.of(hosted, partition, parts, { mapOptions, report });
    const { archive, ...rest } = parts;
    const hosts = (): string[] => this.otherHostsOf([this.described.get(source.topicId)!.partitions[partition]]);
    const copy =
      settings.archive === true && archive && store && peers
        ? new ArchiveCopy({ ...rest, source, archive, store, peers, hosts, pages: this.pages })
        : null;
    const start = new PartitionStart({ host: parts, hosted, source, sources, store, copy });
    start.isMovingHere = this.placeOf(source) === 'coming';
    if (hosted.definition === null) convertWhenCompacted(start, parts, this.conversions);
    followLogChanges(start);
    followStartRecords(start, parts, this.rounds);
    crossFences(start, hosted, parts);
    start.opened.subscribe((opened) => this.hosted.streams.follow(opened, this.rounds));
    const forwarding = new ExpiryForwarding(start, parts);
    forwarding.forwardTo(this.expiryTargetOf(hosted, partition));
    this.forwardings.set(start, forwarding);
    hosted.starts.set(partition, start);
    // The retries of a thousand views would cost more than opening their logs does.
    const group = this.describedPartition(source.topicId, partition)?.group;
    void (
      (group === undefined ? null : this.options.localNode?.opening?.(group))?.then(() => start.rebuild()) ??
      start.rebuild()
    );
  }

  async untilTtlChanged(
    request: Parameters<ViewQuery['untilTtlChanged']>[0],
  ): ReturnType<ViewQuery['untilTtlChanged']> {
    const { view: topic, partition, topicId: id, atMs, timeoutMs } = request;
    const view = await this.mapAt({ topic, partition, id }, NO_OFFSET, timeoutMs);
    await this.retentions.get(view)?.untilChanged(atMs);
    return { position: { offset: view.offset, logTime: view.logTime } };
  }

  /** Replaces all projections and derived views with these. @throws TidelineError `bad-option`; nothing has changed then */
  changeProjections(definitions: readonly ViewDefinition[]): void {
    const planned = new PlannedViews(definitions);
    this.hosted.projected.change([...planned.projections, ...planned.hidden]);
    this.hosted.derived.change(planned);
    this.hosted.streams.writers = planned.writers;
  }

  /** Removes the snapshots of the hidden projections that earlier versions of a derived view have left. */
  private async discardPartials(name: string): Promise<void> {
    const { store } = this.options.snapshots ?? {};
    await this.rounds?.settled();
    for (const source of store?.sources() ?? []) {
      const isLeft = ownerOfPartials(source.view)?.view === name && !this.hosted.has(source.view);
      if (isLeft && !this.closed) await store!.discardAll(source);
    }
  }

  closeVersion(view: HostedView, hasSuccessor: boolean): void {
    this.closeView(view, hasSuccessor ? REPLACED : undefined);
  }

  private closeView(view: HostedView, why?: TidelineError): void {
    this.hosted.delete(view.name);
    closeView(view, why);
  }

  async discardSnapshots(ids: readonly string[], by: HostedView, topic: LogTopic): Promise<void> {
    const { rounds } = this;
    const { snapshots } = this.options;
    if (!snapshots) return;
    // The served version needs a snapshot for the next restart. The wait also lets a closed version's snapshot finish, so it is removed.
    for (const hosted of by.partitions) rounds?.request(hosted);
    await rounds?.settled();
    const editions = snapshots.store.readableSources().filter(({ view }) => isEditionOf(view, by.definition!.name));
    for (const id of new Set([...ids, ...editions.map(({ view }) => view)])) {
      for (const partition of by.partitions.keys()) {
        if (this.closed || this.hosted.has(id)) return;
        // The earlier version's states stay until the served one has a snapshot, since the log may lack their events.
        if (!by.starts.has(partition) || snapshots.store.newest(by.starts.get(partition)!.source) !== null)
          await snapshots.store.discardAll(sourceOf(topic, id, partition));
      }
    }
  }

  async discardMigrated(view: HostedView): Promise<void> {
    const migrated = view.partitions.filter((hosted) => hosted?.projection!.start.migrates && hosted.startOffset === 0);
    await this.rounds?.settled();
    for (const hosted of migrated) await this.options.snapshots?.store.discardAll(hosted!.source);
  }

  /** Whether this host has the partition and can answer as well as any other. */
  isReady(view: string, partition: number): boolean {
    const derived = this.hosted.derived.byName.get(view);
    if (derived !== undefined) return derived.serving(partition)?.isReady === true;
    const start = (this.hosted.get(view) ?? this.hosted.projected.serving(view))?.starts.get(partition);
    return start?.isReady === true && start.served!.lastingStall === null;
  }

  isShared(view: string): boolean {
    return ((this.hosted.get(view) ?? this.hosted.projected.serving(view))?.shared ?? null) !== null;
  }

  /** Returns the reports for the leader of group 0. They cover only topics of this cluster, not shared ones. */
  viewCopies(): readonly ViewReport[] {
    const { cluster, snapshots } = this.options;
    const { clusterId, topics } = cluster?.describe() ?? { clusterId: '', topics: [] };
    const own = topics.filter(({ sharedId }) => sharedId === undefined);
    const groups = new Map(own.map((topic) => [logTopicOf(clusterId, topic).id, topic.partitions]));
    return [...this.hosted.values()].flatMap((view) => {
      const partitions = groups.get(view.topicId);
      if (partitions === undefined) return [];
      const store = snapshots?.store ?? null;
      const isStuck = [...view.starts.values()].some(({ lacksSource }) => lacksSource);
      const dormant = isStuck ? dormantReportsOf(this.held.dormant(view), partitions, store!) : [];
      return [viewReportOf(view, partitions, store), ...dormant];
    });
  }

  get viewBytes(): number {
    return Math.ceil(this.memoryMax.bytes);
  }

  get viewNames(): string[] {
    const { projected, derived } = this.hosted;
    return [...projected.names.filter((name) => ownerOfPartials(name) === null), ...derived.byName.keys()];
  }

  splitObstacles(): readonly SplitObstacle[] {
    return splitObstaclesOf(this.hosted);
  }

  /** Takes snapshots of the changed partitions before a stop, as many as the time allows. */
  async finish(withinMs: number): Promise<void> {
    await this.rounds?.finish(withinMs);
  }

  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.rounds?.close();
    this.digestCheck?.close();
    this.options.snapshots?.peers?.close();
    this.subscription.unsubscribe();
    this.hosted.streams.fullHosts.close();
    this.hosted.derived.close();
    this.hosted.projected.close();
    for (const view of this.hosted.values()) closeView(view);
    this.hosted.clear();
  }
}

/** Whether the id is this projection's name and version followed by an edition. */
const isEditionOf = (id: string, name: string): boolean => id.startsWith(`${name}@`) && /@\d+-/.test(id);

const keyOf = ({ topicId, view, partition }: SnapshotSource): string => `${topicId}/${view}/${partition}`;

type Placed = 'here' | 'coming' | 'elsewhere' | 'unknown';

const elsewhere = (view: string, partition: number): TidelineError =>
  new TidelineError('not-ready', `view ${view}, partition ${partition} is on other nodes now`);

const sourceOf = ({ id }: LogTopic, view: string, partition: number): SnapshotSource => ({
  topicId: id,
  view,
  partition: asPartitionId(partition),
});

const firstCountOf = ({ splits, partitions }: Layout): number => splits?.[0].from ?? partitions;

/** Returns the options for a partition of the topic's map view, which are the same on every host. */
const viewOptionsOf = ({ view, ttlChange, ...topic }: LogTopic): MapViewOptions => ({
  partitions: firstCountOf(topic),
  dataTypes: BUILT_IN_TYPES,
  archive: view.archive,
  defaultTtlMs: ttlChange === undefined ? view.defaultTtlMs : ttlChange.firstMs,
  maxIdleMs: view.maxIdleMs,
  maxEntries: view.maxEntries,
  maxBytes: view.maxBytes,
});
