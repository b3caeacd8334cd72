import { KafkaError, TOPIC_RESOURCE, describeConfigs } from '#kafka';
import type { LogTopic, Target } from '#command-log';
import {
  LIFETIME_MS_MAX,
  PARTITIONS_MAX,
  TOPIC_NAME_PATTERN,
  TidelineError,
  VIEW_DEFAULTS,
  toTidelineError,
  unknownTopic,
  type Scheduler,
} from '#kernel';
import { BehaviorSubject } from 'rxjs';
import { CLOSED, errorOfPartition, type Brokers, type TopicMetadata } from './brokers.js';

const REFRESH_MS = 5_000;
/** The refresh interval while a partition has no leader, or no broker answers. */
const URGENT_REFRESH_MS = 200;
/** Kafka's default of `delete.retention.ms`, for topics whose settings this node may not read. */
const DELETIONS_KEPT_MS = 24 * 3_600_000;
const NO_LEADER = -1;

/** A topic as the brokers describe it now. */
export interface KafkaTopic {
  readonly logTopic: LogTopic;
  readonly uuid: Buffer;
  /** The broker that leads each partition, or NOBODY. */
  readonly leaders: readonly number[];
}

interface TopicSettings {
  readonly isCompacted: boolean;
  readonly retentionMs: number | null;
  readonly deletionsKeptMs: number;
}
const UNKNOWN_SETTINGS: TopicSettings = { isCompacted: true, retentionMs: null, deletionsKeptMs: DELETIONS_KEPT_MS };

/** The latest metadata of the topics that are read. It is refreshed every few seconds, and after errors. */
export class Topics {
  private known: ReadonlyMap<string, KafkaTopic> = new Map();
  /** Settings by the id of the topic: a view keeps the settings that it was made with. */
  private readonly settings = new Map<string, TopicSettings>();
  /** Ids of topics with a key in another partition than `partitionOf` gives. */
  private readonly scattered = new Set<string>();
  readonly changes = new BehaviorSubject<readonly LogTopic[]>([]);
  /** Called after each answer of the brokers. */
  onRefresh: () => void = () => undefined;
  private asking: Promise<void> | null = null;
  private stopPolling: () => void = () => undefined;
  private closed = false;
  /** The reason why a topic is unavailable, by its name. The empty name stands for all topics. */
  readonly problems = new Map<string, string>();
  /** True once the brokers have said which topics there are. */
  isDescribed = false;

  constructor(
    private readonly names: readonly string[],
    private readonly brokers: Brokers,
    private readonly scheduler: Scheduler,
  ) {}

  /** Refreshes the metadata. Concurrent callers share one request. Never rejects. */
  refresh(): Promise<void> {
    this.asking ??= this.ask()
      .catch((error: unknown) => {
        this.problems.set('', toTidelineError(error).message);
      })
      .finally(() => {
        this.asking = null;
        if (this.closed) return;
        this.stopPolling();
        const isUrgent =
          this.problems.has('') ||
          [...this.problems.keys()].some((name) => this.known.has(name)) ||
          [...this.known.values()].some(({ leaders }) => leaders.includes(NO_LEADER));
        this.stopPolling = this.scheduler.after(isUrgent ? URGENT_REFRESH_MS : REFRESH_MS, () => void this.refresh());
        this.onRefresh();
      });
    return this.asking;
  }

  private async ask(): Promise<void> {
    const described = await this.brokers.metadata(this.names);
    const missing = new Set(this.problems.keys());
    this.problems.clear();
    const found: TopicMetadata[] = [];
    const kept: KafkaTopic[] = [];
    for (const topic of described) {
      const problem = problemOf(topic);
      if (problem === null) found.push(topic);
      else {
        this.problems.set(topic.name!, problem);
        // One broker may not know the topic for a moment, so the topic is dropped only when it is missing twice.
        const known = this.known.get(topic.name!);
        if (known !== undefined && !missing.has(topic.name!)) kept.push(known);
      }
    }
    const known = await Promise.all(found.map((topic) => this.describe(topic)));
    this.known = new Map([...known, ...kept].map((topic) => [topic.logTopic.name, topic]));
    this.publish();
    this.isDescribed = true;
  }

