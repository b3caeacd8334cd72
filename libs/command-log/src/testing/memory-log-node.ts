import {
  THIS_PROGRAM,
  LINEARIZABLE_READS,
  META_GROUP,
  NO_NODE,
  PARTITIONS_MAX,
  TidelineError,
  VIEW_DEFAULTS,
  asGroupId,
  asLogTime,
  asNodeId,
  asOffset,
  asPartitionId,
  assert,
  systemClock,
  systemScheduler,
  type Clock,
  type GroupId,
  type LogTime,
  type NodeId,
  type Offset,
  type Retention,
  type Scheduler,
  type TopicReads,
  type TopicSettings,
  type WithConfigs,
  withConfigs,
} from '#kernel';
import { encodeBatch, batchLastOffset, forEachBatch, type Bookmark, rosterServiceV1, type RecordInput } from '#wire';
import { Observable } from 'rxjs';
import { LateService } from '#net';
import { ChannelHub } from '../channels.js';
import type { ClusterDescription, TopicDescription } from '../cluster-admin.js';
import type { FetchResult, LogExtent, TailChunk } from '../command-log.js';
import type { GroupCalls } from '../groups.js';
import { AppendHolds } from '../append-holds.js';
import { lateGroups, lateRecovery, lateScripts, type LocalNode } from '../late-services.js';
import type { LogNode, NodeAppendResult, NodeBarrier } from '../log-node.js';
import { MemoryController, MemoryMetadata } from './memory-controller.js';
import { MemoryLog } from './memory-log.js';

const CHUNK_BYTES = 64 * 1024;

export interface MemoryTopic extends WithConfigs {
  readonly name: string;
  readonly partitions?: number;
  readonly copies?: number;
  readonly retention?: Retention;
  readonly regions?: readonly string[];
  readonly reads?: TopicReads;
  readonly expiredTo?: string;
  readonly compact?: boolean;
  /** Settings that are left out have their defaults. */
  readonly view?: Partial<TopicSettings['view']>;
}

/** Log nodes that share their logs without Raft: every write is replicated at once. Leaders move when a test says so. */
export class MemoryLogCluster {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly nodes: readonly MemoryLogNode[];
  readonly metadata = new MemoryMetadata();
  readonly logs = new Map<GroupId, MemoryLog>();
  topics: (Omit<TopicSettings, 'partitions'> &
    WithConfigs & { readonly name: string; readonly intake?: string; readonly groups: readonly GroupId[] })[] = [];
  nextGroup = 1;
  /** The program that every node runs, which decides the cluster's level. */
  program = THIS_PROGRAM;

  constructor(
    options: {
      readonly nodes?: number;
      readonly topics?: readonly MemoryTopic[];
      readonly clock?: Clock;
      readonly scheduler?: Scheduler;
    } = {},
  ) {
    this.clock = options.clock ?? systemClock;
    this.scheduler = options.scheduler ?? systemScheduler;
    this.nodes = Array.from({ length: options.nodes ?? 1 }, (_, i) => new MemoryLogNode(asNodeId(i + 1), this));
    this.metadata.leader = this.nodes[0].id;
    this.logs.set(META_GROUP, new MemoryLog(META_GROUP, this.clock, this.nodes[0].id));
    for (const topic of options.topics ?? []) this.createTopic(topic);
  }

  createTopic({
    name,
    partitions = 1,
    copies,
    retention,
    regions,
    reads,
    view,
    configs,
    compact,
    expiredTo,
  }: MemoryTopic): void {
    assert(partitions >= 1 && partitions <= PARTITIONS_MAX, `a topic has 1 to ${PARTITIONS_MAX} partitions`);
    const groups = Array.from({ length: partitions }, () => {
      const group = asGroupId(this.nextGroup++);
      this.logs.set(group, new MemoryLog(group, this.clock, this.nodes[0].id));
      return group;
    });
    this.topics.push({
      name,
      groups,
      copies: copies ?? this.nodes.length,
      retention: retention ?? { ms: null, bytes: null },
      regions: regions ?? [],
      spread: false,
      reads: reads ?? LINEARIZABLE_READS,
      view: { kind: 'map', ...VIEW_DEFAULTS, ...view },
      ...withConfigs(configs),
      ...(compact && { compact }),
      ...(expiredTo !== undefined && { expiredTo }),
    });
    this.recordChange();
  }

