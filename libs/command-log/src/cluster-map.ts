import {
  FIRST_PROGRAM,
  META_GROUP,
  NO_NODE,
  NO_OFFSET,
  NO_TERM,
  PARTITIONS_MAX,
  TidelineError,
  asGroupId,
  unknownTopic,
  compactionOf,
  withConfigs,
  type GroupId,
  type NodeId,
  type Rng,
  type Scheduler,
  randomBelow,
  spansRegions,
  type Clock,
} from '#kernel';
import type { DeadlineWheel } from '#net';
import { BehaviorSubject, type Observable } from 'rxjs';
import {
  NO_LEADER,
  type ClusterDescription,
  type NodeDescription,
  type PartitionDescription,
  type PartitionLeader,
  type TopicDescription,
} from './cluster-admin.js';
import type { LogTopic, Target } from './command-log.js';
import type { LogNodeDirectory } from './log-node-directory.js';
import type { LogNode } from './log-node.js';
import { sharedRequest } from './shared-request.js';

/** The leaders of deleted partitions are forgotten when there are this many more than twice the partitions. */
const SPARE_LEADERS = 64;

export const NO_CLUSTER: ClusterDescription = {
  clusterId: '',
  level: FIRST_PROGRAM.level,
  node: NO_NODE,
  metadataOffset: NO_OFFSET,
  nextGroup: asGroupId(1),
  nodes: [],
  topics: [],
};

/** Minimum pause between two requests for the cluster's description, because many readers may want a refresh at once. */
export const REFRESH_PAUSE_MS = 50;

/** The most other nodes that `catchUp` asks, and its longest wait for them. */
const CATCH_UP_NODES_MAX = 4;
const CATCH_UP_WAIT_MS = 500;

/** Returns whether two descriptions are equal apart from offsets, which move with every append and do not affect routing. */
const differOnlyInOffsets = (one: unknown, other: unknown): boolean => {
  if (one === other) return true;
  if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null) return false;
  const names = Object.keys(one);
  return (
    names.length === Object.keys(other).length &&
    names.every(
      (name) =>
        name.endsWith('Offset') ||
        differOnlyInOffsets(one[name as keyof typeof one], other[name as keyof typeof other]),
    )
  );
};

/** Returns the description with the parts of another that come from the metadata. The level always goes with the topics. */
const withMetadataOf = (
  { hasUsers: _hadUsers, awayNodes: _wereAway, hostsByAge: _earlierAges, ...description }: ClusterDescription,
  { metadataOffset, nextGroup, topics, level, hasUsers, awayNodes, hostsByAge }: ClusterDescription,
): ClusterDescription => ({
  ...description,
  metadataOffset,
  nextGroup,
  topics,
  level,
  ...(hasUsers && { hasUsers }),
  ...(awayNodes && { awayNodes }),
  ...(hostsByAge && { hostsByAge }),
});

/** Whether the describing node reaches no node of another region, although there are some. */
export const isCutOff = ({ node: own, nodes }: ClusterDescription): boolean => {
  const region = nodes.find(({ id }) => id === own)?.region;
  const others = nodes.filter((node) => node.region !== region);
  return others.length > 0 && others.every(({ alive }) => !alive);
};

/** A cluster that continues another one, after a restore or a salvage, has the id `ORIGIN.SUFFIX`. */
export const originOf = (clusterId: string): string => clusterId.split('.', 1)[0];

export const successorIdOf = (clusterId: string, rng: Rng): string =>
  `${originOf(clusterId)}.${rng.nextU32().toString(16).padStart(8, '0')}`;

/**
 * The id is unique, because no later topic gets the same first group. It stays the same in a successor of the cluster, since groups'
 * offsets, snapshots and archives are stored under it.
 */
export const topicIdOf = (clusterId: string, firstGroup: GroupId): string => `${originOf(clusterId)}-${firstGroup}`;

