import {
  FIRST_PROGRAM,
  NO_OFFSET,
  TidelineError,
  asGroupId,
  asPartitionId,
  type Clock,
  nodeOfCopy,
  type GroupId,
  type LogTime,
  type NodeId,
  type Offset,
  type Scheduler,
} from '#kernel';
import { viewHostsOf, type ClusterMetadata, type MetadataLeader, type TopicEntry } from '#cluster';
import {
  ChannelHub,
  hostedGroups,
  hostedRecovery,
  hostedScripts,
  type ChannelCalls,
  type ClusterDescription,
  type ControllerCalls,
  type FetchResult,
  type GroupCalls,
  type ScriptCalls,
  type ScriptHost,
  type GroupHost,
  type LogExtent,
  type LogNode,
  type NodeAppendOptions,
  type NodeAppendResult,
  type NodeBarrier,
  type NodeDescription,
  type PartitionLeader,
  type RecoveryCalls,
  type TailChunk,
  type TopicDescription,
} from '#command-log';
import { serviceClient } from '#net';
import type { Group, MembersChange, ReplicaNode } from '#replica';
import type { Membership } from '#storage';
import { clusterServiceV1, type Beat } from '#wire';
import { Observable } from 'rxjs';

/** Bytes of one chunk of a tail, unless a single batch is larger. */
const TAIL_CHUNK_BYTES = 256 * 1024;
/** The longest wait of a fetch beyond the next offset. Either this copy lags or the offset does not exist; only the leader knows. */
const BEYOND_END_WAIT_MS = 200;
/** The most waiting fetches and tails on this node. */
export const FOLLOWERS_MAX = 10_000;

export interface LocalLogNodeOptions {
  readonly node: ReplicaNode;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly holds: Beat['holds'];
  /** The id of this node and of its cluster. */
  readonly membership: Membership;
  /** All nodes of the cluster, this one included, as far as known. */
  readonly nodes: () => readonly NodeDescription[];
  /** The leader that group 0 named last, for partitions of which this node has no copy. */
  readonly leaderOf: (group: GroupId) => PartitionLeader;
}

/** The groups of this process as a log node: what the raft-log service serves and what the standalone process calls directly. */
export class LocalLogNode implements LogNode, GroupHost, ScriptHost {
  readonly id: NodeId;
  readonly isWholeNode: boolean;
  private followers = 0;
  readonly controller: ControllerCalls;
  /** Answers the calls of `controller`; null until the log of group 0 is open. */
  leader: MetadataLeader | null = null;
  readonly channels: ChannelCalls;
  groupCoordinator: GroupCalls | null = null;
  readonly groups = hostedGroups(this);
  scriptRunner: ScriptCalls | null = null;
  readonly scripts = hostedScripts(this);
  recoverer: RecoveryCalls | null = null;
  readonly recovery = hostedRecovery(this);
  /** The metrics of this process; null until it has begun. */
  metricsHistory: { read(): object } | null = null;

  constructor(private readonly options: LocalLogNodeOptions) {
    this.id = options.node.nodeId;
    this.isWholeNode = options.holds.includes('views');
    this.controller = serviceClient(clusterServiceV1, async (_call, request, name) => {
      const leader = this.openedLeader();
      if (name !== 'describe') return (leader[name] as (request: unknown) => Promise<unknown>)(request);
      await leader.catchUp();
      return this.describe();
    });
    const { clock, scheduler } = options;
    this.channels = new ChannelHub({ clock, scheduler, assertLeads: () => this.openedLeader().assertLeads() });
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
    return toPromise((done) => this.group(group).append(batch, options, done));
  }

  extent(group: GroupId): Promise<LogExtent> {
    const { logStartOffset: firstOffset, readableOffset: lastOffset } = this.group(group);
    return Promise.resolve({ firstOffset, lastOffset });
  }

