import {
  META_GROUP,
  SeededRng,
  VIEW_DEFAULTS,
  asGroupId,
  asNodeId,
  asOffset,
  nodeOfCopy,
  partitionOf,
  type GroupId,
  type NodeId,
} from '#kernel';
import type { Entry } from '#maps';
import type { ViewStats } from '#views';
import { placeKey, type TopicSpec } from '#cluster';
import { encodeBatch, peerServiceV1, type RecordInput } from '#wire';
import { decodePeerFrame } from '../../libs/replica/src/testing/index.js';
import { DiskDown } from '../../libs/storage/src/testing/index.js';
import { ApplyNeverThrowsChecker } from './checkers/apply-never-throws.js';
import { ArchiveLossesChecker } from './checkers/archive-losses.js';
import { BoundsChecker } from './checkers/bounds.js';
import { RemovedEntriesChecker } from './checkers/removed-entries.js';
import { DurableAcknowledgementsChecker } from './checkers/durable-acknowledgements.js';
import { DurableQuorumChecker } from './checkers/durable-quorum.js';
import { DurableReadsChecker } from './checkers/durable-reads.js';
import { EqualDigestsChecker } from './checkers/equal-digests.js';
import { EqualHashesChecker } from './checkers/equal-hashes.js';
import { ExactlyOnceChecker } from './checkers/exactly-once.js';
import { ProducerOrderChecker } from './checkers/producer-order.js';
import { ExpiryChecker } from './checkers/expiry.js';
import { ForgottenKeys } from './checkers/forgotten-keys.js';
import { ForwardedExpiriesChecker } from './checkers/forwarded-expiries.js';
import { FoundingLevelChecker } from './checkers/founding-level.js';
import { FreshReadsChecker, LAG_MS_MAX } from './checkers/fresh-reads.js';
import { KeptAcknowledgementsChecker } from './checkers/kept-acknowledgements.js';
import { KeptSuffixChecker } from './checkers/kept-suffix.js';
import { LeaderAppendOnlyChecker } from './checkers/leader-append-only.js';
import { LeaderCompletenessChecker } from './checkers/leader-completeness.js';
import { LinearizabilityChecker } from './checkers/linearizability.js';
import { LogMatchingChecker } from './checkers/log-matching.js';
import { NoCommittedCutChecker } from './checkers/no-committed-cut.js';
import { NoGapsChecker } from './checkers/no-gaps.js';
import { MonotonicStateChecker } from './checkers/monotonic-state.js';
import { OneChangeChecker } from './checkers/one-change.js';
import { OneLeaderChecker } from './checkers/one-leader.js';
import { OneVoteChecker } from './checkers/one-vote.js';
import { ReadIndexChecker } from './checkers/read-index.js';
import { DerivedViewsChecker } from './checkers/derived-views.js';
import { PublishedRowsChecker } from './checkers/published-rows.js';
import { OFFSET_SUMS, SameOutcomesChecker } from './checkers/same-outcomes.js';
import { SCRIPTED_PREFIX, ScriptsChecker } from './checkers/scripts.js';
import { StateMachineSafetyChecker } from './checkers/state-machine-safety.js';
import { TrueOutcomesChecker } from './checkers/true-outcomes.js';
import { NeededLogsChecker } from './checkers/needed-logs.js';
import { TopicFoldersChecker } from './checkers/topic-folders.js';
import { MonotonicReadsChecker } from './checkers/monotonic-reads.js';
import { UsedOnceChecker } from './checkers/used-once.js';
import { ViewIsFoldChecker } from './checkers/view-is-fold.js';
import { Connections } from './connections.js';
import { EventQueue, type Owner } from './event-queue.js';
import { Machine, isDiskError } from './machine.js';
import { Network } from './network.js';
import { GroupRecord, Observer, type Replica } from './observer.js';
import { EVENTS, THINGS, keyIn, type Place } from './place.js';
import { LIMITED_ENTRIES, LimitedReference, ReferenceView } from './reference-view.js';
import { ArchiveDatabase } from './simulated-archive.js';
import { Chain } from './streams/chain.js';
import { Streams } from './streams/streams.js';
import type { Swarm } from './swarm.js';
import { Trace } from './trace.js';
import { Transactions } from './transactions/transactions.js';
import { Violation, rethrowViolation } from './violation.js';
import { SYSTEM_USER } from '../../apps/gateway/src/access/user.js';
import { WriteLedger } from './write-ledger.js';

