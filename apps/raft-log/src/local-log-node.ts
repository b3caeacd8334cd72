import {
  FIRST_PROGRAM,
  LEVEL_OF,
  NO_OFFSET,
  TidelineError,
  asGroupId,
  asPartitionId,
  nodeOfCopy,
  withConfigs,
  type Clock,
  type GroupId,
  type LogTime,
  type NodeId,
  type Offset,
  type PartitionId,
  type Scheduler,
  type Rng,
} from '#kernel';
import { viewHostsOf, type ClusterMetadata, type MetadataLeader, type TopicEntry } from '#cluster';
import {
  type LogReadOptions,
  ChannelHub,
  GroupRelay,
  Roster,
  lateGroups,
  lateRecovery,
  lateScripts,
  AppendHolds,
  type ChannelCalls,
  type PartitionDescription,
  type RosterCalls,
  type ClusterDescription,
  type ControllerCalls,
  type FetchResult,
  type GroupCalls,
  type LocalNode,
  type LogExtent,
  type LogNode,
  type NodeAppendOptions,
  type NodeAppendResult,
  type NodeBarrier,
  type NodeBarrierOptions,
  type NodeDescription,
  type PartitionLeader,
  type TailChunk,
  type TopicDescription,
} from '#command-log';
import { forwarded } from '#net';
import type { Group, MembersChange, ReplicaNode } from '#replica';
import type { Membership } from '#storage';
import {
  clusterServiceV1,
  type ActiveProducer,
  type Beat,
  type Bookmark,
  type FencePoint,
  type SplitStep,
} from '#wire';
import { Observable } from 'rxjs';
import { NodeTransactions } from './node-transactions.js';

/** Bytes of one chunk of a tail, unless a single batch is larger. */
const TAIL_CHUNK_BYTES = 256 * 1024;
/** The longest wait of a fetch beyond the next offset. Either this copy lags or the offset does not exist; only the leader knows. */
const BEYOND_END_WAIT_MS = 200;
/** The longest time for which the extent of a log waits for committed entries to reach this node's disk. */
const OWN_DISK_WAIT_MS = 400;
/** The most waiting fetches and tails on this node. */
export const FOLLOWERS_MAX = 10_000;

export interface LocalLogNodeOptions {
  readonly node: ReplicaNode;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly ids: Rng | undefined;
  readonly holds: Beat['holds'];
  /** False with `--durability os`. */
  readonly isSynced: boolean;
  /** The id of this node and of its cluster. */
  readonly membership: Membership;
  /** All nodes of the cluster, this one included, as far as known. */
  readonly nodes: () => readonly NodeDescription[];
  /** The leader that group 0 named last, for partitions of which this node has no copy. */
  readonly leaderOf: (group: GroupId) => PartitionLeader;
}

interface DescribedPartition {
  readonly configuration: Group['configuration'] | undefined;
  readonly description: PartitionDescription;
}

/** The groups of this process as a log node: what the raft-log service serves and what the standalone process calls directly. */
export class LocalLogNode implements LogNode, LocalNode {
  readonly id: NodeId;
  private followers = 0;
  private readonly holds: AppendHolds;
  /** The last descriptions of partitions, for one offset of the metadata. */
  private described = { offset: NO_OFFSET, partitions: new Map<GroupId, DescribedPartition>() };
  readonly controller: ControllerCalls;
  /** Answers the calls of `controller`; null until the log of group 0 is open. */
  leader: MetadataLeader | null = null;
  readonly channels: ChannelCalls;
  readonly transactions: NodeTransactions;
  readonly groupService: LocalNode['groupService'];
  readonly groups: GroupCalls;
  readonly roster: RosterCalls;
  readonly scriptService = lateScripts();
  readonly scripts = this.scriptService.calls;
  readonly recoveryService = lateRecovery();
  readonly recovery = this.recoveryService.calls;
  /** The metrics of this process; null until it has begun. */
  metricsHistory: { read(): object } | null = null;

  constructor(private readonly options: LocalLogNodeOptions) {
    this.id = options.node.nodeId;
    this.holds = new AppendHolds(options.scheduler);
    this.transactions = new NodeTransactions(options.node, this);
    const relay = new GroupRelay(options.scheduler, options.ids);
    const roster = new Roster(this);
    this.groupService = lateGroups(this.id);
    this.groups = options.holds.includes('views') ? this.groupService.calls : relay.calls;
    this.roster = {
      announce: async (request) => roster.announce(request),
      take: (request) => relay.take(request),
      answer: (request) => relay.answer(request),
    };
    const { describe: _describe, ...callsOfLeader } = clusterServiceV1;
    this.controller = {
      ...forwarded(callsOfLeader, async (callOn) => callOn(this.openedLeader())),
      describe: async () => {
        await this.openedLeader().catchUp();
        return this.describe();
      },
    };
    const { clock, scheduler } = options;
    this.channels = new ChannelHub({ clock, scheduler, assertLeads: () => this.assertLeads() });
  }

