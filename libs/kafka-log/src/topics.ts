import { KafkaError } from '#kafka';
import type { LogTopic, ExternalTopic, Target } from '#command-log';
import {
  PARTITIONS_MAX,
  TOPIC_NAME_PATTERN,
  TidelineError,
  VIEW_DEFAULTS,
  toTidelineError,
  unknownTopic,
  type Clock,
  type Scheduler,
} from '#kernel';
import { BehaviorSubject } from 'rxjs';
import { CLOSED, errorOfPartition, type Brokers, type TopicMetadata } from './brokers.js';
import { Documents } from './schemas/documents.js';
import type { SchemaRegistry } from './schemas/schema-registry.js';
import { TopicFindings, type FindingsListener } from './topic-findings.js';
import { KnownSettings, type TopicSettings } from './topic-settings.js';

const REFRESH_MS = 5_000;
/** The refresh interval while a partition has no leader, or no broker answers. */
const URGENT_REFRESH_MS = 200;
const NO_LEADER = -1;

/** A topic as the brokers describe it now. */
export interface KafkaTopic {
  readonly logTopic: LogTopic;
  readonly uuid: Buffer;
  /** The broker that leads each partition, or NO_LEADER. */
  readonly leaders: readonly number[];
  readonly settings: TopicSettings;
  readonly findings: TopicFindings;
  readonly documents: Documents;
}

export interface TopicsOptions {
  /** Names of the topics that are read. */
  readonly topics: readonly string[];
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Writes a warning to the log. */
  report?(message: string): void;
}

/** The latest metadata of the topics that are read. It is refreshed every few seconds, and after errors. */
export class Topics implements FindingsListener {
  private known: ReadonlyMap<string, KafkaTopic> = new Map();
  private readonly settings: KnownSettings;
  readonly changes = new BehaviorSubject<readonly LogTopic[]>([]);
  /** Called after each answer of the brokers. */
  onRefresh: () => void = () => undefined;
  private asking: Promise<void> | null = null;
  private stopPolling: () => void = () => undefined;
  private closed = false;
  private viewless: readonly string[] = [];
  /** The reason why a topic is unavailable, by its name. The empty name stands for all topics. */
  readonly problems = new Map<string, string>();
  /** True once the brokers have said which topics there are. */
  isDescribed = false;

  constructor(
    private readonly options: TopicsOptions,
    private readonly brokers: Brokers,
    private readonly registry: SchemaRegistry | null,
  ) {
    this.settings = new KnownSettings(brokers, options.clock);
  }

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
        this.stopPolling = this.options.scheduler.after(
          isUrgent ? URGENT_REFRESH_MS : REFRESH_MS,
          () => void this.refresh(),
        );
        this.onRefresh();
      });
    return this.asking;
  }

  private async ask(): Promise<void> {
    const described = await this.brokers.metadata(this.options.topics);
    const settings = await Promise.all(
      described.map(async (topic) => (problemOf(topic) === null ? this.settings.of(topic.name!, idOf(topic)) : null)),
    );
    const missing = new Set(this.problems.keys());
    this.problems.clear();
    const known = new Map<string, KafkaTopic>();
    for (const [at, topic] of described.entries()) {
      const name = topic.name!;
      if (settings[at] !== null) known.set(name, this.describe(topic, settings[at]));
      else {
        this.problems.set(name, problemOf(topic) ?? `Kafka does not give the settings of topic ${name}`);
        // One broker may not know the topic for a moment, so the topic is dropped only when it is missing twice.
        if (this.known.has(name) && !missing.has(name)) known.set(name, this.known.get(name)!);
      }
    }
    this.known = known;
    this.publish();
    this.isDescribed = true;
  }

  private describe(topic: TopicMetadata, settings: TopicSettings): KafkaTopic {
    const { isCompacted, compacts, deletionsKeptMs } = settings;
    const { topicId, partitions } = topic;
    const name = topic.name!;
    const id = idOf(topic);
    const before = this.known.get(name)?.logTopic.id === id ? this.known.get(name) : undefined;
    const findings = before?.findings ?? new TopicFindings(name, this);
    const { registry, options } = this;
    const documents = before?.documents ?? new Documents({ topic: name, registry, clock: options.clock, findings });
    // Keys stay where they were when partitions are added.
    if (before !== undefined && before.leaders.length < partitions.length) findings.add('misplaced-keys');
    const leaders = Array.from(partitions, () => NO_LEADER);
    for (const { partition, leaderId } of partitions) leaders[partition] = leaderId;
    const view = this.viewOf(name, settings);
    const external = { snapshotAgeMsMax: isCompacted ? deletionsKeptMs : null, compacts, ...externalOf(findings) };
    const logTopic = { name, id, partitions: partitions.length, view, external };
    return { logTopic, uuid: Buffer.from(topicId), leaders, settings, findings, documents };
  }

  private viewOf(name: string, { retentionMs }: TopicSettings): LogTopic['view'] {
    return this.viewless.includes(name)
      ? { kind: 'none', ...VIEW_DEFAULTS }
      : { kind: 'map', ...VIEW_DEFAULTS, defaultTtlMs: retentionMs };
  }

  omitViews(names: readonly string[]): void {
    this.viewless = names;
    this.findingsChanged();
  }

  get expiringTables(): readonly string[] {
    return [...this.known.values()]
      .filter(({ settings, logTopic }) => settings.isTrimmed && logTopic.view.kind === 'map')
      .filter(({ findings }) => findings.has('changes') || findings.has('bare-keys'))
      .map(({ logTopic }) => logTopic.name);
  }

  get untimedTopics(): readonly string[] {
    return [...this.known].flatMap(([name, { findings }]) => (findings.hasUntimed ? name : []));
  }

  private publish(): void {
    const topics = [...this.known.values()].map(({ logTopic }) => logTopic);
    if (JSON.stringify(topics) !== JSON.stringify(this.changes.value)) this.changes.next(topics);
  }

  findingsChanged(): void {
    this.known = new Map(
      [...this.known].map(([name, topic]) => {
        const external = { ...topic.logTopic.external!, ...externalOf(topic.findings) };
        return [name, { ...topic, logTopic: { ...topic.logTopic, view: this.viewOf(name, topic.settings), external } }];
      }),
    );
    this.publish();
  }

  report(message: string): void {
    this.options.report?.(message);
  }

  /** Messages about records that may not have the effect that their producers meant. */
  get warnings(): readonly string[] {
    return [...this.known.values()].flatMap(({ findings }) => findings.warnings);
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
    return this.options.topics.includes(name);
  }

  close(): void {
    this.closed = true;
    // The gateway closes its connections to other nodes when the descriptions end.
    this.changes.complete();
    this.stopPolling();
  }
}

export const idOf = ({ topicId }: { readonly topicId: Buffer }): string => `kafka-${topicId.toString('hex')}`;

const externalOf = (findings: TopicFindings): Omit<ExternalTopic, 'snapshotAgeMsMax'> => ({
  hasKeysInAnyPartition: findings.has('misplaced-keys'),
  findings: findings.all,
});

const problemOf = ({ errorCode, name, partitions }: TopicMetadata): string | null => {
  if (errorCode !== KafkaError.none) return errorOfPartition(errorCode, `topic ${name}`).message;
  if (!TOPIC_NAME_PATTERN.test(name!)) return `topic ${name}: names have at most 249 characters`;
  if (partitions.length > PARTITIONS_MAX) return `topic ${name} has more than ${PARTITIONS_MAX} partitions`;
  return null;
};