/** How often hosts are asked for their digests and queues for their length. */
const SAMPLE_MS = 500;
/** How often leaders are asked for a barrier where they may answer by lease. */
const BARRIER_MS = 20;
/** Time within which an available database answers. */
const ARCHIVE_ANSWER_MS = 5000;

/** Runs a check within a promise reaction. A violation is caught here, and still ends the run: see rethrowViolation. */
const checkInPromise = (check: () => void): void => {
  try {
    check();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
  }
};

/** The machines of a run, the network between them, and the checkers. */
export class World {
  readonly queue = new EventQueue();
  readonly trace = new Trace(() => this.queue.now);
  readonly network: Network;
  readonly connections: Connections;
  readonly machines: Machine[] = [];
  readonly records = new Map<GroupId, GroupRecord>();
  readonly firstVoters: readonly NodeId[];
  /** The first leader of the metadata creates the topics in this order: the numbers of their groups follow from it. */
  readonly topics: readonly TopicSpec[];
  readonly things: readonly Place[];
  readonly events: Place;
  /** A key of each partition of `things`. */
  private readonly probes: readonly string[];
  /** The groups that exist from the start, the metadata's group first. */
  readonly groups: readonly GroupId[];

  /** The archive databases: a shared one, one for each machine, or none. */
  readonly archives: ArchiveDatabase[] = [];

  /** Plain models of the committed logs of `things`, by group. */
  readonly references = new Map<GroupId, ReferenceView>();
  readonly ledger = new WriteLedger((group) => this.topicOf(group));

  readonly readIndex = new ReadIndexChecker();
  readonly forgottenKeys: ForgottenKeys;
  readonly linearizability: LinearizabilityChecker;
  readonly exactlyOnce: ExactlyOnceChecker;
  readonly trueOutcomes = new TrueOutcomesChecker(this.ledger);
  /** Null until the first sample of a run with derived views. */
  derivedViews: DerivedViewsChecker | null = null;
  readonly publishedRows = new PublishedRowsChecker(this);
  readonly streams: Streams | null;
  readonly chain: Chain | null;
  readonly transactions: Transactions | null;
  readonly sameOutcomes = new SameOutcomesChecker();
  readonly foundingLevel = new FoundingLevelChecker();
  readonly durableReads = new DurableReadsChecker();
  readonly freshReads = new FreshReadsChecker();
  readonly monotonicReads = new MonotonicReadsChecker();
  readonly expiry: ExpiryChecker;
  readonly removedEntries = new RemovedEntriesChecker();
  readonly archiveLosses = new ArchiveLossesChecker(this);
  readonly forwardedExpiries = new ForwardedExpiriesChecker(this);
  readonly keptAcknowledgements = new KeptAcknowledgementsChecker();
  readonly keptSuffix = new KeptSuffixChecker();
  readonly oneChange = new OneChangeChecker();
  readonly equalDigests = new EqualDigestsChecker();
  readonly viewIsFold: ViewIsFoldChecker;
  readonly scripts: ScriptsChecker;
  readonly bounds: BoundsChecker;
  /** Null: `events` has no view. */
  readonly limited: LimitedReference | null;
  readonly neededLogs = new NeededLogsChecker(this);
  readonly topicFolders = new TopicFoldersChecker(
    (group) => this.topicOf(group) !== null,
    () => this.queue.now,
  );
  readonly observer: Observer;

