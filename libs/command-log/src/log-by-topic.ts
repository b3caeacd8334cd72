import {
  LINEARIZABLE_READS,
  TidelineError,
  asGroupId,
  asPartitionId,
  asTerm,
  isTidelineError,
  murmur2,
  type LogTime,
  type NodeId,
  type Offset,
} from '#kernel';
import { combineLatest, map, type Observable } from 'rxjs';
import type { ClusterAdmin, ClusterDescription, TopicDescription } from './cluster-admin.js';
import type {
  AppendOptions,
  AppendResult,
  Barrier,
  CommandLog,
  FetchResult,
  LogExtent,
  LogTopic,
  ProducerSessions,
  TailChunk,
  TailOptions,
  Target,
} from './command-log.js';
import { NO_SESSIONS, type LogPorts } from './log-ports.js';

/** Group ids of external topics start here, beyond the Raft groups. They only distinguish a topic from a later one of its name. */
const EXTERNAL_GROUPS_FROM = 2 ** 31;

/** This node always counts as the leader of external topics, so their term never changes. */
const EXTERNAL_TERM = asTerm(1);

/** Combines the cluster's topics with those of an external log that this node reads. On a name clash the cluster's topic wins. */
class LogByTopic implements CommandLog, ProducerSessions {
  constructor(
    private readonly own: CommandLog,
    private readonly external: CommandLog,
    private readonly sessions: ProducerSessions,
  ) {}

  get topics(): readonly LogTopic[] {
    return mergedTopics(this.own.topics, this.external.topics);
  }

  get topicChanges(): Observable<readonly LogTopic[]> {
    return combineLatest([this.own.topicChanges, this.external.topicChanges]).pipe(
      map(([own, external]) => mergedTopics(own, external)),
    );
  }

  private logOf(name: string): CommandLog {
    const has = ({ topics }: CommandLog): boolean => topics.some((topic) => topic.name === name);
    return !has(this.own) && has(this.external) ? this.external : this.own;
  }

  async topic(name: string): Promise<LogTopic> {
    if (this.logOf(name) === this.external) return this.external.topic(name);
    try {
      return await this.own.topic(name);
    } catch (error) {
      // The external log may not have listed its topics yet.
      if (!isTidelineError(error, 'unknown-topic')) throw error;
      return this.external.topic(name);
    }
  }

  async untilPartitions(topic: string, partitions: number, timeoutMs?: number): Promise<void> {
    await this.own.untilPartitions?.(topic, partitions, timeoutMs);
  }

  append(target: Target, batch: Buffer, options?: AppendOptions): Promise<AppendResult> {
    return this.logOf(target.topic).append(target, batch, options);
  }

  openSession(target: Target): Promise<number> {
    const sessions = this.logOf(target.topic) === this.own ? this.sessions : NO_SESSIONS;
    return sessions.openSession(target);
  }

  fetch(
    target: Target,
    from: Offset,
    options: { readonly maxBytes: number; readonly maxWaitMs: number },
  ): Promise<FetchResult> {
    return this.logOf(target.topic).fetch(target, from, options);
  }

  tail(target: Target, from: Offset, options?: TailOptions): Observable<TailChunk> {
    return this.logOf(target.topic).tail(target, from, options);
  }

  barrier(target: Target, options?: { readonly timeoutMs?: number }): Promise<Barrier> {
    return this.logOf(target.topic).barrier(target, options);
  }

  extent(target: Target, options?: { readonly timeoutMs?: number }): Promise<LogExtent> {
    return this.logOf(target.topic).extent(target, options);
  }

  offsetAtTime(target: Target, time: LogTime): Promise<Offset> {
    return this.logOf(target.topic).offsetAtTime(target, time);
  }

  async close(): Promise<void> {
    await Promise.all([this.own.close(), this.external.close()]);
  }
}

const externalBeside = (
  own: readonly { readonly name: string }[],
  external: readonly LogTopic[],
): readonly LogTopic[] => external.filter(({ name }) => own.every((topic) => topic.name !== name));

/** The result is empty until the cluster's own topics are known, because an empty list means "not known yet". */
const mergedTopics = (own: readonly LogTopic[], external: readonly LogTopic[]): readonly LogTopic[] =>
  own.length === 0 ? [] : [...own, ...externalBeside(own, external)];

const descriptionOf = ({ name, id, partitions, view }: LogTopic, node: NodeId): TopicDescription => ({
  name,
  sharedId: id,
  partitions: Array.from({ length: partitions }, (_, partition) => ({
    partition: asPartitionId(partition),
    group: asGroupId(EXTERNAL_GROUPS_FROM + (murmur2(Buffer.from(id)) >>> 1)),
    leader: node,
    term: EXTERNAL_TERM,
    replicas: [],
    learners: [],
    hosts: [node],
    nextHosts: [],
  })),
  copies: 0,
  spread: false,
  retention: { ms: null, bytes: null },
  regions: [],
  reads: LINEARIZABLE_READS,
  view,
});

/** Describes external topics as hosted by this node alone, because each node reads them for itself. */
const describedWith = (cluster: ClusterDescription, external: readonly LogTopic[]): ClusterDescription => {
  const beside = externalBeside(cluster.topics, external).map((topic) => descriptionOf(topic, cluster.node));
  return cluster.topics.length === 0 ? cluster : { ...cluster, topics: [...cluster.topics, ...beside] };
};

const clusterBeside = (cluster: ClusterAdmin, external: CommandLog): ClusterAdmin => {
  const isExternal = (name: string): boolean =>
    externalBeside(cluster.describe().topics, external.topics).some((topic) => topic.name === name);
  const assertOwn = async (name: string): Promise<void> => {
    if (!isExternal(name)) return;
    throw new TidelineError('method-not-allowed', `topic ${name} is one of Kafka: it is created and changed there`);
  };
  return {
    describe: () => describedWith(cluster.describe(), external.topics),
    refresh: () => cluster.refresh(),
    catchUp: () => cluster.catchUp(),
    untilApplied: (offset) => cluster.untilApplied(offset),
    changes: combineLatest([cluster.changes, external.topicChanges]).pipe(
      map(([description, topics]) => describedWith(description, topics)),
    ),
    leaderOf: (target) =>
      isExternal(target.topic) ? { node: cluster.describe().node, term: EXTERNAL_TERM } : cluster.leaderOf(target),
    createTopic: (name, settings) => assertOwn(name).then(() => cluster.createTopic(name, settings)),
    alterTopic: (name, changes) => assertOwn(name).then(() => cluster.alterTopic(name, changes)),
    deleteTopic: (name) => assertOwn(name).then(() => cluster.deleteTopic(name)),
    deleteBefore: (target, offset) => assertOwn(target.topic).then(() => cluster.deleteBefore(target, offset)),
    producersOf: (target) => assertOwn(target.topic).then(() => cluster.producersOf(target)),
    transferLeadership: (target, to) => assertOwn(target.topic).then(() => cluster.transferLeadership(target, to)),
    historyOf: (node) => cluster.historyOf(node),
    recover: (request) => cluster.recover(request),
    metadata: cluster.metadata,
    controller: cluster.controller,
  };
};

/** Returns the cluster's ports, extended by the topics of an external log. */
export const withExternalTopics = (ports: LogPorts, external: CommandLog): LogPorts => {
  const log = new LogByTopic(ports.log, external, ports.sessions ?? NO_SESSIONS);
  return {
    ...ports,
    log,
    ...(ports.sessions && { sessions: log }),
    ...(ports.cluster && { cluster: clusterBeside(ports.cluster, external) }),
  };
};
