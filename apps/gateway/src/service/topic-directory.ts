import type { Followed } from '#api';
import {
  CLEANUP_POLICY,
  LEVEL_OF,
  LINEARIZABLE_READS,
  THIS_PROGRAM,
  NO_NODE,
  NO_OFFSET,
  NO_TERM,
  TidelineError,
  asGroupId,
  asPartitionId,
  assertLevel,
  changedConfigs,
  sameButForCase,
  topicNameProblem,
  topicSettingsOf,
  ttlOfConfigs,
  waitAtMost,
  withConfigs,
  isTidelineError,
  type ConfigChanges,
  type TopicConfigs,
  type GivenTopicSettings,
  type GroupId,
  type Offset,
  type Scheduler,
} from '#kernel';
import {
  NO_LEADER,
  topicIdOf,
  type ClusterAdmin,
  type ClusterDescription,
  type LogPorts,
  type LogTopic,
  type NodeDescription,
  type PartitionLeader,
  type Target,
  type TopicDescription,
} from '#command-log';
import { ViewDirectory, type ViewDirectoryParts } from '#view-reads';
import type { ConstrainedTopics, DeclaredTopics } from '#views';
import { EMPTY, map, merge, type Observable } from 'rxjs';
import type { User } from '../access/user.js';
import { allowRemoval, allowShape, shapeOf, type TopicShape } from './topic-shapes.js';

/** The longest wait for a partition's extent, which is unavailable while the partition has no leader. */
const EXTENT_TIMEOUT_MS = 500;

interface TopicChanges {
  readonly copies?: number | null;
  readonly retention?: GivenTopicSettings['retention'] | null;
  readonly regions?: readonly string[] | null;
  readonly spread?: boolean | null;
  readonly reads?: GivenTopicSettings['reads'] | null;
  readonly expiredTo?: string | null;
  readonly compact?: boolean;
  readonly partitions?: number | undefined;
  readonly unordered?: boolean | undefined;
  readonly force?: boolean | undefined;
  /** Whether `partitions` is only validated, and nothing is changed. */
  readonly isTrial?: boolean;
}

/** A topic's description with the extent of each log. The offsets are null if the partition did not answer in time. */
export interface TopicWithLogs extends Omit<TopicDescription, 'partitions'> {
  readonly partitions: readonly (TopicDescription['partitions'][number] & {
    readonly commitOffset: Offset | null;
    readonly logStartOffset: Offset | null;
  })[];
  readonly readableKeys?: readonly string[];
  readonly followed?: Followed;
}

/** Describes a topic whose log is not a Tideline cluster. */
const plainTopic = ({ name, partitions, view }: LogTopic): TopicDescription => ({
  name,
  partitions: Array.from({ length: partitions }, (_, index) => ({
    partition: asPartitionId(index),
    group: asGroupId(0),
    leader: NO_NODE,
    term: NO_TERM,
    replicas: [],
    learners: [],
    hosts: [],
    nextHosts: [],
  })),
  copies: 0,
  retention: { ms: null, bytes: null },
  regions: [],
  spread: false,
  reads: LINEARIZABLE_READS,
  view,
});

/** The views and topics of the gateway: it caches them by name, describes them, and creates, alters and deletes topics. */
export class TopicDirectory extends ViewDirectory {
  private topics = new Map<string, LogTopic>();
  /** Judges the splits that are not forced. It reads views, and so is made after this directory. */
  splitCheck: { allowSplit(topic: LogTopic): Promise<void> } | null = null;
  private readonly stopListening: () => void;
  private readonly scheduler: Scheduler;
  private readonly declared: DeclaredTopics | undefined;

