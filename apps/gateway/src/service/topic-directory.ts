import {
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
  isReservedName,
  isTidelineError,
  partitionOf,
  sameButForCase,
  topicNameProblem,
  topicSettingsOf,
  withConfigs,
  type ConfigChanges,
  type TopicConfigs,
  type GivenTopicSettings,
  type GroupId,
  type Offset,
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
import { ownerOfPartials, type ProjectionDescription } from '#views';
import { EMPTY, map, type Observable } from 'rxjs';
import type { User } from '../access/user.js';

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
  /** Whether `partitions` is only validated, and nothing is changed. */
  readonly isTrial?: boolean;
}

/** A view's topic. For a derived view it is that of the first source, with the view's own number of partitions. */
export interface ViewTopic extends LogTopic {
  /** `hasOneSource` is true if the view reads a single partition of a single source. */
  readonly derived?: { readonly hasOneSource: boolean };
}

/** One list of dead letters: those of a projection's partition, or the rows that a partition of a derived view leaves out. */
export interface DeadLetterPlace extends ReadableView {
  readonly partition: number;
}

/** A view that can be read, and the topic it is built from. */
export interface ReadableView {
  readonly view: string;
  readonly topic: ViewTopic;
}

/** A topic's description with the extent of each log. The offsets are null if the partition did not answer in time. */
export interface TopicWithLogs extends Omit<TopicDescription, 'partitions'> {
  readonly partitions: readonly (TopicDescription['partitions'][number] & {
    readonly commitOffset: Offset | null;
    readonly logStartOffset: Offset | null;
  })[];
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

/**
 * A cache of topics and views by name, filled from the log and from the hosts of projections.
 * An unknown name is looked up again each time, because it may have been created meanwhile.
 */
export class TopicDirectory {
  private topics = new Map<string, LogTopic>();
  private readonly stopListening: () => void;
  /** The projections and derived views by name. */
  private projections = new Map<string, ProjectionDescription>();
  private projectionsRequest: Promise<void> | null = null;

  constructor(
    private readonly ports: LogPorts,
    private readonly fetchProjections: () => Promise<readonly ProjectionDescription[]>,
    /** Selects the topics that are treated as nonexistent. */
    private readonly isHidden: (name: string) => boolean = isReservedName,
  ) {
    const subscription = ports.log.topicChanges.subscribe((topics) => {
      this.topics = new Map(topics.map((topic) => [topic.name, topic]));
    });
    this.stopListening = () => subscription.unsubscribe();
  }

  /** Fetches the cluster's current description, without system topics or topics hidden from the user. A foreign log has no nodes. */
  async describe(user: User): Promise<ClusterDescription> {
    user.enter();
    const { log, cluster } = this.ports;
    await cluster?.refresh();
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
    const { topics } = await this.describe(user);
    const wanted = topics.filter(({ name }) => only === undefined || name === only);
    return Promise.all(
      wanted.map(async (topic) => {
        const partitions = topic.partitions.map(async (partition) => {
          const target = { topic: topic.name, partition: partition.partition };
          const extent = await this.ports.log.extent(target, { timeoutMs: EXTENT_TIMEOUT_MS }).catch(() => null);
          return {
            ...partition,
            commitOffset: extent?.lastOffset ?? null,
            logStartOffset: extent?.firstOffset ?? null,
          };
        });
        return { ...topic, partitions: await Promise.all(partitions) };
      }),
    );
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
    await this.refreshProjections();
    const taken = this.projections.has(name) ? name : sameButForCase(name, this.projections.keys());
    if (taken === undefined) return;
    const message = `${taken} is a view of topic ${this.projections.get(taken)!.topic}: a topic needs another name`;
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
    await this.administration.alterTopic((await this.topic(name)).name, changes);
  }

  /** Resolves when the topic is known to have this many partitions. @throws (rejects) TidelineError `not-ready` after the time limit */
  async untilPartitions(name: string, partitions: number, timeoutMs?: number): Promise<void> {
    await this.ports.log.untilPartitions?.(name, partitions, timeoutMs);
  }

