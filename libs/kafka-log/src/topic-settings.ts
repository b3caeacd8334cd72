import { KafkaError, TOPIC_RESOURCE, describeConfigs } from '#kafka';
import { LIFETIME_MS_MAX, type Clock } from '#kernel';
import type { Brokers } from './brokers.js';

/** The settings are asked for at most this often, also while the metadata are refreshed urgently. */
const KEPT_MS = 4_000;
/** A broker logs each request that it denies, so that one is repeated rarely. */
const DENIED_KEPT_MS = 300_000;

export interface TopicSettings {
  readonly isCompacted: boolean;
  /** False for a compacted topic whose lag is so long that no record is ever removed. */
  readonly compacts: boolean;
  /** Whether records are deleted by age or size. */
  readonly isTrimmed: boolean;
  readonly retentionMs: number | null;
  readonly deletionsKeptMs: number;
}

/** For topics whose settings this node may not read. A day is Kafka's default of `delete.retention.ms`. */
const UNKNOWN_SETTINGS: TopicSettings = {
  isCompacted: true,
  compacts: true,
  isTrimmed: false,
  retentionMs: null,
  deletionsKeptMs: 24 * 3_600_000,
};

/** The settings of topics that matter to a view. They can change at any time. Reading them needs the right DESCRIBE_CONFIGS. */
export class KnownSettings {
  private readonly byTopicId = new Map<string, { readonly settings: TopicSettings; readonly untilMs: number }>();

  constructor(
    private readonly brokers: Brokers,
    private readonly clock: Clock,
  ) {}

  /** Returns null if no broker has given or denied the settings yet. After a failure the last answer holds. */
  async of(name: string, id: string): Promise<TopicSettings | null> {
    const known = this.byTopicId.get(id);
    const nowMs = this.clock.monotonicMs();
    if (known !== undefined && nowMs < known.untilMs) return known.settings;
    const configurationKeys = [
      'cleanup.policy',
      'retention.ms',
      'retention.bytes',
      'delete.retention.ms',
      'min.compaction.lag.ms',
    ];
    const { results } = await this.brokers.askAny(describeConfigs, {
      resources: [{ resourceType: TOPIC_RESOURCE, resourceName: name, configurationKeys }],
    });
    const [{ errorCode, configs }] = results;
    const isDenied = errorCode === KafkaError.topicAuthorizationFailed;
    if (errorCode !== KafkaError.none && !isDenied) return known?.settings ?? null;
    const valueOf = (key: string): string => configs.find((config) => config.name === key)?.value ?? '';
    const settings = isDenied ? (known?.settings ?? UNKNOWN_SETTINGS) : settingsOf(valueOf);
    this.byTopicId.set(id, { settings, untilMs: nowMs + (isDenied ? DENIED_KEPT_MS : KEPT_MS) });
    return settings;
  }
}

const settingsOf = (valueOf: (key: string) => string): TopicSettings => {
  const policies = valueOf('cleanup.policy').split(/\s*,\s*/);
  const retentionMs = Number(valueOf('retention.ms'));
  return {
    isCompacted: policies.includes('compact'),
    compacts: policies.includes('compact') && Number(valueOf('min.compaction.lag.ms')) < LIFETIME_MS_MAX,
    isTrimmed:
      policies.includes('delete') &&
      ((retentionMs > 0 && retentionMs < LIFETIME_MS_MAX) || Number(valueOf('retention.bytes')) > 0),
    retentionMs: policies.includes('delete') && retentionMs > 0 ? Math.min(retentionMs, LIFETIME_MS_MAX) : null,
    deletionsKeptMs: Number(valueOf('delete.retention.ms')),
  };
};
