import {
  GROUPS_TOPIC,
  META_GROUP,
  TidelineError,
  asOffset,
  retryDelayMs,
  systemClock,
  systemScheduler,
  isTidelineError,
  toTidelineError,
  withMedian,
  type Clock,
  type GroupId,
  type LogTime,
  type NodeId,
  type Offset,
  type Rng,
  type Scheduler,
  type ConfiguredTopicChanges,
  type WithConfigs,
  type TopicSettings,
} from '#kernel';
import { DeadlineWheel, forwarded } from '#net';
import {
  channelServiceV1,
  clusterServiceV1,
  groupServiceV1,
  rosterServiceV1,
  logBackupServiceV1,
  scriptServiceV1,
  type Bookmark,
  type ActiveProducer,
  type Recovery,
  type RecoveryRequest,
  type ScriptRunRequest,
} from '#wire';
import { ignoreElements, merge, tap, type Observable } from 'rxjs';
import type { HoldCalls } from './append-holds.js';
import { backupLogCalls, type BackupLogCalls } from './backup-log.js';
import { BarrierGate } from './barrier-gate.js';
import { ClusterMap } from './cluster-map.js';
import type { ClusterAdmin, ClusterDescription, PartitionDescription, PartitionLeader } from './cluster-admin.js';
import type {
  AppendOptions,
  AppendResult,
  Barrier,
  BarrierOptions,
  BookmarkedLog,
  CommandLog,
  FetchResult,
  LogExtent,
  LogTopic,
  ProducerSessions,
  LogReadOptions,
  TailChunk,
  Target,
} from './command-log.js';
import { PageUnpacker, unpackedTail } from './unpacked-reads.js';
import { followTail, startAfterControl, type TailSource } from './following-tail.js';
import { LeaderAppends } from './leader-appends.js';
import { LeaderCalls, METADATA, type Call } from './leader-calls.js';
import type { LogNodeDirectory } from './log-node-directory.js';
import type { LogNode } from './log-node.js';
import type { LogPorts } from './log-ports.js';
import { REQUEST_TIMEOUT_MS } from './remote-log-node.js';
import { TopicMap } from './topic-map.js';
import { listOpenTransactions } from './open-transactions.js';

export const APPEND_TIMEOUT_MS = 10_000;
/** Time limit of one attempt at a repeatable call, ms. After it the leader is looked up again. */
export const ATTEMPT_TIMEOUT_MS = 3_000;
export const DESCRIBE_POLL_MS = 1_000;
/** A beat is useless once the next one is due. */
export const BEAT_TIMEOUT_MS = 1_000;
/**
 * The search for a leader that gives the status is short, so that a missing leader is reported soon. The answer has its own time, because
 * a new leader first waits up to 2.5 s for the beat of every node.
 */
const CONTROLLER_LIMITS: Readonly<Record<string, Omit<Call<never>, 'repeatable' | 'run'>>> = {
  beat: { timeoutMs: BEAT_TIMEOUT_MS },
  status: { timeoutMs: 3_000, attemptMs: 4_000, afterSilenceMs: 2_000 },
};
export const TAIL_CREDIT_BYTES = 4 * 1024 * 1024;
/** Recovery takes long, because it waits for the nodes of the lost region to answer. */
const RECOVERY_TIMEOUT_MS = 25_000;
/** A fetch that waits its whole time may take this much longer. */
const FETCH_SLACK_MS = 3_000;
/** The longest wait for a replica to apply a deletion of records. */
const DELETION_WAIT_MS = 3_000;
const DELETION_POLL_MS = 10;

const GROUPS: Target = { topic: GROUPS_TOPIC, partition: 0 };

export interface RoutingCommandLogOptions {
  readonly directory: LogNodeDirectory;
  readonly rng: Rng;
  readonly clock?: Clock;
  readonly scheduler?: Scheduler;
  /** Default time limit of a call, retries included, ms. */
  readonly timeoutMs?: number;
  readonly attemptTimeoutMs?: number;
  readonly pollMs?: number;
  /** Region to read from when this process has no log node. */
  readonly region?: string;
}