/** Returns a number that names a partition of one of the cluster's own topics. It is short, and stays the same after a restore. */
export const partitionKeyOf = (topicId: string, partition: number): number =>
  Number(topicId.slice(topicId.lastIndexOf('-') + 1)) * PARTITIONS_MAX + partition;

export const logTopicOf = (clusterId: string, topic: TopicDescription): LogTopic => {
  const { name, partitions, view, reads, configs, sharedId, splits, nextPartitions, ttlChange, intake } = topic;
  const compaction = sharedId === undefined ? compactionOf(topic) : null;
  return {
    name,
    id: sharedId ?? topicIdOf(clusterId, partitions[0].group),
    partitions: partitions.length,
    view,
    ...(reads.consistency !== 'linearizable' && { reads }),
    ...withConfigs(configs),
    ...(compaction && { compaction }),
    ...(ttlChange && { ttlChange }),
    ...(intake !== undefined && { intake }),
    ...(splits && { splits }),
    ...(nextPartitions && { nextPartitions }),
  };
};

/** Returns whether the topic with this id was deleted. A topic too new for the describing node has a group of `nextGroup` or above. */
export const wasDeleted = (id: string, { clusterId, nextGroup, topics }: ClusterDescription): boolean => {
  const prefix = `${originOf(clusterId)}-`;
  const group = id.startsWith(prefix) ? Number(id.slice(prefix.length)) : Number.NaN;
  return group < nextGroup && topics.every(({ partitions }) => partitions[0].group !== group);
};

/**
 * The last description of the cluster, and the leader of each group.
 *
 * Leaders are learned from descriptions of any node and from `not-leader` hints; the claim with the higher term wins, so a stale,
 * partitioned node cannot override newer information.
 */
export class ClusterMap {
  private readonly subject = new BehaviorSubject<ClusterDescription>(NO_CLUSTER);
  readonly changes: Observable<ClusterDescription> = this.subject.asObservable();
  private readonly topicSubject = new BehaviorSubject<readonly LogTopic[]>([]);
  readonly topicChanges: Observable<readonly LogTopic[]> = this.topicSubject.asObservable();
  /** The topics by name. */
  private described = new Map<
    string,
    { readonly topic: LogTopic; readonly partitions: readonly PartitionDescription[] }
  >();
  private readonly leaders = new Map<GroupId, PartitionLeader>();
  private refreshing: Promise<void> | null = null;
  /** Resolves when the next refresh may start. */
  private pause: Promise<void> = Promise.resolve();
  private endPause: () => void = () => undefined;
  private preferred: LogNode | null;
  /** Round-robin counter over the nodes other than the preferred one. */
  private turn = 0;
  private stopPolling: (() => void) | null = null;
  private closed = false;
  private known: ClusterDescription = NO_CLUSTER;
  /** The lead of the median of the cluster's clocks over this process's monotonic clock; null until a node has told it. */
  private medianLeadMs: number | null = null;

  constructor(
    private readonly options: {
      readonly directory: LogNodeDirectory;
      readonly clock: Clock;
      readonly scheduler: Scheduler;
      readonly rng: Rng;
      readonly deadlines: DeadlineWheel;
      readonly pollMs: number;
      readonly describeTimeoutMs: number;
      /** Region to prefer for reads when there is no local node. */
      readonly region: string;
    },
  ) {
    this.preferred = options.directory.local;
    this.turn = randomBelow(options.rng, 1024);
    this.poll();
  }

  get current(): ClusterDescription {
    return this.known;
  }

  get topics(): readonly LogTopic[] {
    return this.topicSubject.value;
  }

  /** The median of the cluster's clocks, as the last descriptions have told it; null if none has. */
  get medianMs(): number | null {
    return this.medianLeadMs === null ? null : this.medianLeadMs + this.options.clock.monotonicMs();
  }

  /** The node has read its clock between the question and the answer, so the estimate moves only as far as it is outside of those bounds. */
  private learnMedian(medianMs: number, askedAtMs: number): void {
    const leadMsMin = medianMs - this.options.clock.monotonicMs();
    this.medianLeadMs = Math.max(leadMsMin, Math.min(this.medianLeadMs ?? leadMsMin, medianMs - askedAtMs));
  }