  constructor(
    readonly swarm: Swarm,
    readonly rng: SeededRng,
  ) {
    this.network = new Network(this.queue, rng.fork(), swarm);
    this.forgottenKeys = new ForgottenKeys(swarm);
    this.linearizability = new LinearizabilityChecker(this.forgottenKeys);
    this.exactlyOnce = new ExactlyOnceChecker(this.ledger, this.forgottenKeys);
    this.expiry = new ExpiryChecker(swarm.everyMs.diskFull > 0, this.forgottenKeys);
    this.connections = new Connections(this.queue, this.network, (...posted) => this.observePeerFrame(...posted));
    this.firstVoters = Array.from({ length: swarm.voters }, (_, i) => asNodeId(i + 1));
    const copies = swarm.copies === 'all' ? (swarm.voters >= 5 ? 5 : 3) : swarm.copies;
    this.topics = [
      {
        name: THINGS,
        copies,
        partitions: swarm.partitions,
        ...(swarm.snapshotEveryMs > 0 && { retention: 'state' as const }),
        view: { kind: 'map', ...VIEW_DEFAULTS, archive: swarm.archive !== 'none' },
      },
      {
        name: EVENTS,
        copies,
        view: this.hasEvictions
          ? { kind: 'map', ...VIEW_DEFAULTS, archive: true, maxEntries: LIMITED_ENTRIES }
          : { kind: 'none' },
      },
    ];
    if (swarm.archive === 'shared') this.addArchive();
    this.things = Array.from({ length: swarm.partitions }, (_, partition) => ({
      topic: THINGS,
      partition,
      group: asGroupId(1 + partition),
    }));
    this.probes = this.things.map(({ partition }) => keyIn('probe', partition, swarm.partitions));
    this.events = { topic: EVENTS, partition: 0, group: asGroupId(1 + swarm.partitions) };
    this.groups = [META_GROUP, ...this.things.map(({ group }) => group), this.events.group];
    for (const group of this.groups) this.records.set(group, new GroupRecord(group));
    for (const { group, partition } of this.things) this.references.set(group, new ReferenceView(group, partition));
    this.limited = this.hasEvictions ? new LimitedReference(this.events.group) : null;
    const followed = new Map<number, ReferenceView | LimitedReference>(this.references);
    if (this.limited !== null) followed.set(this.limited.group, this.limited);
    this.viewIsFold = new ViewIsFoldChecker(this.references, rng.fork());
    this.scripts = new ScriptsChecker(swarm.partitions);
    this.bounds = new BoundsChecker({ sessionsMax: swarm.sessionsMax, pendingAppendsMax: 1000 });
    this.streams = swarm.hasStreams ? new Streams(this, rng.fork()) : null;
    this.chain = swarm.chain === null ? null : new Chain(this, rng.fork());
    this.transactions = swarm.hasTransactions ? new Transactions(this, rng.fork()) : null;
    this.observer = new Observer([
      new OneLeaderChecker(),
      new LeaderAppendOnlyChecker((group, node) => this.replica(group, node)),
      new LogMatchingChecker(),
      new StateMachineSafetyChecker(),
      new DurableQuorumChecker(),
      new LeaderCompletenessChecker(),
      new MonotonicStateChecker(),
      new OneVoteChecker(),
      new DurableAcknowledgementsChecker((group, copy) => this.replica(group, copy)?.group.term ?? 0),
      this.keptAcknowledgements,
      new NoCommittedCutChecker(),
      new NoGapsChecker(),
      this.keptSuffix,
      new EqualHashesChecker(),
      this.oneChange,
      new UsedOnceChecker(),
      this.topicFolders,
      new ApplyNeverThrowsChecker(followed),
      this.viewIsFold,
      this.forwardedExpiries,
      this.publishedRows,
      ...(this.streams === null ? [] : [this.streams.lookups]),
      ...(this.chain === null ? [] : [this.chain.history]),
      this.forgottenKeys,
      this.exactlyOnce,
      new ProducerOrderChecker(),
      { committed: (record, entry) => this.ledger.committed(record, entry) },
    ]);
    for (let i = 0; i < swarm.nodes; i++) this.addMachine({ isFounder: true });
    for (const machine of this.machines) machine.start();
    this.queue.settle();
    this.sample();
    if (swarm.hasDerivedViews && swarm.copies !== 'all') this.publishedRows.start();
    if (swarm.readLease) for (const machine of this.machines) this.askBarriers(machine);
    if (swarm.copies === 'all') this.spreadEverywhere();
    else if (swarm.evictions) this.forwardedExpiries.start();
  }