/** The command log over log nodes, in this process or across TCP. */
export class RoutingCommandLog implements CommandLog, ProducerSessions, BookmarkedLog, ClusterAdmin {
  private readonly clock: Clock;
  private readonly scheduler: Scheduler;
  private readonly rng: Rng;
  private readonly timeoutMs: number;
  private readonly attemptTimeoutMs: number;
  private readonly directory: LogNodeDirectory;
  private readonly deadlines: DeadlineWheel;
  private readonly map: ClusterMap;
  /** The gates by topic (by its id, where that is given), then by partition. */
  private readonly gates = new TopicMap<BarrierGate[]>(this);
  private readonly untimedGates = new TopicMap<BarrierGate[]>(this);
  private readonly unpacker = new PageUnpacker();
  private readonly calls: LeaderCalls;
  private readonly appends: LeaderAppends;

  readonly controller = forwarded(clusterServiceV1, (callOn, name) =>
    this.calls.onLeader(METADATA, {
      ...(CONTROLLER_LIMITS[name] ?? { timeoutMs: this.timeoutMs }),
      repeatable: true,
      run: (node) => callOn(node.controller),
    }),
  );

  /** A message that may have been delivered is not sent again. */
  readonly channels = forwarded(channelServiceV1, (callOn, name) =>
    this.calls.onLeader(METADATA, {
      timeoutMs: ATTEMPT_TIMEOUT_MS,
      repeatable: name !== 'publish',
      run: (node) => callOn(node.channels),
    }),
  );

  /** Group calls are safe to repeat, because the coordinator recognises a member by its id. */
  readonly groups = forwarded(groupServiceV1, (callOn, name) =>
    this.calls.onLeader(GROUPS, {
      timeoutMs: this.timeoutMs,
      repeatable: true,
      hasKey: name === 'runInRound',
      run: (node) => callOn(node.groups),
    }),
  );

  /** An announcement is useless once the next one is due, like a beat. */
  readonly roster = forwarded(rosterServiceV1, (callOn, name) =>
    this.calls.onLeader(name === 'announce' ? METADATA : GROUPS, {
      timeoutMs: name === 'announce' ? BEAT_TIMEOUT_MS : ATTEMPT_TIMEOUT_MS,
      repeatable: true,
      run: (node) => callOn(node.roster),
    }),
  );

  /** A script is sent once, and its gateway decides whether to repeat it. The attempt gets a long timeout, because it may queue behind many scripts. */
  readonly scripts = forwarded(scriptServiceV1, (callOn, _name, request) => {
    const { view: topic, partition } = request as ScriptRunRequest;
    return this.calls.onLeader(
      { topic, partition },
      {
        timeoutMs: 0,
        attemptMs: REQUEST_TIMEOUT_MS,
        repeatable: false,
        run: (node) => callOn(node.scripts),
      },
    );
  });

  readonly holds: HoldCalls = {
    hold: (target, key, msMax) => this.holdAppends(target, key, true, msMax),
    release: (target, key) => this.holdAppends(target, key, false),
  };

  readonly ports: LogPorts = {
    log: this,
    cluster: this,
    sessions: this,
    bookmarks: this,
    transactions: { openTransactions: () => listOpenTransactions(this.calls, this.map) },
    channels: this.channels,
    groups: this.groups,
    roster: this.roster,
    scripts: this.scripts,
    holds: this.holds,
    backups: forwarded(logBackupServiceV1, (callOn) =>
      callOn(backupLogCalls(this, this.calls, this.map)),
    ) as BackupLogCalls,
  };

  constructor(options: RoutingCommandLogOptions) {
    this.clock = withMedian(options.clock ?? systemClock, () => this.medianMs);
    this.scheduler = options.scheduler ?? systemScheduler;
    this.rng = options.rng;
    this.timeoutMs = options.timeoutMs ?? APPEND_TIMEOUT_MS;
    this.attemptTimeoutMs = options.attemptTimeoutMs ?? ATTEMPT_TIMEOUT_MS;
    this.directory = options.directory;
    this.deadlines = new DeadlineWheel(this.clock, this.scheduler);
    this.map = new ClusterMap({
      directory: options.directory,
      clock: this.clock,
      scheduler: this.scheduler,
      rng: this.rng,
      deadlines: this.deadlines,
      pollMs: options.pollMs ?? DESCRIBE_POLL_MS,
      describeTimeoutMs: this.attemptTimeoutMs,
      region: options.region ?? '',
    });
    this.calls = new LeaderCalls({
      map: this.map,
      clock: this.clock,
      scheduler: this.scheduler,
      rng: this.rng,
      deadlines: this.deadlines,
      attemptTimeoutMs: this.attemptTimeoutMs,
      describe: () => this.controller.describe(),
    });
    this.appends = new LeaderAppends({ map: this.map, calls: this.calls, clock: this.clock });
  }