  constructor(
    private readonly ports: LogPorts,
    { declared, ...parts }: Omit<ViewDirectoryParts, 'log'> & { readonly declared?: DeclaredTopics },
    isHidden?: (name: string) => boolean,
  ) {
    super({ ...parts, log: ports.log }, isHidden);
    this.declared = declared;
    this.scheduler = parts.time.scheduler;
    const subscription = ports.log.topicChanges.subscribe((topics) => {
      this.topics = new Map(topics.map((topic) => [topic.name, topic]));
    });
    this.stopListening = () => subscription.unsubscribe();
  }

  /** A process that lacks the serving release cannot tell which views that has. */
  protected override noView(name: string, message: string): TidelineError {
    const why = this.declared?.whyBehind() ?? null;
    return why === null ? super.noView(name, message) : new TidelineError('not-ready', why);
  }

  /** Fetches the cluster's current description, without system topics or topics hidden from the user. A foreign log has no nodes. */
  async describe(user: User): Promise<ClusterDescription> {
    user.enter();
    const { log, cluster } = this.ports;
    await cluster?.catchUp();
    const { topics, ...rest } = cluster?.describe() ?? {
      clusterId: '',
      level: THIS_PROGRAM.level,
      node: NO_NODE,
      metadataOffset: NO_OFFSET,
      nextGroup: asGroupId(1),
      nodes: [],
      topics: log.topics.map(plainTopic),
    };
    return { ...rest, topics: topics.filter(({ name }) => !this.isHidden(name) && user.mayKnow(name)) };
  }

  /** Describes all topics, or only the named one, with the first and last offsets of their partitions. */
  async describeTopics(user: User, only?: string): Promise<TopicWithLogs[]> {
    // This node may not have heard of a new topic yet. The look-up asks the leader of the metadata.
    if (only !== undefined && this.known(only) === null)
      await this.ports.log.topic(only).catch((error: unknown) => {
        if (!isTidelineError(error, 'unknown-topic')) throw error;
      });
    const { topics } = await this.describe(user);
    const wanted = topics.filter(({ name }) => only === undefined || name === only);
    const reported = wanted.some(({ intake }) => intake !== undefined) ? this.followed() : null;
    return Promise.all(
      wanted.map(async ({ ttlChange: _ttlChange, ...topic }) => {
        const partitions = topic.partitions.map(async (partition) => {
          const target = { topic: topic.name, partition: partition.partition };
          const extent = await this.ports.log.extent(target, { timeoutMs: EXTENT_TIMEOUT_MS }).catch(() => null);
          return {
            ...partition,
            commitOffset: extent?.lastOffset ?? null,
            logStartOffset: extent?.firstOffset ?? null,
          };
        });
        const followed = topic.intake === undefined ? undefined : (await reported)?.get(topic.name);
        const readableKeys = user.readableKeys(topic.name);
        return {
          ...topic,
          partitions: await Promise.all(partitions),
          ...(followed && { followed }),
          ...(readableKeys && { readableKeys }),
        };
      }),
    );
  }

  /** Returns the states that the intakes have reported, by topic. There is none if the leader of the metadata does not answer in time. */
  async followed(): Promise<ReadonlyMap<string, Followed>> {
    const asked = this.administration.controller.status().catch(() => undefined);
    const status = (await waitAtMost(this.scheduler, EXTENT_TIMEOUT_MS, asked)) as Awaited<typeof asked>;
    const topics = status?.intakes?.flatMap((intake) => intake.status.topics) ?? [];
    return new Map(topics.map(({ name, ...followed }) => [name, followed]));
  }

  /** Resolves when the topic accepts writes. It also succeeds if the topic exists with the same settings. */
  async create(user: User, name: string, given: GivenTopicSettings, configs?: TopicConfigs): Promise<void> {
    user.allowAll('admin', name);
    const problem = this.isHidden(name) ? topicNameProblem(name) : null;
    if (problem !== null) throw new TidelineError('bad-request', problem);
    const settings = topicSettingsOf(given);
    if (typeof settings === 'string') throw new TidelineError('bad-request', settings);
    if (settings.expiredTo !== undefined) await this.allowExpiredTo(user, name, settings.expiredTo);
    if (settings.compact) await this.assertLevel(LEVEL_OF.compaction, 'compacted topics');
    if (this.known(name) === null) await this.assertNoProjection(name);
    if (this.known(name) === null) this.allowShape({ name, ...settings });
    await this.administration.createTopic(name, { ...settings, ...withConfigs(configs) });
  }