  private observePeerFrame(from: NodeId, to: NodeId, method: number, payload: Buffer): void {
    if (method !== peerServiceV1.raftMessages.method) return;
    this.trace.mix(payload.length ^ (from << 24) ^ (to << 28));
    decodePeerFrame(payload, { from, to }, (group, message) => {
      if (message.type === 'repair-request' || message.type === 'repair-response') return;
      this.observer.sent(this.record(group), message);
    });
  }

  /** Keeps asking a leader for barriers. Its clients soon block on a write when it is cut off, and would not test its lease. */
  private askBarriers(machine: Machine): void {
    this.queue.after(BARRIER_MS, machine.id, () => {
      const [{ group }] = this.things;
      if (machine.group(group)?.isLeader === true) machine.logNode?.barrier(group).catch(() => undefined);
      this.askBarriers(machine);
    });
  }

  private addArchive(): void {
    this.archives.push(new ArchiveDatabase(() => Math.floor(this.queue.now)));
  }

  private addMachine({ isFounder }: { readonly isFounder: boolean }): Machine {
    const machine = new Machine(asNodeId(this.machines.length + 1), this, this.rng.fork(), isFounder);
    this.machines.push(machine);
    if (this.swarm.archive === 'own') this.addArchive();
    return machine;
  }

  /** Adds a machine, unless the previous one has no id yet: ids are given in the order in which nodes ask. */
  join(atAddressOf?: Machine): void {
    if (!this.machines.at(-1)!.isMember) return;
    const machine = this.addMachine({ isFounder: false });
    machine.inheritedAddress = atAddressOf?.address ?? null;
    machine.start();
    if (this.swarm.readLease) this.askBarriers(machine);
  }

  /** Places a copy of each partition on every node, so that any node can be made a voter by hand. */
  private spreadEverywhere(): void {
    const leader = this.leader(META_GROUP)?.group(META_GROUP);
    const missing = this.missingPlacements;
    if (missing.length > 0) leader?.append(encodeBatch(missing, { createTime: 0 }), {}, () => undefined);
    if (missing.length === 0 && this.topicFolders.places.has(this.events.group)) return;
    this.queue.after(SAMPLE_MS, 0, () => this.spreadEverywhere());
  }

  /** The metadata records that add the missing nodes to the places of the permanent topics. */
  private get missingPlacements(): RecordInput[] {
    const voters = this.machines.map(({ id }) => id);
    return [...this.things, this.events].flatMap(({ group }) => {
      const place = this.topicFolders.places.get(group);
      if (place === undefined || place.voters.length === voters.length) return [];
      return [{ key: Buffer.from(placeKey(group)), value: Buffer.from(JSON.stringify({ ...place, voters })) }];
    });
  }

  record(group: GroupId): GroupRecord {
    let record = this.records.get(group);
    if (record === undefined) this.records.set(group, (record = new GroupRecord(group)));
    return record;
  }

  /** Whether `events` has a view that evicts entries. */
  get hasEvictions(): boolean {
    return this.swarm.evictions && this.swarm.archive !== 'none';
  }

  /** Whether the log never forgets a producer that still retries. A forgotten producer's repeated batch would be appended twice. */
  get remembersProducers(): boolean {
    return this.swarm.sessionsMax >= 10_000;
  }

  /** Returns null for the metadata and for short-lived topics. */
  topicOf(group: number): string | null {
    if (group === this.events.group) return EVENTS;
    return this.things.some((place) => place.group === group) ? THINGS : null;
  }

  machine(id: Owner): Machine | undefined {
    return this.machines[id - 1];
  }

  get up(): Machine[] {
    return this.machines.filter((machine) => machine.isUp);
  }

  replica(group: GroupId, copy: NodeId): Replica | null {
    const replicas = this.machine(nodeOfCopy(copy))?.replicas ?? [];
    return replicas.find((replica) => replica.group.id === group && replica.node === copy) ?? null;
  }