  get clock(): Clock {
    return this.options.clock;
  }

  get region(): string {
    return this.options.nodes().find(({ id }) => id === this.id)?.region ?? '';
  }

  /** @throws TidelineError `not-leader` unless this node leads group 0 */
  assertLeads(): void {
    this.openedLeader().assertLeads();
  }

  async history(): Promise<Buffer> {
    if (this.metricsHistory === null) throw new TidelineError('not-ready', `node ${this.id} is starting`);
    return Buffer.from(JSON.stringify(this.metricsHistory.read()));
  }

  private openedLeader(): MetadataLeader {
    if (this.leader === null) throw new TidelineError('not-ready', 'the log of the metadata is not open yet');
    return this.leader;
  }

  append(group: GroupId, batch: Buffer, options: NodeAppendOptions = {}): Promise<NodeAppendResult> {
    return this.holds.pass(group, batch, () => toPromise((done) => this.group(group).append(batch, options, done)));
  }

  async holdAppends(group: GroupId, key: Buffer, isHeld: boolean, msMax?: number): Promise<void> {
    if (isHeld) await this.holds.hold(group, key, msMax);
    else this.holds.release(group, key);
  }

  async extent(group: GroupId): Promise<LogExtent> {
    const hosted = this.group(group);
    // The followers alone may form the majority, so a leader can acknowledge a write before its own disk has it.
    if (hosted.readableOffset < hosted.commitOffset)
      await this.untilReadable(hosted, hosted.commitOffset, { maxWaitMs: OWN_DISK_WAIT_MS, isStored: true });
    const { reads, state, currentLogTime: now } = hosted;
    const { logStartOffset: firstOffset, trimmedRecordsEnd } = reads.start;
    return {
      firstOffset,
      lastOffset: reads.stableOffset,
      now,
      ...(!this.options.isSynced && { isUnsynced: true }),
      ...(trimmedRecordsEnd < firstOffset && { trimmedRecordsEnd }),
      ...(state.deletedBefore > 0 && { deletedBefore: state.deletedBefore }),
    };
  }

  async base(group: GroupId): ReturnType<LogNode['base']> {
    const { checkpoints } = this.group(group);
    const { offset, logTime } = checkpoints.base;
    return { offset, logTime, snapshot: Buffer.from(checkpoints.snapshot().state) };
  }

  async deleteBefore(group: GroupId, offset: Offset): Promise<void> {
    await toPromise<NodeAppendResult>((done) => this.group(group).appends.deleteBefore(offset, done));
  }

  async producers(group: GroupId): Promise<readonly ActiveProducer[]> {
    const { state, currentLogTime } = this.group(group);
    return state.sessions.producersAt(currentLogTime);
  }

  async openTransactions(): ReturnType<LogNode['openTransactions']> {
    const { node } = this.options;
    return node.groupIds().flatMap((group) => {
      const hosted = node.group(group);
      return hosted?.isLeader ? hosted.state.transactions.open.map((open) => ({ group, ...open })) : [];
    });
  }

  split(group: GroupId, step: SplitStep): Promise<FencePoint> {
    return toPromise((done) => this.group(group).appends.split(step, done));
  }

  async openSession(group: GroupId): Promise<number> {
    const { firstOffset } = await toPromise<NodeAppendResult>((done) => this.group(group).openSession(done));
    return firstOffset;
  }

  async bookmark(group: GroupId, writer: number, fencedAt = 0): Promise<Bookmark> {
    const { state, leader } = this.group(group);
    if ((state.split?.partitions ?? 0) >= fencedAt) return state.sessions.bookmarks.of(writer);
    const details = leader === this.id ? {} : { leader };
    throw new TidelineError('not-ready', `node ${this.id} has not committed the split of group ${group}`, { details });
  }

  barrier(group: GroupId, options?: NodeBarrierOptions): Promise<NodeBarrier> {
    return toPromise((done) => this.group(group).reads.barrier(done, options));
  }

  offsetAtTime(group: GroupId, time: LogTime): Promise<Offset> {
    return toPromise((done) => this.group(group).offsetAtTime(time, done));
  }