  private async describe({ name, topicId, partitions }: TopicMetadata): Promise<KafkaTopic> {
    const id = `kafka-${topicId.toString('hex')}`;
    let settings = this.settings.get(id);
    if (settings === undefined) this.settings.set(id, (settings = await this.settingsOf(name!)));
    const { isCompacted, retentionMs, deletionsKeptMs } = settings;
    // Keys stay where they were when partitions are added.
    const before = this.known.get(name!)?.logTopic;
    if (before?.id === id && before.partitions < partitions.length) this.scattered.add(id);
    const leaders = Array.from(partitions, () => NO_LEADER);
    for (const { partition, leaderId } of partitions) leaders[partition] = leaderId;
    const view = { kind: 'map', ...VIEW_DEFAULTS, defaultTtlMs: retentionMs } as const;
    const shared = {
      snapshotAgeMsMax: isCompacted ? deletionsKeptMs : null,
      hasKeysInAnyPartition: this.scattered.has(id),
    };
    const logTopic = { name: name!, id, partitions: partitions.length, view, shared };
    return { logTopic, uuid: Buffer.from(topicId), leaders };
  }

  /** Returns the topic's settings that matter to a view. Reading them needs the right DESCRIBE_CONFIGS. */
  private async settingsOf(name: string): Promise<TopicSettings> {
    const configurationKeys = ['cleanup.policy', 'retention.ms', 'delete.retention.ms'];
    const { results } = await this.brokers.askAny(describeConfigs, {
      resources: [{ resourceType: TOPIC_RESOURCE, resourceName: name, configurationKeys }],
    });
    const [{ errorCode, configs }] = results;
    if (errorCode !== KafkaError.none) return UNKNOWN_SETTINGS;
    const valueOf = (key: string): string => configs.find((config) => config.name === key)?.value ?? '';
    const policies = valueOf('cleanup.policy').split(',');
    const retentionMs = Number(valueOf('retention.ms'));
    return {
      isCompacted: policies.includes('compact'),
      retentionMs: policies.includes('delete') && retentionMs > 0 ? Math.min(retentionMs, LIFETIME_MS_MAX) : null,
      deletionsKeptMs: Number(valueOf('delete.retention.ms')),
    };
  }

  private publish(): void {
    const topics = [...this.known.values()].map(({ logTopic }) => logTopic);
    if (JSON.stringify(topics) !== JSON.stringify(this.changes.value)) this.changes.next(topics);
  }

  /** Marks the topic as having misplaced keys, so that a key is looked up in all partitions from now on. */
  scatter(id: string): void {
    if (this.scattered.has(id)) return;
    this.scattered.add(id);
    this.known = new Map(
      [...this.known].map(([name, topic]) => {
        const { logTopic } = topic;
        if (logTopic.id !== id) return [name, topic];
        return [
          name,
          { ...topic, logTopic: { ...logTopic, shared: { ...logTopic.shared!, hasKeysInAnyPartition: true } } },
        ];
      }),
    );
    this.publish();
  }

  /** Returns the target's cached topic. @throws TidelineError `unknown-topic` · `unknown-partition` · `not-ready` if no broker answers */
  partition({ topic: name, id, partition }: Target): KafkaTopic {
    const topic = this.known.get(name);
    const unreachable = this.problems.get('');
    if (topic === undefined && unreachable !== undefined && this.has(name))
      throw new TidelineError('not-ready', unreachable);
    if (topic === undefined || (id !== undefined && topic.logTopic.id !== id)) throw unknownTopic(name);
    if (topic.leaders[partition] !== undefined) return topic;
    throw new TidelineError('unknown-partition', `topic ${name} has no partition ${partition}`);
  }

  /** Does the same as `partition`, but asks the brokers before it rejects. */
  async find(target: Target): Promise<KafkaTopic> {
    if (this.closed) throw CLOSED;
    try {
      return this.partition(target);
    } catch (error) {
      if (!this.has(target.topic)) throw error;
      await this.refresh();
      return this.partition(target);
    }
  }

  has(name: string): boolean {
    return this.names.includes(name);
  }

  close(): void {
    this.closed = true;
    this.stopPolling();
  }
}

const problemOf = ({ errorCode, name, partitions }: TopicMetadata): string | null => {
  if (errorCode !== KafkaError.none) return errorOfPartition(errorCode, `topic ${name}`).message;
  if (!TOPIC_NAME_PATTERN.test(name!)) return `topic ${name}: names have at most 128 characters here`;
  if (partitions.length > PARTITIONS_MAX) return `topic ${name} has more than ${PARTITIONS_MAX} partitions`;
  return null;
};