  /** The machine that leads with the highest term and has committed in it. */
  leader(group: GroupId): Machine | null {
    let best: Machine | null = null;
    for (const machine of this.machines) {
      const own = machine.group(group);
      if (own?.isEstablishedLeader !== true) continue;
      if (best === null || own.term > best.group(group)!.term) best = machine;
    }
    return best;
  }

  /** Runs one event and the checks after it. Returns false if no event is due by `until`. */
  step(until: number): boolean {
    const { queue } = this;
    let owner: Owner;
    try {
      owner = queue.step(until);
    } catch (error) {
      this.endEventAfter(error);
      return true;
    }
    if (owner < 0) return false;
    this.trace.mix((queue.now * 1000) | 0);
    this.trace.mix(owner);
    const machine = this.machines[owner - 1];
    if (machine !== undefined) {
      if (machine.disk.isDown) machine.followDisk();
      for (const replica of machine.replicas) this.observer.touched(replica);
    } else if (owner === 0) {
      // A fault or an operator may have changed any machine.
      this.followDisks();
      this.lookAtAll();
    }
    rethrowViolation();
    return true;
  }

  /** Ends the process that has lost power or met an uncaught disk error, and runs the rest of the event. Any other error ends the run. */
  private endEventAfter(error: unknown): void {
    if (isDiskError(error)) this.machine(this.queue.owner)?.die(error as Error);
    else if (!(error instanceof DiskDown)) throw error;
    this.followDisks();
    try {
      this.queue.settle();
    } catch (next) {
      // A subscriber may have met the same disk in this event, and rxjs throws its error in a later task.
      this.endEventAfter(next);
    }
  }

  lookAtAll(): void {
    for (const machine of this.machines) for (const replica of machine.replicas) this.observer.touched(replica);
  }

  followDisks(): void {
    for (const machine of this.machines) machine.followDisk();
  }

  run(ms: number): void {
    const end = this.queue.now + ms;
    while (this.step(end));
    this.queue.now = end;
  }

  /** Lets time pass until the condition holds, which is tested every `events` events. Returns false if `ms` pass first. */
  runUntil(condition: () => boolean, ms: number, events = 64): boolean {
    const end = this.queue.now + ms;
    for (let i = 0; ; i++) {
      if (i % events === 0 && condition()) return true;
      if (!this.step(end)) break;
    }
    this.queue.now = end;
    return condition();
  }

  private sample(): void {
    this.bounds.queue(this.queue.size);
    for (const machine of this.machines) {
      const { views } = machine;
      if (views === null) continue;
      this.bounds.files(machine.id, machine.disk.openFiles);
      for (const { group, node } of machine.replicas) this.bounds.group(node, group.status());
      void views.reader.stats().then((all) => {
        for (const view of all) if (view.kind === 'map') this.checkView(machine, view);
      });
      this.checkFreshReads(machine);
      this.checkProjection(machine);
    }
    this.checkMonotonicReads();
    this.archiveLosses.sample();
    this.foundingLevel.check();
    if (this.swarm.hasDerivedViews) (this.derivedViews ??= new DerivedViewsChecker(this, this.rng.fork())).sample();
    this.queue.after(SAMPLE_MS, 0, () => this.sample());
  }

  private checkProjection({ id, views }: Machine): void {
    for (const hosted of views?.hosted.find(OFFSET_SUMS)?.partitions ?? []) {
      if (!hosted?.projection) continue;
      if (!this.swarm.isUpgraded) this.foundingLevel.projected(id, hosted.projection);
      this.sameOutcomes.projected(id, this.references.get(this.things[hosted.partition].group)!, hosted.projection);
    }
  }

  /** Makes one client's stale reads through a random gateway. */
  private checkMonotonicReads(): void {
    const { up, monotonicReads } = this;
    if (up.length === 0) return;
    const { id, gateway } = up[this.rng.nextU32() % up.length];
    for (const { partition } of this.things) {
      const after = asOffset(monotonicReads.offsetOf(partition));
      void gateway?.reads.get(SYSTEM_USER, THINGS, Buffer.from(this.probes[partition]), { kind: 'stale', after }).then(
        ({ position }) => checkInPromise(() => monotonicReads.answered(partition, after, position, id)),
        () => undefined,
      );
    }
  }

