import { TidelineError, type Retention } from '#kernel';

/** A setting that Kafka's clients give a topic, by its name in Kafka. */
export interface TopicConfig {
  readonly name: string;
  readonly value: string | null;
}

const POLICY = 'cleanup.policy';
const RETENTION_MS = 'retention.ms';
const RETENTION_BYTES = 'retention.bytes';
const UNLIMITED = '-1';
const LONGEST = String(2n ** 63n - 1n);

/**
 * The topic configurations and their defaults. Three have an effect; the others are accepted with any value and ignored.
 *
 *     cleanup.policy     with `compact` the topic has a map view
 *     retention.ms       the age up to which records stay
 *     retention.bytes    how much stays, of the whole topic
 */
export const TOPIC_CONFIGS: Readonly<Record<string, string>> = {
  [POLICY]: 'delete',
  [RETENTION_MS]: UNLIMITED,
  [RETENTION_BYTES]: UNLIMITED,
  'compression.gzip.level': '-1',
  'compression.lz4.level': '9',
  'compression.type': 'producer',
  'compression.zstd.level': '3',
  'delete.retention.ms': '86400000',
  'file.delete.delay.ms': '60000',
  'flush.messages': '1',
  'flush.ms': LONGEST,
  'follower.replication.throttled.replicas': '',
  'index.interval.bytes': '4096',
  'leader.replication.throttled.replicas': '',
  'local.retention.bytes': '-2',
  'local.retention.ms': '-2',
  'max.compaction.lag.ms': LONGEST,
  'max.message.bytes': '1048576',
  'message.downconversion.enable': 'true',
  'message.format.version': '3.0-IV1',
  'message.timestamp.after.max.ms': LONGEST,
  'message.timestamp.before.max.ms': LONGEST,
  'message.timestamp.difference.max.ms': LONGEST,
  'message.timestamp.type': 'CreateTime',
  'min.cleanable.dirty.ratio': '0.5',
  'min.compaction.lag.ms': '0',
  'min.insync.replicas': '2',
  preallocate: 'false',
  'remote.log.copy.disable': 'false',
  'remote.log.delete.on.disable': 'false',
  'remote.storage.enable': 'false',
  'segment.bytes': '67108864',
  'segment.index.bytes': '10485760',
  'segment.jitter.ms': '0',
  'segment.ms': '43200000',
  'unclean.leader.election.enable': 'false',
};

export interface ConfiguredSettings {
  readonly view: { readonly kind: 'map' | 'none' };
  readonly retention: Retention;
}

/** @throws TidelineError `bad-option` for a name that Kafka does not know, or a value that makes no sense */
export const settingsOfConfigs = (configs: readonly TopicConfig[]): ConfiguredSettings => {
  const values = { ...TOPIC_CONFIGS };
  for (const { name, value } of configs) {
    if (!Object.hasOwn(TOPIC_CONFIGS, name))
      throw new TidelineError('bad-option', `a topic has no configuration ${name}`);
    values[name] = value ?? TOPIC_CONFIGS[name];
  }
  const policies = values[POLICY].split(',').map((policy) => policy.trim());
  if (!policies.every((policy) => policy === 'compact' || policy === 'delete'))
    throw new TidelineError('bad-option', `${POLICY} is compact, delete, or both`);
  return {
    view: { kind: policies.includes('compact') ? 'map' : 'none' },
    retention: { ms: limitOf(values, RETENTION_MS), bytes: limitOf(values, RETENTION_BYTES) },
  };
};

const limitOf = (values: Readonly<Record<string, string>>, name: string): number | null => {
  const value = values[name];
  if (value === UNLIMITED || value === LONGEST) return null;
  const limit = Number(value);
  if (/^\d+$/.test(value) && Number.isSafeInteger(limit) && limit > 0) return limit;
  throw new TidelineError('bad-option', `${name} is a whole number from 1, or -1 for no limit`);
};

export interface ConfigChange extends TopicConfig {
  /** 0 sets the value, 1 restores the default, 2 appends the value to a list, and 3 removes it from a list. */
  readonly operation: number;
}

/** Returns the configurations with the changes applied. */
export const changedConfigs = (
  configs: readonly TopicConfig[],
  changes: readonly ConfigChange[],
): readonly TopicConfig[] => {
  const values = new Map(configs.map(({ name, value }) => [name, value]));
  for (const { name, value, operation } of changes) {
    const listed = (values.get(name) ?? '').split(',').filter((each) => each !== '' && each !== value);
    values.set(name, [value, null, [...listed, value].join(','), listed.join(',')][operation] ?? null);
  }
  return [...values].map(([name, value]) => ({ name, value }));
};

/** Returns all configurations of a topic with their current values. */
export const configsOf = ({ view, retention }: ConfiguredSettings): readonly TopicConfig[] => {
  const { ms, bytes } = retention === 'state' ? { ms: null, bytes: null } : retention;
  const own: Readonly<Record<string, string>> = {
    [POLICY]: view.kind === 'map' ? 'compact' : 'delete',
    [RETENTION_MS]: ms === null ? UNLIMITED : String(ms),
    [RETENTION_BYTES]: bytes === null ? UNLIMITED : String(bytes),
  };
  return Object.entries({ ...TOPIC_CONFIGS, ...own }).map(([name, value]) => ({ name, value }));
};