  /** The median of the cluster's clocks; null until a node has told it. */
  get medianMs(): number | null {
    return this.map.medianMs;
  }

  get changes(): Observable<ClusterDescription> {
    return this.map.changes;
  }

  describe(): ClusterDescription {
    return this.map.current;
  }

  refresh(): Promise<void> {
    return this.map.refreshPreferred();
  }

  catchUp(): Promise<void> {
    return this.map.catchUp();
  }

  untilApplied(offset: Offset): Promise<void> {
    return this.calls.untilApplied(offset);
  }

  leaderOf(target: Target): PartitionLeader {
    return this.map.leaderOf(target);
  }

  get topics(): readonly LogTopic[] {
    return this.map.topics;
  }

  get topicChanges(): Observable<readonly LogTopic[]> {
    return this.map.topicChanges;
  }

  async topic(name: string): Promise<LogTopic> {
    await this.calls.lookUp({ topic: name, partition: 0 });
    return this.map.topic(name);
  }

  async createTopic(name: string, settings: TopicSettings & WithConfigs): Promise<void> {
    await this.controller.createTopic({ name, ...settings });
    await this.calls.refreshTopics();
    // A partition takes writes when its first leader has proved that it leads.
    const { partitions } = this.map.topic(name);
    const led = Array.from({ length: partitions }, (_, partition) => this.barrier({ topic: name, partition }));
    await Promise.all(led).catch((cause: unknown) => {
      const message = `topic ${name} is created and has no leader yet`;
      throw new TidelineError('no-leader', message, { outcome: 'unknown', cause });
    });
    await this.untilApplied(this.map.current.metadataOffset);
  }

  async alterTopic(name: string, changes: ConfiguredTopicChanges): Promise<void> {
    const { copies = null, retention = null, regions = null, spread = null, reads = null, configs } = changes;
    await this.controller.alterTopic({
      ...changes,
      group: await this.firstGroupOf(name),
      copies,
      retention,
      regions,
      spread,
      reads,
      ...(configs && { configs }),
    });
    await this.calls.refreshTopics();
    await this.untilApplied(this.map.current.metadataOffset);
  }

  async deleteTopic(name: string): Promise<void> {
    await this.controller.deleteTopic({ group: await this.firstGroupOf(name) });
    await this.calls.refreshTopics();
    await this.untilApplied(this.map.current.metadataOffset);
  }

  async historyOf(id: NodeId): Promise<Buffer> {
    const node = this.map.nodeById(id);
    if (node === null) throw new TidelineError('not-a-member', `node ${id} has no log service that can be asked`);
    return this.calls.within(ATTEMPT_TIMEOUT_MS, node.history());
  }

  /** The metadata may have no leader, so any node is asked, this one first. */
  async recover(request: RecoveryRequest): Promise<Recovery> {
    let error: unknown = new TidelineError('no-leader', 'no log node is known');
    for (const node of this.map.logNodes) {
      try {
        return await this.calls.within(RECOVERY_TIMEOUT_MS, node.recovery.recover(request));
      } catch (thrown) {
        error = thrown;
        if (!isTidelineError(thrown, 'connection-lost') || thrown.outcome === 'unknown') break;
      }
    }
    throw error;
  }

  /** Commands name a topic by its first group, so that a retry cannot reach a later topic of the same name. */
  private async firstGroupOf(topic: string): Promise<GroupId> {
    const target = { topic, partition: 0 };
    await this.calls.lookUp(target);
    return this.map.partition(target).group;
  }

  append(target: Target, batch: Buffer, options: AppendOptions = {}): Promise<AppendResult> {
    return this.appends.append(target, batch, options, options.timeoutMs ?? this.timeoutMs);
  }

  untilPartitions(topic: string, partitions: number, timeoutMs = this.timeoutMs): Promise<void> {
    return this.appends.untilPartitions(topic, partitions, timeoutMs);
  }

  openSession(target: Target): Promise<number> {
    // Retrying is safe: a session whose id was lost is never used, and expires.
    return this.calls.onLeader(target, {
      timeoutMs: this.timeoutMs,
      repeatable: true,
      run: (node, group) => node.openSession(group),
    });
  }