  /** Reads a key of every partition through one machine's gateway. */
  private checkFreshReads({ id, life, gateway }: Machine): void {
    const isBounded = this.rng.nextU32() % 2 === 0;
    for (const { group, partition } of this.things) {
      const key = Buffer.from(this.probes[partition]);
      const check = this.freshReads.asked(`${id}, life ${life}`, this.record(group), this.queue.now, isBounded);
      const consistency = isBounded
        ? ({ kind: 'bounded', maxLagMs: LAG_MS_MAX } as const)
        : ({ kind: 'stale' } as const);
      void gateway?.reads.get(SYSTEM_USER, THINGS, key, consistency).then(
        ({ position }) => checkInPromise(() => check(position.offset)),
        () => undefined,
      );
    }
  }

  private checkView(machine: Machine, { topic, partitions }: ViewStats): void {
    // The topic of the consumer groups is checked through the answers to their members.
    if (topic !== EVENTS && topic !== THINGS) return;
    for (const stats of partitions) {
      const { group } = topic === EVENTS ? this.events : this.things[stats.partition];
      const reference = topic === EVENTS ? this.limited! : this.references.get(group)!;
      checkInPromise(() => {
        this.durableReads.host(machine.id, this.record(group), stats);
        this.equalDigests.host(machine.id, reference, stats);
      });
    }
  }

  /** Runs the final checks of histories, writes and views. The cluster must have converged. */
  end(): void {
    this.forwardedExpiries.end();
    this.publishedRows.end();
    this.streams?.check();
    this.chain?.check();
    this.transactions?.check();
    this.archiveLosses.end();
    for (const machine of this.machines) {
      if (machine.hasLostFirstDisk) for (const replica of machine.replicas) this.keptAcknowledgements.outcast(replica);
      if (machine.unusable !== null) continue;
      for (const reference of this.references.values()) this.compare(machine, reference);
      if (this.swarm.archive !== 'none') this.checkRemovedEntries(machine);
    }
    // The reads above need time, more of it if they ask the archive.
    this.run(this.swarm.archive === 'none' ? 1 : ARCHIVE_ANSWER_MS);
    this.linearizability.end();
    this.viewIsFold.end();
    this.exactlyOnce.end();
    this.trueOutcomes.end();
  }

  /** Checks that a host that has applied the whole log finds every expired entry, in memory or in its archive. */
  private checkRemovedEntries(machine: Machine): void {
    const { views } = machine;
    for (const text of views === null ? [] : this.removedEntries.keys()) {
      const key = Buffer.from(text);
      const partition = partitionOf(key, this.swarm.partitions);
      const { model } = this.references.get(this.things[partition].group)!;
      const at = { offset: asOffset(0), time: null };
      void views!.reader.getOrRemoved({ view: THINGS, partition, key, at, timeoutMs: 1000 }).then(
        (read) => {
          if (read.position.offset !== model.offset) return;
          this.removedEntries.looked(text, read, this.queue.now, `the host on node ${machine.id}`);
        },
        // The archive's answer may also be lost.
        () => undefined,
      );
    }
    this.queue.settle();
  }

  private compare(machine: Machine, reference: ReferenceView): void {
    void machine.views?.reader
      .page({
        view: THINGS,
        partition: reference.partition,
        selection: { kind: 'scan', prefix: Buffer.alloc(0) },
        after: null,
        limit: 1_000_000,
        bytesMax: Number.MAX_SAFE_INTEGER,
        values: true,
        at: { offset: 0 as never, time: null },
        timeoutMs: 1000,
      })
      .then(
        ({ entries, position }) => {
          if (position.offset !== reference.model.offset) return;
          const isScripted = ({ key }: Entry): boolean => key.toString('latin1').startsWith(SCRIPTED_PREFIX);
          this.scripts.entries(machine.id, reference.partition, entries.filter(isScripted));
          const others = entries.filter((entry) => !isScripted(entry));
          this.viewIsFold.entries(machine.id, reference, others);
        },
        // The host does not know the topic: see docs/correctness.md, limits.
        () => undefined,
      );
    this.queue.settle();
  }
}