  /** The cluster will copy entries on the user's behalf. */
  private async allowExpiredTo(user: User, source: string, target: string): Promise<void> {
    user.allowAll('read', source);
    user.allowAll('write', target);
    await this.assertLevel(LEVEL_OF.expiredTo, 'expiredTo');
  }

  /** Nodes of an earlier release would not even receive a setting that they do not know. */
  private async assertLevel(level: number, what: string): Promise<void> {
    await this.administration.refresh();
    assertLevel(this.administration.describe(), level, what);
  }

  /** A topic's map view would take the place of the projection. @throws (rejects) TidelineError `bad-request` */
  private async assertNoProjection(name: string): Promise<void> {
    await this.descriptions.refresh();
    const { names } = this.descriptions;
    const taken = names.includes(name) ? name : sameButForCase(name, names);
    if (taken === undefined) return;
    const message = `${taken} is a view of topic ${this.descriptions.get(taken)!.topic}: a topic needs another name`;
    throw new TidelineError('bad-request', message, { details: { view: taken } });
  }

  /** Settings that are not given stay as they are; a retention that is given replaces the whole old one. */
  async alter(user: User, name: string, given: TopicChanges, configs?: ConfigChanges): Promise<void> {
    const { copies = null, retention = null, regions = null, spread = null, reads = null, expiredTo, compact } = given;
    user.allowAll('admin', name);
    const settings = topicSettingsOf({
      ...(copies && { copies }),
      ...(retention && { retention }),
      ...(regions && { regions }),
      ...(reads && { reads }),
    });
    if (typeof settings === 'string') throw new TidelineError('bad-request', settings);
    if (expiredTo) await this.allowExpiredTo(user, name, expiredTo);
    if (compact) await this.assertLevel(LEVEL_OF.compaction, 'compacted topics');
    const { partitions, unordered = false, isTrial = false } = given;
    if (partitions !== undefined) await this.assertLevel(LEVEL_OF.splits, 'topics that gain partitions');
    if (partitions !== undefined && !given.force) await this.allowSplit(name, partitions);
    const changes = {
      ...(compact !== undefined && { compact }),
      ...(partitions !== undefined && { partitions, unordered, isTrial }),
      ...(expiredTo !== undefined && { expiredTo }),
      copies,
      retention: retention && settings.retention,
      regions,
      spread,
      reads: reads && settings.reads,
      ...(configs && { configs }),
    };
    const topic = await this.topic(name);
    this.allowAltered(topic.name, given, configs);
    await this.administration.alterTopic(topic.name, changes);
  }

  private get constrained(): ConstrainedTopics {
    return this.declared?.constrained ?? new Map();
  }

  private allowShape(next: TopicShape): void {
    if (this.constrained.size > 0)
      allowShape(this.constrained, this.administration.describe().topics.map(shapeOf), next);
  }

  /** Kafka's configs can give a compacted topic a TTL. */
  private allowAltered(name: string, { partitions, expiredTo, compact }: TopicChanges, changes?: ConfigChanges): void {
    const topic = this.administration.describe().topics.find((each) => each.name === name);
    if (topic === undefined) return;
    const configs = changedConfigs(topic.configs, changes ?? {});
    const followsConfigs = (compact ?? topic.compact) && configs[CLEANUP_POLICY] !== undefined;
    this.allowShape({
      ...shapeOf(topic),
      ...(partitions !== undefined && { partitions }),
      ...(expiredTo !== undefined && { expiredTo }),
      ...(followsConfigs && { view: { ...topic.view, defaultTtlMs: ttlOfConfigs(configs) } }),
    });
  }