  private readonly poll = (): void => {
    if (this.closed) return;
    void this.refresh();
    this.stopPolling = this.options.scheduler.after(this.options.pollMs, this.poll);
  };

  /**
   * Asks the preferred node (the local one, else the last that answered) and one other node, at least REFRESH_PAUSE_MS after the last
   * refresh. Concurrent callers share one refresh. Resolves when both nodes have answered or failed; never rejects.
   */
  refresh(): Promise<void> {
    if (this.closed) return Promise.resolve();
    this.refreshing ??= this.pause
      .then(() => this.ask())
      .finally(() => {
        this.refreshing = null;
        this.beginPause();
      });
    return this.refreshing;
  }

  private beginPause(): void {
    if (this.closed) return;
    this.pause = new Promise((resolve) => {
      const cancel = this.options.scheduler.after(REFRESH_PAUSE_MS, resolve);
      this.endPause = () => {
        cancel();
        resolve();
      };
    });
  }

  /** Fetches one description: from the preferred node if it answers, else by a refresh. It never rejects. */
  async refreshPreferred(): Promise<void> {
    const description = this.preferred && (await this.describe(this.preferred));
    if (description) this.learn(description);
    else await this.refresh();
  }

  /** See `ClusterAdmin.catchUp`. */
  async catchUp(): Promise<void> {
    await this.refreshPreferred();
    await this.askRegion();
  }

  /** Learns the newest topics of a majority of the nodes in the preferred node's region, which counts as one of them. */
  private readonly askRegion = sharedRequest(() => {
    const { nodes, node: own, clusterId } = this.known;
    const region = nodes.find(({ id }) => id === own)?.region;
    const asked = nodes
      .filter((node) => node.id !== own && node.region === region)
      .sort((a, b) => Number(b.alive) - Number(a.alive))
      .flatMap((node) => this.options.directory.node(node) ?? [])
      .slice(0, this.closed ? 0 : CATCH_UP_NODES_MAX);
    let missing = Math.ceil(asked.length / 2);
    return new Promise((resolve) => {
      const answers = asked.map(async (node) => {
        const description = await this.describe(node, CATCH_UP_WAIT_MS);
        if (description?.clusterId !== clusterId || description.metadataOffset === NO_OFFSET) return;
        if (description.metadataOffset > this.known.metadataOffset) this.learnTopics(description);
        if (--missing === 0) resolve();
      });
      void Promise.all(answers).then(() => resolve());
    });
  });

  private async ask(): Promise<void> {
    if (this.closed) return;
    const preferred = this.preferred;
    const others = this.others();
    const other = others.length > 0 ? others[this.turn++ % others.length] : null;
    let otherDescription: ClusterDescription | null = null as ClusterDescription | null;
    // Each answer is applied as it arrives, so that a dead node does not delay the other node's answer.
    let preferredAnswered = false;
    await Promise.all([
      preferred &&
        this.describe(preferred).then((description) => {
          if (description === null) return;
          preferredAnswered = true;
          this.learn(description);
        }),
      other &&
        this.describe(other).then((description) => {
          if (description === null) return;
          if (preferred === null || this.known === NO_CLUSTER) this.learn(description);
          else this.learnLeaders(description);
          otherDescription = description;
        }),
    ]);
    if (preferredAnswered || otherDescription === null || this.options.directory.local !== null) return;
    this.preferred = other;
    this.learn(otherDescription);
  }

  /** Applies a description. Its topics and its level are ignored if the describing node is behind in the metadata. */
  private learn(received: ClusterDescription): void {
    if (this.closed) return;
    this.learnLeaders(received);
    const description =
      received.metadataOffset < this.known.metadataOffset ? withMetadataOf(received, this.known) : received;
    const { topics } = description;
    this.known = description;
    const logTopics = topics.map((topic) => logTopicOf(description.clusterId, topic));
    this.described = new Map(
      topics.map(({ name, partitions }, i) => [name, { topic: logTopics[i], partitions }] as const),
    );
    if (differOnlyInOffsets(description, this.subject.value)) return;
    this.subject.next(description);
    if (JSON.stringify(logTopics) !== JSON.stringify(this.topics)) this.topicSubject.next(logTopics);
  }