  bookmark(target: Target, writer: number, fencedAt?: number): Promise<Bookmark> {
    return this.calls.onLeader(target, {
      timeoutMs: this.timeoutMs,
      repeatable: true,
      run: (node, group) => node.bookmark(group, writer, fencedAt),
    });
  }

  extent(target: Target, options: { readonly timeoutMs?: number } = {}): Promise<LogExtent> {
    return this.calls.onLeader(target, {
      timeoutMs: options.timeoutMs ?? this.timeoutMs,
      repeatable: true,
      run: (node, group) => node.extent(group),
    });
  }

  offsetAtTime(target: Target, time: LogTime): Promise<Offset> {
    return this.calls.onLeader(target, {
      timeoutMs: this.timeoutMs,
      repeatable: true,
      run: (node, group) => node.offsetAtTime(group, time),
    });
  }

  async deleteBefore(target: Target, offset: Offset): Promise<void> {
    await this.calls.onLeader(target, {
      timeoutMs: this.timeoutMs,
      repeatable: true,
      run: (node, group) => node.deleteBefore(group, offset),
    });
    // Any replica serves readers, and each applies the deletion in its own time.
    const partition = this.map.partition(target);
    const endMs = this.clock.monotonicMs() + DELETION_WAIT_MS;
    const untilApplied = async (node: LogNode): Promise<void> => {
      while ((await node.extent(partition.group)).firstOffset < offset && this.clock.monotonicMs() < endMs)
        await this.calls.sleep(DELETION_POLL_MS);
    };
    const replicas = this.map.replicasOf(partition);
    await Promise.allSettled(replicas.map((node) => this.calls.within(DELETION_WAIT_MS, untilApplied(node))));
  }

  producersOf(target: Target): Promise<readonly ActiveProducer[]> {
    return this.calls.onLeader(target, {
      timeoutMs: this.timeoutMs,
      repeatable: true,
      run: (node, group) => node.producers(group),
    });
  }

  private holdAppends(target: Target, key: Buffer, isHeld: boolean, msMax?: number): Promise<void> {
    return this.calls.attempt(target, this.attemptTimeoutMs, (node, group) =>
      node.holdAppends(group, key, isHeld, msMax),
    );
  }

  transferLeadership(target: Target, to: NodeId): Promise<void> {
    return this.calls.onLeader(target, {
      timeoutMs: this.timeoutMs,
      repeatable: false,
      run: (node, group) => node.transferLeadership(group, to),
    });
  }

  barrier(target: Target, { timeoutMs = this.timeoutMs, isUntimed = false }: BarrierOptions = {}): Promise<Barrier> {
    // A read of a known topic costs one promise only.
    if (!this.calls.isClosed && this.map.has(target)) return this.gate(target, isUntimed).wait(timeoutMs);
    return this.lookUpBarrier(target, timeoutMs, isUntimed);
  }

  private async lookUpBarrier(target: Target, timeoutMs: number, isUntimed: boolean): Promise<Barrier> {
    this.calls.assertOpen();
    await this.calls.lookUp(target);
    return this.gate(target, isUntimed).wait(timeoutMs);
  }

  private gate(target: Target, isUntimed: boolean): BarrierGate {
    const topic = target.id ?? target.topic;
    const ofKind = isUntimed ? this.untimedGates : this.gates;
    let gates = ofKind.get(topic);
    if (gates === undefined) ofKind.set(topic, (gates = []));
    return (gates[target.partition] ??= this.gateFor(target, isUntimed));
  }

  private gateFor(target: Target, isUntimed: boolean): BarrierGate {
    return new BarrierGate({
      clock: this.clock,
      scheduler: this.scheduler,
      deadlines: this.deadlines,
      ask: () =>
        this.calls.attempt(target, this.attemptTimeoutMs, async (node, group) => {
          const barrier = await node.barrier(group, { isUntimed });
          this.map.learnLeader(group, barrier);
          return barrier;
        }),
      retryAfterMs: (error, attempt) => this.calls.retryAfterMs(error, attempt),
      cluster: this.map,
    });
  }