  /** Appends to the log of group 0. The topics are kept beside that log, so their changes are empty records. */
  recordChange(record: RecordInput = { value: null }): Offset {
    const { lastOffset } = this.logs.get(META_GROUP)!.append(encodeBatch([record], { createTime: 0 }));
    return (this.metadata.offset = lastOffset);
  }

  /** The log of a partition. @throws when there is none */
  log(topic: string, partition = 0): MemoryLog {
    const group = this.topics.find((candidate) => candidate.name === topic)?.groups[partition];
    assert(group !== undefined, 'no such partition');
    return this.logs.get(group)!;
  }

  /** Makes the node the leader of every partition. NO_NODE leaves them without a leader. */
  elect(node: NodeId): void {
    this.metadata.leader = node;
    for (const log of this.logs.values()) {
      if (node === NO_NODE) log.leader = NO_NODE;
      else log.elect(node);
    }
  }
}

/** A log node in memory, with real batches, offsets, log times and sessions, and with injectable faults. */
export class MemoryLogNode implements LogNode, LocalNode {
  /** While true, calls and tails fail with `connection-lost`, as if the process were gone. */
  private down = false;
  /** Number of coming appends that take effect but lose their answer. */
  private answersToLose = 0;
  /** Number of offsets by which this node's commit offset lags. */
  private lag = 0;
  private readonly pendingAborts = new Set<(error: TidelineError) => void>();
  /** Number of calls to this node, by method. */
  readonly calls = { append: 0, fetch: 0, tail: 0, barrier: 0, describe: 0 };
  openTails = 0;
  /** Bytes delivered to tails. */
  bytesRead = 0;
  /** The node's addresses, by service. */
  readonly addresses: Record<string, string> = {};
  readonly controller: MemoryController;
  readonly channels: ChannelHub;
  readonly groupService: LocalNode['groupService'];
  readonly groups: GroupCalls;
  readonly roster = new LateService(
    rosterServiceV1,
    () => new TidelineError('method-not-allowed', 'these nodes keep no roster'),
  ).calls;
  readonly scriptService = lateScripts();
  readonly scripts = this.scriptService.calls;
  readonly recovery = lateRecovery().calls;
  private readonly holds: AppendHolds;

  constructor(
    readonly id: NodeId,
    private readonly cluster: MemoryLogCluster,
  ) {
    this.holds = new AppendHolds(cluster.scheduler);
    this.groupService = lateGroups(id);
    this.groups = this.groupService.calls;
    this.controller = new MemoryController(this, cluster);
    this.channels = new ChannelHub({
      clock: cluster.clock,
      scheduler: cluster.scheduler,
      assertLeads: () => void this.controller.leading(),
    });
  }

  split(): Promise<never> {
    return Promise.reject(new TidelineError('method-not-allowed', 'logs in memory are not split'));
  }

  history(): Promise<Buffer> {
    return Promise.resolve(Buffer.from('{}'));
  }

  get isDown(): boolean {
    return this.down;
  }

  stop(): void {
    this.down = true;
    for (const abort of this.pendingAborts) abort(connectionLost());
  }

  start(): void {
    this.down = false;
  }

  loseAnswers(count: number): void {
    this.answersToLose = count;
  }

  lagBehind(offsets: number): void {
    this.lag = offsets;
    for (const log of this.cluster.logs.values()) log.changed();
  }

  append(group: GroupId, batch: Buffer): Promise<NodeAppendResult> {
    return this.holds.pass(group, batch, () => this.appendNow(group, batch));
  }

  async holdAppends(group: GroupId, key: Buffer, isHeld: boolean, msMax?: number): Promise<void> {
    if (isHeld) await this.holds.hold(group, key, msMax);
    else this.holds.release(group, key);
  }