  /** Takes the topics from the leader of the metadata. The nodes stay as this process sees them. */
  learnTopics({ medianMs: _medianMs, ...description }: ClusterDescription): void {
    this.learn(this.known === NO_CLUSTER ? description : withMetadataOf(this.known, description));
  }

  private others(): LogNode[] {
    const found = new Set<LogNode>();
    const { directory } = this.options;
    for (const description of this.known.nodes) {
      const node = directory.node(description);
      if (node !== null && node !== this.preferred && description.alive) found.add(node);
    }
    // The seeds are the fallback before the first answer, and when all known nodes are gone.
    if (found.size === 0) for (const node of directory.seeds) found.add(node);
    return [...found];
  }

  /** Resolves with null if the node fails or does not answer in time. */
  describe(node: LogNode, timeoutMs = this.options.describeTimeoutMs): Promise<ClusterDescription | null> {
    return new Promise((resolve) => {
      const cancel = this.options.deadlines.after(timeoutMs, () => resolve(null));
      const askedAtMs = this.options.clock.monotonicMs();
      node.describe().then(
        ({ medianMs, ...description }) => {
          cancel();
          if (medianMs !== undefined) this.learnMedian(medianMs, askedAtMs);
          resolve(description);
        },
        () => {
          cancel();
          resolve(null);
        },
      );
    });
  }

  private learnLeaders(description: ClusterDescription): void {
    const groups = description.topics.flatMap(({ partitions }) => partitions.map(({ group }) => group));
    if (this.leaders.size > 2 * groups.length + SPARE_LEADERS) {
      const existing = new Set([META_GROUP, ...groups]);
      for (const group of this.leaders.keys()) if (!existing.has(group)) this.leaders.delete(group);
    }
    for (const topic of description.topics) {
      for (const { group, leader, term } of topic.partitions) this.learnLeader(group, { node: leader, term });
    }
  }

  learnLeader(group: GroupId, { node, term }: PartitionLeader): void {
    const known = this.leaders.get(group);
    if (known && (known.term > term || (known.term === term && (node === NO_NODE || known.node === node)))) return;
    this.leaders.set(group, { node, term });
  }

  /** Learns from a `not-leader` answer of `node` who leads the group. */
  learnNotLeader(group: GroupId, node: NodeId, hint: NodeId): void {
    const known = this.leaders.get(group);
    if (hint !== NO_NODE && hint !== node) this.leaders.set(group, { node: hint, term: known?.term ?? NO_TERM });
    else if (known?.node === node) this.leaders.set(group, { node: NO_NODE, term: known.term });
  }

  leaderOf(target: Target): PartitionLeader {
    const partition = this.partitionsOf(target)?.[target.partition];
    return (partition && this.leaders.get(partition.group)) ?? NO_LEADER;
  }

  /**
   * Returns the group's leader or, while none is known, each replica in turn, whose `not-leader` answer may name the leader. Returns null
   * if no node can be reached. `partition` is null for group 0, which descriptions do not include.
   */
  leaderNode(group: GroupId, partition: PartitionDescription | null): LogNode | null {
    // A node that was removed since is not described any more.
    const leader = this.nodeById(this.leaders.get(group)?.node ?? NO_NODE);
    if (leader !== null) return leader;
    if (partition === null) return this.anyNode();
    const replicas = this.replicasOf(partition);
    return replicas[this.turn++ % replicas.length] ?? null;
  }

  /** All reachable log nodes, the preferred one first. Each has the log of group 0. */
  get logNodes(): LogNode[] {
    return this.preferred === null ? this.others() : [this.preferred, ...this.others()];
  }