  /** The group times the transfer out itself, see `Members` in libs/replica. */
  transferLeadership(group: GroupId, to: NodeId): Promise<void> {
    return toPromise((done) => this.group(group).transferLeadership(to, done));
  }

  changeMembers(group: GroupId, change: MembersChange): Promise<void> {
    return toPromise((done) => this.group(group).changeMembers(change, done));
  }

  async fetch(
    group: GroupId,
    from: Offset,
    options: { readonly maxBytes: number; readonly maxWaitMs: number } & LogReadOptions,
  ): Promise<FetchResult> {
    const hosted = this.group(group);
    const { readableOffset } = hosted;
    const maxWaitMs = from > readableOffset + 1 ? Math.min(options.maxWaitMs, BEYOND_END_WAIT_MS) : options.maxWaitMs;
    const { maxBytes, isStored = false } = options;
    if (from > hosted.reads.endFor(options) && maxWaitMs > 0)
      await this.untilReadable(hosted, from, { maxWaitMs, isStored });
    return toPromise((done) => readerOf(hosted, options)({ from, maxBytes, isStored }, done));
  }

  /** Resolves when the offset is readable, or after the wait. Rejects if the copy is closed. */
  private untilReadable(
    hosted: Group,
    offset: Offset,
    read: { readonly maxWaitMs: number } & LogReadOptions,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = (why?: TidelineError): void => {
        unfollow();
        cancel();
        if (why === undefined) resolve();
        else reject(why);
      };
      const unfollow = this.follow(
        hosted,
        () => {
          if (hosted.reads.endFor(read) >= offset) end();
        },
        end,
      );
      const cancel = this.options.scheduler.after(read.maxWaitMs, () => end());
    });
  }

  tail(group: GroupId, from: Offset, options: Parameters<LogNode['tail']>[2]): Observable<TailChunk> {
    return new Observable((subscriber) => {
      const hosted = this.group(group);
      const { onCommit } = options;
      let position = from;
      let credit = options.creditBytes;
      let reading = false;
      let pumping = false;
      const atEnd = (): boolean => position > hosted.reads.stableOffset && position >= hosted.logStartOffset;
      const pumpLater = (): void => {
        // At the end of the log, the next commit resumes the tail.
        if (pumping || reading || credit <= 0 || atEnd()) return;
        pumping = true;
        this.options.scheduler.defer(pump);
      };
      const pump = (): void => {
        pumping = false;
        if (reading || subscriber.closed || credit <= 0 || atEnd()) return;
        reading = true;
        const request = { from: position, maxBytes: Math.min(credit, TAIL_CHUNK_BYTES), reader: subscriber };
        readerOf(hosted, options)(request, (error, result) => {
          reading = false;
          if (subscriber.closed) return;
          if (error) {
            subscriber.error(error);
            return;
          }
          const { batches, nextOffset, commitOffset } = result!;
          if (batches.length === 0) return;
          position = nextOffset;
          credit -= batches.length;
          let released = false;
          const release = (): void => {
            if (released) return;
            released = true;
            credit += batches.length;
            pumpLater();
          };
          subscriber.next({ batches, nextOffset, commitOffset, release });
          // A read may answer at once, from memory: a long log is not walked in one turn.
          pumpLater();
        });
      };
      const committed = onCommit ? () => onCommit(pump, hosted.reads.stableOffset - position + 1) : pump;
      // When the group closes, the error makes the reader continue on another copy.
      const unfollow = this.follow(hosted, committed, (why) => subscriber.error(why));
      pump();
      return unfollow;
    });
  }

  describe(): Promise<ClusterDescription> {
    const follower = this.leader?.follower;
    const metadata = follower?.isCaughtUp ? follower.metadata : null;
    const medianMs = this.options.node.wallClocks.clusterMs();
    return Promise.resolve({
      clusterId: this.options.membership.clusterId,
      node: this.id,
      metadataOffset: metadata?.offset ?? NO_OFFSET,
      nextGroup: metadata?.nextGroup ?? asGroupId(1),
      nodes: this.options.nodes(),
      ...(medianMs !== null && { medianMs }),
      ...(metadata !== null && metadata.users.all.size > 0 && { hasUsers: true }),
      ...awayNodesOf(metadata),
      ...hostsByAgeOf(metadata),
      // A node that has not read its metadata yet knows the level from its last run.
      level: metadata?.topics.size ? metadata.members.level : (follower?.parts.directory.level ?? FIRST_PROGRAM.level),
      topics: metadata ? [...metadata.topics.values()].map((topic) => this.describeTopic(topic, metadata)) : [],
    });
  }

  private describeTopic(
    {
      name,
      partitions,
      copies,
      retention,
      regions,
      spread,
      reads,
      view,
      configs,
      compact,
      expiredTo,
      expiredSince,
      ttlChange,
      intake,
      splits,
      growth,
    }: TopicEntry,
    metadata: ClusterMetadata,
  ): TopicDescription {
    return {
      name,
      copies,
      retention,
      regions,
      spread,
      reads,
      view,
      ...withConfigs(configs),
      ...(compact && { compact }),
      ...(expiredTo !== undefined && { expiredTo }),
      ...(expiredSince !== undefined && { expiredSince }),
      ...(ttlChange && { ttlChange }),
      ...(intake !== undefined && { intake }),
      ...(splits && { splits }),
      ...(growth && { nextPartitions: partitions.length + growth.children.length }),
      partitions: partitions.map((group, i) => this.describePartition(group, asPartitionId(i), metadata)),
    };
  }

  /** Returns the same object for as long as nothing in it changes, which makes descriptions quick to build and to compare. */
  private describePartition(
    id: GroupId,
    partition: PartitionId,
    { places, members, offset }: ClusterMetadata,
  ): PartitionDescription {
    if (offset !== this.described.offset) this.described = { offset, partitions: new Map() };
    const group = this.options.node.group(id);
    const { node: leader, term } = group ? { node: group.leader, term: group.term } : this.options.leaderOf(id);
    const configuration = group?.configuration;
    const last = this.described.partitions.get(id);
    if (
      last !== undefined &&
      last.configuration === configuration &&
      last.description.leader === leader &&
      last.description.term === term
    )
      return last.description;
    const place = places.get(id);
    const description = {
      partition,
      group: id,
      leader,
      term,
      ...(place === undefined ? { hosts: [], nextHosts: [] } : viewHostsOf(place, members.nodes)),
      replicas: (configuration?.voters ?? place?.voters ?? []).map(nodeOfCopy),
      learners: (configuration?.learners ?? []).map(nodeOfCopy),
    };
    this.described.partitions.set(id, { configuration, description });
    return description;
  }

  opening(id: GroupId): Promise<void> | null {
    return this.leader?.follower.opening(id) ?? null;
  }

  /**
   * Callers take group ids from a description of the cluster, which may be stale. A group that is not open here may be elsewhere, not
   * opened yet, or under repair, so the error is retriable and names the leader.
   */
  private group(id: GroupId): Group {
    const group = this.options.node.group(id);
    if (!group) {
      const { node: leader } = this.options.leaderOf(id);
      const details = { group: id, leader };
      throw new TidelineError('not-ready', `group ${id} is not open on node ${this.id}`, { details });
    }
    return group;
  }

  private follow(group: Group, listener: () => void, closed: (why: TidelineError) => void): () => void {
    if (this.followers >= FOLLOWERS_MAX)
      throw new TidelineError('overloaded', `${FOLLOWERS_MAX} tails and fetches are waiting on this node already`);
    this.followers++;
    const unlisten = [group.onCommit(listener), group.onClose(closed)];
    let following = true;
    return () => {
      if (!following) return;
      following = false;
      this.followers--;
      for (const stop of unlisten) stop();
    };
  }
}