  private async appendNow(group: GroupId, batch: Buffer): Promise<NodeAppendResult> {
    this.calls.append++;
    const log = this.leading(group);
    const result = log.append(batch);
    if (this.answersToLose > 0) {
      this.answersToLose--;
      throw connectionLost();
    }
    await this.committed(log, result.lastOffset);
    return result;
  }

  async openSession(group: GroupId): Promise<number> {
    const log = this.leading(group);
    const session = log.openSession();
    await this.committed(log, asOffset(session));
    return session;
  }

  async barrier(group: GroupId): Promise<NodeBarrier> {
    this.calls.barrier++;
    const log = this.leading(group);
    const now = this.cluster.clock.wallMs();
    if (now > log.lastLogTime + 1_000) log.timeRecord();
    const time = asLogTime(Math.max(now, log.lastLogTime));
    await this.committed(log, log.commitOffset);
    const held = log.transactions.heldAt(log.commitOffset);
    return { offset: log.commitOffset, time, term: log.term, node: this.id, ...(held && { held }) };
  }

  async bookmark(group: GroupId, writer: number): Promise<Bookmark> {
    return this.leading(group).bookmark(writer);
  }

  /** These nodes have no views to wait for, so whole batches are trimmed at once. */
  async deleteBefore(group: GroupId, offset: Offset): Promise<void> {
    this.leading(group).trimBefore(offset);
  }

  base(): Promise<never> {
    return Promise.reject(new TidelineError('method-not-allowed', 'these nodes take no backups'));
  }

  producers(): Promise<never> {
    return Promise.reject(new TidelineError('method-not-allowed', 'these nodes do not list their producers'));
  }

  async openTransactions(): ReturnType<LogNode['openTransactions']> {
    if (this.down) throw connectionLost();
    const led = [...this.cluster.logs.values()].filter(({ leader }) => leader === this.id);
    return led.flatMap(({ group, transactions }) => transactions.open.map((open) => ({ group, ...open })));
  }

  async offsetAtTime(group: GroupId, time: LogTime): Promise<Offset> {
    return this.leading(group).offsetAtTime(time);
  }

  async transferLeadership(group: GroupId, to: NodeId): Promise<void> {
    const log = this.leading(group);
    if (!this.cluster.nodes.some((node) => node.id === to)) throw new TidelineError('not-a-member', `no node ${to}`);
    log.elect(to);
  }

  async changeMembers(): Promise<void> {
    throw new TidelineError('bad-request', 'the members of a partition in memory are fixed');
  }

  async fetch(
    group: GroupId,
    from: Offset,
    options: { readonly maxBytes: number; readonly maxWaitMs: number },
  ): Promise<FetchResult> {
    this.calls.fetch++;
    const log = this.hosting(group);
    assertInLog(log, from);
    if (from > this.visible(log) && options.maxWaitMs > 0) await this.waitForRecords(log, from, options.maxWaitMs);
    const batches = this.read(log, from, options.maxBytes);
    return {
      batches,
      nextOffset: nextAfter(batches, from),
      commitOffset: this.visible(log),
      logStartOffset: log.logStartOffset,
    };
  }

  tail(group: GroupId, from: Offset, options: { readonly creditBytes: number }): Observable<TailChunk> {
    return new Observable((subscriber) => {
      this.calls.tail++;
      let log: MemoryLog;
      try {
        log = this.hosting(group);
        assertInLog(log, from);
      } catch (error) {
        subscriber.error(error);
        return undefined;
      }
      let position = from;
      let credit = options.creditBytes;
      let scheduled = false;
      const wake = (): void => {
        if (scheduled) return;
        scheduled = true;
        this.cluster.scheduler.defer(pump);
      };
      const pump = (): void => {
        scheduled = false;
        while (!subscriber.closed && credit > 0 && position <= this.visible(log)) {
          const batches = this.read(log, position, CHUNK_BYTES);
          if (batches.length === 0) return;
          position = nextAfter(batches, position);
          credit -= batches.length;
          this.bytesRead += batches.length;
          let released = false;
          subscriber.next({
            batches,
            nextOffset: position,
            commitOffset: this.visible(log),
            release: () => {
              if (released) return;
              released = true;
              credit += batches.length;
              wake();
            },
          });
        }
      };
      const abort = (error: TidelineError): void => subscriber.error(error);
      this.pendingAborts.add(abort);
      const forget = log.onChange(wake);
      this.openTails++;
      wake();
      return () => {
        this.openTails--;
        this.pendingAborts.delete(abort);
        forget();
      };
    });
  }