  private anyNode(): LogNode | null {
    const nodes = this.logNodes;
    return nodes[this.turn++ % nodes.length] ?? null;
  }

  nodeById(id: NodeId): LogNode | null {
    const { directory } = this.options;
    if (directory.local?.id === id) return directory.local;
    const description = this.known.nodes.find((node) => node.id === id);
    return description ? directory.node(description) : null;
  }

  private get region(): string {
    const { directory, region } = this.options;
    return this.known.nodes.find((node) => node.id === directory.local?.id)?.region ?? region;
  }

  get hasSeveralRegions(): boolean {
    return spansRegions(this.known.nodes);
  }

  /** Returns a region with voters of the partition if a majority of them are in other regions and none of those is alive, else null. */
  regionOutOfReach({ replicas }: PartitionDescription): string | null {
    const { region } = this;
    const voters = this.known.nodes.filter(({ id }) => replicas.includes(id));
    const remote = voters.filter((node) => node.region !== region);
    return 2 * remote.length > voters.length && remote.every(({ alive }) => !alive) ? remote[0].region : null;
  }

  /** Replicas to read from, best first: this process, then nodes that are up, of the same region first, equals in random order. */
  replicasOf(partition: PartitionDescription): LogNode[] {
    const { directory, rng } = this.options;
    const { region } = this;
    const rank = (node: NodeDescription): number =>
      node.id === directory.local?.id ? 0 : (node.alive ? 1 : 3) + (node.region === region ? 0 : 1);
    const ids = new Set([...partition.replicas, ...partition.learners]);
    return this.known.nodes
      .filter((node) => ids.has(node.id))
      .map((node) => ({ node, rank: rank(node), tieBreak: rng.nextU32() }))
      .sort((a, b) => a.rank - b.rank || a.tieBreak - b.tieBreak)
      .map(({ node }) => (node.id === directory.local?.id ? directory.local : directory.node(node)))
      .filter((node) => node !== null);
  }

  /** Returns undefined if there is no such topic, or the topic of that name has another id. */
  private partitionsOf({ topic, id }: Target): readonly PartitionDescription[] | undefined {
    const found = this.described.get(topic);
    return id === undefined || found?.topic.id === id ? found?.partitions : undefined;
  }

  topicIfKnown(name: string): LogTopic | undefined {
    return this.described.get(name)?.topic;
  }

  has(target: Target): boolean {
    return this.partitionsOf(target)?.[target.partition] !== undefined;
  }

  /** Returns the target with the id of the topic that has the name now. */
  identified(target: Target): Target {
    const id = target.id ?? this.topicIfKnown(target.topic)?.id;
    return id === undefined ? target : { topic: target.topic, partition: target.partition, id };
  }

  /** @throws TidelineError `unknown-topic` · `unknown-partition` · `not-ready` before the first description. */
  partition(target: Target): PartitionDescription {
    const { topic, partition } = target;
    const partitions = this.partitionsOf(target);
    if (!partitions && this.described.has(topic))
      throw new TidelineError('unknown-topic', `topic ${topic} was deleted; another one has its name now`);
    if (!partitions) throw this.unknownTopic(topic);
    const found = partitions[partition];
    if (found) return found;
    throw new TidelineError('unknown-partition', `topic ${topic} has no partition ${partition}`, {
      details: { partitions: partitions.length },
    });
  }

  private unknownTopic(name: string): TidelineError {
    return this.known === NO_CLUSTER
      ? new TidelineError('not-ready', 'no log node has described the cluster yet')
      : unknownTopic(name);
  }

  /** @throws TidelineError `unknown-topic` · `not-ready` before the first description. */
  topic(name: string): LogTopic {
    const found = this.topics.find((topic) => topic.name === name);
    if (found) return found;
    throw this.unknownTopic(name);
  }

  close(): void {
    this.closed = true;
    this.stopPolling?.();
    this.endPause();
    this.subject.complete();
    this.topicSubject.complete();
  }
}