  /** Whether entries of any topic may belong to this one's. */
  isParent(name: string): boolean {
    return (this.constrained.get(name)?.children.length ?? 0) > 0;
  }

  /** A split that has begun is not judged again. */
  private async allowSplit(name: string, partitions: number): Promise<void> {
    const topic = await this.topic(name);
    if (partitions > topic.partitions && partitions !== topic.nextPartitions) await this.splitCheck?.allowSplit(topic);
  }

  /** Resolves when the topic is known to have this many partitions. @throws (rejects) TidelineError `not-ready` after the time limit */
  async untilPartitions(name: string, partitions: number, timeoutMs?: number): Promise<void> {
    await this.ports.log.untilPartitions?.(name, partitions, timeoutMs);
  }

  async delete(user: User, name: string): Promise<void> {
    user.allowAll('admin', name);
    allowRemoval(this.constrained, name, (child) => this.known(child) !== null);
    await this.administration.deleteTopic((await this.topic(name)).name);
  }

  private get administration(): ClusterAdmin {
    const { cluster } = this.ports;
    if (cluster) return cluster;
    throw new TidelineError('method-not-allowed', 'the log behind this gateway is not a cluster of ours');
  }

  /** The last known number of nodes, or 1 if the log is not a Tideline cluster. */
  get nodeCount(): number {
    return this.ports.cluster?.describe().nodes.length ?? 1;
  }

  /** Emits the cluster's nodes now and after each change. It emits nothing if the log is not a Tideline cluster. */
  get nodes(): Observable<readonly NodeDescription[]> {
    return this.ports.cluster?.changes.pipe(map(({ nodes }) => nodes)) ?? EMPTY;
  }

  /** Emits now, and whenever `known` or `knownView` may give another answer. */
  get changes(): Observable<unknown> {
    return merge(this.ports.log.topicChanges, this.descriptions.changes);
  }

  /** The id of the topic whose first partition is described with this group. */
  idOf(group: GroupId): string | undefined {
    const { clusterId, topics } = this.ports.cluster?.describe() ?? { topics: [] };
    const external = topics.find(({ sharedId, partitions }) => sharedId !== undefined && partitions[0].group === group);
    return external?.sharedId ?? (clusterId && topicIdOf(clusterId, group));
  }

  /** Returns the last known leader. It has NO_NODE and NO_TERM if no leader is known or the log is not a Tideline cluster. */
  leaderOf(target: Target): PartitionLeader {
    return this.ports.cluster?.leaderOf(target) ?? NO_LEADER;
  }

  /** Waits until the partitions of topics that are being created have their first leaders, or for `timeoutMs`. */
  async untilFirstLeaders(topics: readonly TopicDescription[], timeoutMs: number): Promise<void> {
    const unled = topics.flatMap(({ name: topic, partitions, sharedId }) =>
      partitions.flatMap(({ partition }) => {
        const { node, term } = this.leaderOf({ topic, partition });
        return node === NO_NODE && term <= 1 && sharedId === undefined ? [{ topic, partition }] : [];
      }),
    );
    await Promise.allSettled(unled.map((target) => this.ports.log.barrier(target, { timeoutMs, isUntimed: true })));
  }

  override known(name: string): LogTopic | null {
    return this.isHidden(name) ? null : (this.topics.get(name) ?? null);
  }

  /** Returns the kind of source that the cached topic is bound to. */
  intakeOf(name: string): string | undefined {
    return this.topics.get(name)?.intake;
  }

  /** Returns the cached topic, or undefined if it is deleted or too new to be known. */
  withId(id: string): LogTopic | undefined {
    for (const topic of this.topics.values()) if (topic.id === id && !this.isHidden(topic.name)) return topic;
    return undefined;
  }

  close(): void {
    this.stopListening();
  }
}