  async openSession(group: GroupId): Promise<number> {
    const { firstOffset } = await toPromise<NodeAppendResult>((done) => this.group(group).openSession(done));
    return firstOffset;
  }

  barrier(group: GroupId): Promise<NodeBarrier> {
    return toPromise((done) => this.group(group).barrier(done));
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

  fetch(
    group: GroupId,
    from: Offset,
    options: { readonly maxBytes: number; readonly maxWaitMs: number },
  ): Promise<FetchResult> {
    return new Promise((resolve, reject) => {
      const hosted = this.group(group);
      const read = (): void =>
        hosted.read({ from, maxBytes: options.maxBytes }, (error, result) =>
          error ? reject(error) : resolve(result!),
        );
      const { readableOffset } = hosted;
      const maxWaitMs = from > readableOffset + 1 ? Math.min(options.maxWaitMs, BEYOND_END_WAIT_MS) : options.maxWaitMs;
      if (from <= readableOffset || maxWaitMs <= 0) {
        read();
        return;
      }
      const ended = (why: TidelineError): void => {
        unfollow();
        cancel();
        reject(why);
      };
      const unfollow = this.follow(
        hosted,
        () => {
          if (hosted.readableOffset < from) return;
          unfollow();
          cancel();
          read();
        },
        ended,
      );
      const cancel = this.options.scheduler.after(maxWaitMs, () => {
        unfollow();
        read();
      });
    });
  }

  tail(group: GroupId, from: Offset, options: { readonly creditBytes: number }): Observable<TailChunk> {
    return new Observable((subscriber) => {
      const hosted = this.group(group);
      let position = from;
      let credit = options.creditBytes;
      let reading = false;
      let pumping = false;
      const atEnd = (): boolean => position > hosted.readableOffset && position >= hosted.logStartOffset;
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
        hosted.read({ from: position, maxBytes: Math.min(credit, TAIL_CHUNK_BYTES) }, (error, result) => {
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
      // When the group closes, the error makes the reader continue on another copy.
      const unfollow = this.follow(hosted, pump, (why) => subscriber.error(why));
      pump();
      return unfollow;
    });
  }

  describe(): Promise<ClusterDescription> {
    const follower = this.leader?.follower;
    const metadata = follower?.isCaughtUp ? follower.metadata : null;
    return Promise.resolve({
      clusterId: this.options.membership.clusterId,
      node: this.id,
      metadataOffset: metadata?.offset ?? NO_OFFSET,
      nextGroup: metadata?.nextGroup ?? asGroupId(1),
      nodes: this.options.nodes(),
      level: metadata?.members.level ?? FIRST_PROGRAM.level,
      topics: metadata ? [...metadata.topics.values()].map((topic) => this.describeTopic(topic, metadata)) : [],
    });
  }

  private describeTopic(
    { name, partitions, copies, retention, regions, spread, reads, view }: TopicEntry,
    { places, members }: ClusterMetadata,
  ): TopicDescription {
    return {
      name,
      copies,
      retention,
      regions,
      spread,
      reads,
      view,
      partitions: partitions.map((group, i) => {
        const status = this.options.node.group(group)?.status();
        const place = places.get(group);
        const leading = status ? { node: status.leader, term: status.term } : this.options.leaderOf(group);
        return {
          partition: asPartitionId(i),
          group,
          leader: leading.node,
          term: leading.term,
          ...(place === undefined ? { hosts: [], nextHosts: [] } : viewHostsOf(place, members.nodes)),
          replicas: (status?.configuration.voters ?? place?.voters ?? []).map(nodeOfCopy),
          learners: (status?.configuration.learners ?? []).map(nodeOfCopy),
        };
      }),
    };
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

/** Adapts a call with a callback to a promise. */
const toPromise = <T>(call: (done: (error: TidelineError | null, value?: T | null) => void) => void): Promise<T> =>
  new Promise((resolve, reject) => {
    call((error, value) => (error === null ? resolve(value!) : reject(error)));
  });