  async delete(user: User, name: string): Promise<void> {
    user.allowAll('admin', name);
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

  /** Emits the topics after each change, when `known` has them. */
  get changes(): Observable<readonly LogTopic[]> {
    return this.ports.log.topicChanges;
  }

  /** The id of the topic whose first partition is described with this group. */
  idOf(group: GroupId): string | undefined {
    const { clusterId, topics } = this.ports.cluster?.describe() ?? { topics: [] };
    const shared = topics.find(({ sharedId, partitions }) => sharedId !== undefined && partitions[0].group === group);
    return shared?.sharedId ?? (clusterId && topicIdOf(clusterId, group));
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

  /** Returns the cached topic, or null if the name is unknown. */
  known(name: string): LogTopic | null {
    return this.isHidden(name) ? null : (this.topics.get(name) ?? null);
  }

  /** Returns the cached topic, or undefined if it is deleted or too new to be known. */
  withId(id: string): LogTopic | undefined {
    for (const topic of this.topics.values()) if (topic.id === id && !this.isHidden(topic.name)) return topic;
    return undefined;
  }

  /** @throws (rejects) TidelineError `unknown-topic` */
  async topic(name: string): Promise<LogTopic> {
    try {
      return await this.find(name);
    } catch (error) {
      const projection = isTidelineError(error, 'unknown-topic') ? await this.projection(name) : null;
      if (projection === null) throw error;
      const message = `${name} is a view and has no log: it is computed from topic ${projection.topic.name}`;
      throw new TidelineError('unknown-topic', message, { details: { topic: projection.topic.name } });
    }
  }

  private async find(name: string): Promise<LogTopic> {
    if (this.isHidden(name)) throw new TidelineError('unknown-topic', `topic ${name} belongs to the system`);
    return this.topics.get(name) ?? (await this.ports.log.topic(name));
  }

  /** The topic whose map view has this name. @throws (rejects) TidelineError `unknown-view` */
  async view(name: string): Promise<LogTopic> {
    let topic: LogTopic;
    try {
      topic = await this.find(name);
    } catch (error) {
      if (isTidelineError(error, 'unknown-topic')) {
        const projection = await this.projection(name);
        if (projection) {
          const message = `view ${name} takes no writes: it is computed from topic ${projection.topic.name}`;
          throw new TidelineError('method-not-allowed', message, { details: { topic: projection.topic.name } });
        }
        throw new TidelineError('unknown-view', `no view is named ${name}`, { details: { view: name } });
      }
      throw error;
    }
    if (topic.view.kind === 'none') {
      throw new TidelineError('unknown-view', `topic ${name} has no view`, { details: { view: name } });
    }
    return topic;
  }

  /** Returns a map view or a projection from the cache, or null if the cache does not have it. */
  knownView(name: string): ReadableView | null {
    const topic = this.known(name);
    if (topic !== null && topic.view.kind !== 'none') return { view: name, topic };
    const of = this.projections.get(name);
    const source = of === undefined ? null : this.known(of.topic);
    return source === null ? null : readableOf(of!, source);
  }

  /** A map view or a projection. @throws (rejects) TidelineError `unknown-view` */
  async readable(name: string): Promise<ReadableView> {
    const known = this.knownView(name) ?? (await this.projection(name));
    if (known !== null) return known;
    const topic = await this.view(name);
    return { view: topic.name, topic };
  }

  private async projection(name: string): Promise<ReadableView | null> {
    if (this.isHidden(name)) return null;
    if (!this.projections.has(name)) await this.refreshProjections();
    const of = this.projections.get(name);
    return of === undefined ? null : readableOf(of, await this.firstTopicOf(of));
  }

  private async firstTopicOf({ view, topic, derived, rejection }: ProjectionDescription): Promise<LogTopic> {
    try {
      return await this.find(topic);
    } catch (error) {
      if (derived === undefined || !isTidelineError(error, 'unknown-topic')) throw error;
      throw new TidelineError('not-ready', `view ${view} is not hosted: ${rejection || error.message}`, {
        cause: error,
      });
    }
  }

  /** Returns the view's lists of dead letters, whose numbers clients see as partitions. A derived view's events come before its rows. */
  async deadLetterPlaces(name: string): Promise<DeadLetterPlace[]> {
    const own = await this.readable(name);
    if (own.topic.derived) await this.refreshProjections();
    const events = this.projections.get(name)?.derived?.sources.filter(({ kind }) => kind === 'events') ?? [];
    const hidden = await Promise.all(events.map(async ({ view, topic }) => ({ view, topic: await this.find(topic) })));
    return [...hidden, own].flatMap((each) => partitionsOf(each.topic).map((partition) => ({ ...each, partition })));
  }

  /** Concurrent callers share one request. If it fails, the cached projections stay. */
  private refreshProjections(): Promise<void> {
    this.projectionsRequest ??= this.fetchProjections()
      .then(
        (list) => {
          this.projections = new Map(
            list.filter(({ view }) => ownerOfPartials(view) === null).map((each) => [each.view, each]),
          );
        },
        () => undefined,
      )
      .finally(() => {
        this.projectionsRequest = null;
      });
    return this.projectionsRequest;
  }

  close(): void {
    this.stopListening();
  }
}

const readableOf = ({ view, derived }: ProjectionDescription, topic: LogTopic): ReadableView => {
  if (derived === undefined) return { view, topic };
  const { name, id, partitions } = topic;
  const hasOneSource = partitions === 1 && derived.sources.length === 1 && topic.shared === undefined;
  return {
    view,
    topic: {
      name,
      id,
      view: topic.view,
      partitions: derived.isPartitioned ? partitions : 1,
      derived: { hasOneSource },
    },
  };
};

/** @throws TidelineError `unknown-partition` · `not-ready` */
export const checkPartition = ({ name, partitions, nextPartitions = 0 }: LogTopic, partition: number): void => {
  if (Number.isInteger(partition) && partition >= 0 && partition < partitions) return;
  // Another gateway may have learned of the new count first.
  if (partition >= partitions && partition < nextPartitions)
    throw new TidelineError('not-ready', `topic ${name} is gaining partition ${partition}`);
  throw new TidelineError(
    'unknown-partition',
    `topic ${name} has partitions 0 to ${partitions - 1}, not ${partition}`,
    { details: { topic: name, partition, partitions } },
  );
};

export const partitionsOf = ({ partitions }: LogTopic): number[] => [...Array(partitions).keys()];

/** The partition that all of the keys are in; there is one at least. @throws TidelineError `cross-partition` */
export const partitionOfKeys = (keyed: readonly { readonly key: Uint8Array }[], partitions: number): number => {
  const partition = partitionOf(keyed[0].key, partitions);
  if (partitions === 1 || keyed.every(({ key }) => partitionOf(key, partitions) === partition)) return partition;
  throw new TidelineError(
    'cross-partition',
    'the keys are in different partitions; a topic of one partition has them all in one',
  );
};