  async fetch(
    asked: Target,
    from: Offset,
    options: { readonly maxBytes: number; readonly maxWaitMs: number } & LogReadOptions,
  ): Promise<FetchResult> {
    this.calls.assertOpen();
    const target = await this.calls.lookUp(asked);
    const deadline = this.clock.monotonicMs() + options.maxWaitMs + this.timeoutMs;
    const refusedBy = new Set<LogNode>();
    let rejection: TidelineError | null = null;
    let asksLeader = options.prefersLeader === true;
    for (let attempt = 0; ; attempt++) {
      const partition = this.map.has(target) ? this.map.partition(target) : null;
      // Each replica trims its own log, so an offset is gone only when all replicas have trimmed it.
      const replicas = (partition ? this.map.replicasOf(partition) : []).filter((replica) => !refusedBy.has(replica));
      const { node: leader } = this.map.leaderOf(target);
      const node: LogNode | null =
        replicas.find(({ id }) => asksLeader && id === leader) ?? replicas.at(attempt % replicas.length) ?? null;
      asksLeader = false;
      let error: TidelineError;
      if (node === null || partition === null) {
        error = new TidelineError('not-ready', `no replica of ${target.topic}/${target.partition} can be reached`);
      } else {
        try {
          const { group } = partition;
          const stored = node.fetch(group, from, {
            ...options,
            maxBytes: this.unpacker.storedBytesFor(group, options.maxBytes),
          });
          const page = await this.calls.within(options.maxWaitMs + FETCH_SLACK_MS, stored);
          if (!options.isCommitted || page.commitOffset >= from)
            return this.unpacker.unpack(group, page, options.maxBytes);
          asksLeader = node.id !== leader;
          error = new TidelineError(
            'not-ready',
            `no replica of ${target.topic}/${target.partition} gives offset ${from} yet`,
          );
        } catch (thrown) {
          error = toTidelineError(thrown);
        }
        const start = options.isForReader ? startAfterControl(error, from) : null;
        // The log may end before its start, if all of it is trimmed.
        if (start !== null) return this.fetch(target, start, { ...options, isCommitted: false });
        if (error.code === 'offset-out-of-range') {
          refusedBy.add(node);
          rejection = error;
          if (replicas.length === 1 || error.details['isDeleted'] === true) throw error;
          continue;
        } else if (!error.retriable && error.code !== 'storage-damaged') {
          throw error;
        }
      }
      // A replica that is gone for good never answers, so at the deadline another replica's rejection counts.
      if (this.calls.isClosed || this.clock.monotonicMs() >= deadline) throw rejection ?? error;
      void this.map.refresh();
      await this.calls.sleep(retryDelayMs(attempt, { rng: this.rng }));
    }
  }

  /** Tails the log of the topic that has the name now, and stays with it if a later topic gets the name. */
  tail(
    asked: Target,
    from: Offset,
    options: { readonly creditBytes?: number } & LogReadOptions = {},
  ): Observable<TailChunk> {
    let target: Target | null = null;
    const partition = (): PartitionDescription => this.map.partition(target!);
    // The tail fails as soon as its topic is deleted.
    const deletion = this.topicChanges.pipe(
      tap(() => target !== null && partition()),
      ignoreElements(),
    );
    const tail = followTail(
      {
        ...this.tailSource,
        replicas: () => this.map.replicasOf(partition()),
        open: (node, position, creditBytes) => node.tail(partition().group, position, { ...options, creditBytes }),
        prepare: async () => {
          target = await this.calls.lookUp(asked);
        },
      },
      from,
      options.creditBytes ?? TAIL_CREDIT_BYTES,
      options,
    );
    return merge(unpackedTail(tail, options.creditBytes ?? TAIL_CREDIT_BYTES), deletion);
  }

  get metadata(): Observable<TailChunk> {
    return followTail(
      {
        ...this.tailSource,
        replicas: () => this.map.logNodes,
        open: (node, position, creditBytes) => node.tail(META_GROUP, position, { creditBytes }),
        prepare: () => Promise.resolve(),
      },
      asOffset(1),
      TAIL_CREDIT_BYTES,
    ).pipe(
      // A process without a log node would otherwise learn of changed topics only by its next poll.
      tap(() => this.directory.local === null && void this.map.refreshPreferred()),
    );
  }

  private get tailSource(): Pick<TailSource, 'broken' | 'rng' | 'scheduler' | 'onClose'> {
    return {
      broken: () => void this.map.refresh(),
      rng: this.rng,
      scheduler: this.scheduler,
      onClose: (listener) => this.calls.onClose(listener),
    };
  }

  async close(): Promise<void> {
    if (this.calls.isClosed) return;
    this.calls.close();
    this.map.close();
    await this.directory.close();
  }
}