const readerOf = ({ reads }: Group, { isForReader }: LogReadOptions): Group['reads']['read'] =>
  isForReader ? reads.readKept.bind(reads) : reads.read.bind(reads);

/** Adapts a call with a callback to a promise. */
const toPromise = <T>(call: (done: (error: TidelineError | null, value?: T | null) => void) => void): Promise<T> =>
  new Promise((resolve, reject) => {
    call((error, value) => (error === null ? resolve(value!) : reject(error)));
  });

const awayNodesOf = (metadata: ClusterMetadata | null): { readonly awayNodes?: NodeId[] } => {
  const awayNodes = [...(metadata?.members.nodes.values() ?? [])].flatMap(({ id, state }) =>
    state === 'away' ? id : [],
  );
  return awayNodes.length === 0 ? {} : { awayNodes };
};

const hostsByAgeOf = (metadata: ClusterMetadata | null): { readonly hostsByAge?: NodeId[] } => {
  if (metadata === null || metadata.members.level < LEVEL_OF.hostsByAge) return {};
  const nodes = [...metadata.members.nodes.values()].filter(({ state }) => state !== 'gone');
  const hosts = nodes.filter(({ holds }) => holds.includes('views'));
  if (hosts.length === nodes.length) return {};
  return { hostsByAge: hosts.toSorted((a, b) => a.since - b.since || a.id - b.id).map(({ id }) => id) };
};