  async extent(group: GroupId): Promise<LogExtent> {
    const { logStartOffset: firstOffset, commitOffset, transactions } = this.leading(group);
    return { firstOffset, lastOffset: transactions.stableOffset(commitOffset) };
  }

  async describe(): Promise<ClusterDescription> {
    this.calls.describe++;
    if (this.down) throw connectionLost();
    const { nodes, topics, logs, program } = this.cluster;
    const replicas = nodes.map((node) => node.id);
    return {
      clusterId: 'memory',
      level: program.level,
      node: this.id,
      metadataOffset: asOffset(this.cluster.metadata.offset),
      nextGroup: asGroupId(this.cluster.nextGroup),
      nodes: nodes.map((node) => ({
        id: node.id,
        addresses: { ...node.addresses },
        region: '',
        alive: !node.down,
        program,
      })),
      topics: topics.map(({ groups, ...settings }): TopicDescription => ({
        ...settings,
        partitions: groups.map((group, partition) => {
          const log = logs.get(group)!;
          return {
            partition: asPartitionId(partition),
            group,
            leader: log.leader,
            term: log.term,
            replicas,
            learners: [],
            hosts: replicas,
            nextHosts: [],
          };
        }),
      })),
    };
  }

  private visible(log: MemoryLog): Offset {
    return log.transactions.stableOffset(asOffset(Math.max(0, log.commitOffset - this.lag)));
  }

  private read(log: MemoryLog, from: Offset, bytesMax: number): Buffer {
    return log.transactions.aborted.hiddenIn(log.read({ from, to: this.visible(log), bytesMax }));
  }

  private hosting(group: GroupId): MemoryLog {
    if (this.down) throw new TidelineError('connection-lost', 'the node is down', { outcome: 'rejected' });
    const log = this.cluster.logs.get(group);
    if (log === undefined) throw new TidelineError('not-ready', `group ${group} is not open`);
    return log;
  }

  private leading(group: GroupId): MemoryLog {
    const log = this.hosting(group);
    if (log.leader !== this.id) {
      throw new TidelineError('not-leader', `node ${this.id} does not lead group ${group}`, {
        details: { leader: log.leader },
      });
    }
    return log;
  }

  /** Resolves when the offset is committed; rejects when the node goes down before. */
  private committed(log: MemoryLog, offset: Offset): Promise<void> {
    if (log.commitOffset >= offset) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const finish = (): void => {
        forget();
        this.pendingAborts.delete(abort);
      };
      const abort = (error: TidelineError): void => {
        finish();
        reject(error);
      };
      const forget = log.onChange(() => {
        if (log.commitOffset < offset) return;
        finish();
        resolve();
      });
      this.pendingAborts.add(abort);
    });
  }

  private waitForRecords(log: MemoryLog, from: Offset, maxWaitMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const finish = (error?: TidelineError): void => {
        forget();
        cancel();
        this.pendingAborts.delete(finish);
        if (error) reject(error);
        else resolve();
      };
      const forget = log.onChange(() => {
        if (from <= this.visible(log)) finish();
      });
      const cancel = this.cluster.scheduler.after(maxWaitMs, finish);
      this.pendingAborts.add(finish);
    });
  }
}

const connectionLost = (): TidelineError => new TidelineError('connection-lost', 'the node went away');

const assertInLog = (log: MemoryLog, from: Offset): void => {
  if (from >= log.logStartOffset) return;
  throw new TidelineError('offset-out-of-range', `offset ${from} is below the log start ${log.logStartOffset}`, {
    details: { logStartOffset: log.logStartOffset },
  });
};

const nextAfter = (batches: Buffer, from: Offset): Offset => {
  let next = from;
  forEachBatch(batches, (at) => {
    next = asOffset(batchLastOffset(batches, at) + 1);
  });
  return next;
};
