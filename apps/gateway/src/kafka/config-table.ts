import { CLEANUP_POLICY, RETENTION_BYTES, RETENTION_MS, TidelineError, policiesOf, type WithConfigs } from '#kernel';

/** Kafka's numbers for the types of configs. */
const TYPE = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 };

export interface ConfigDefinition {
  readonly type: number;
  readonly byDefault: string;
  /** The valid values, in words. */
  readonly allowed: string;
  accepts(value: string): boolean;
}

export const UNLIMITED = '-1';
const INT_MAX = 2n ** 31n - 1n;
const LONG_MAX = 2n ** 63n - 1n;
const LONGEST = String(LONG_MAX);

export const MESSAGE_BYTES_MAX = 'max.message.bytes';
export const IN_SYNC_MIN = 'min.insync.replicas';
const COMPRESSION_TYPE = 'compression.type';
const TIMESTAMP_TYPE = 'message.timestamp.type';
export const TIMESTAMP_AFTER_MS_MAX = 'message.timestamp.after.max.ms';
export const TIMESTAMP_BEFORE_MS_MAX = 'message.timestamp.before.max.ms';

const whole = (type: number, byDefault: string, min: bigint, max: bigint): ConfigDefinition => ({
  type,
  byDefault,
  allowed: `a whole number from ${min} to ${max}`,
  accepts: (value) => /^[+-]?\d{1,19}$/.test(value) && BigInt(value) >= min && BigInt(value) <= max,
});
const int = (byDefault: string, min: bigint, max = INT_MAX): ConfigDefinition => whole(TYPE.int, byDefault, min, max);
const long = (byDefault: string, min: bigint): ConfigDefinition => whole(TYPE.long, byDefault, min, LONG_MAX);

/** The first word is the default. */
const oneOf = (...words: readonly string[]): ConfigDefinition => ({
  type: TYPE.string,
  byDefault: words[0],
  allowed: words.join(' or '),
  accepts: (value) => words.includes(value),
});

const flag = (byDefault: boolean): ConfigDefinition => ({
  type: TYPE.boolean,
  byDefault: String(byDefault),
  allowed: 'true or false',
  accepts: (value) => /^(true|false)$/i.test(value),
});

const TEXT_CHARS_MAX = 4_096;
const text = (type: number, byDefault: string): ConfigDefinition => ({
  type,
  byDefault,
  allowed: `at most ${TEXT_CHARS_MAX} characters long`,
  accepts: (value) => value.length <= TEXT_CHARS_MAX,
});

/** The configs of Kafka's topics. docs/kafka.md names those that have an effect. `configsOf` replaces the defaults that vary by topic. */
export const CONFIG_TABLE: ReadonlyMap<string, ConfigDefinition> = new Map(
  Object.entries<ConfigDefinition>({
    [CLEANUP_POLICY]: {
      type: TYPE.list,
      byDefault: 'delete',
      allowed: 'compact, delete, or both',
      accepts: (value) =>
        value.length <= TEXT_CHARS_MAX && policiesOf(value).every((word) => word === 'compact' || word === 'delete'),
    },
    [RETENTION_MS]: long(UNLIMITED, -1n),
    [RETENTION_BYTES]: long(UNLIMITED, -LONG_MAX),
    [MESSAGE_BYTES_MAX]: int('1048588', 0n),
    [IN_SYNC_MIN]: int('1', 1n),
    [TIMESTAMP_TYPE]: oneOf('CreateTime', 'LogAppendTime'),
    [TIMESTAMP_AFTER_MS_MAX]: long(LONGEST, 0n),
    [TIMESTAMP_BEFORE_MS_MAX]: long(LONGEST, 0n),
    'compression.gzip.level': int('-1', -1n, 9n),
    'compression.lz4.level': int('9', 1n, 17n),
    [COMPRESSION_TYPE]: oneOf('producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'),
    'compression.zstd.level': int('3', -131_072n, 22n),
    'delete.retention.ms': long('86400000', 0n),
    'file.delete.delay.ms': long('60000', 0n),
    'flush.messages': long('1', 1n),
    'flush.ms': long(LONGEST, 0n),
    'follower.replication.throttled.replicas': text(TYPE.list, ''),
    'index.interval.bytes': int('4096', 0n),
    'leader.replication.throttled.replicas': text(TYPE.list, ''),
    'local.retention.bytes': long('-2', -2n),
    'local.retention.ms': long('-2', -2n),
    'max.compaction.lag.ms': long(LONGEST, 1n),
    'message.downconversion.enable': flag(true),
    'message.format.version': text(TYPE.string, '3.0-IV1'),
    'message.timestamp.difference.max.ms': long(LONGEST, 0n),
    'min.cleanable.dirty.ratio': {
      type: TYPE.double,
      byDefault: '0.5',
      allowed: 'a number from 0 to 1',
      accepts: (value) => /^[\d.eE+-]{1,32}$/.test(value) && Number(value) >= 0 && Number(value) <= 1,
    },
    'min.compaction.lag.ms': long('0', 0n),
    preallocate: flag(false),
    'remote.log.copy.disable': flag(false),
    'remote.log.delete.on.disable': flag(false),
    'remote.storage.enable': flag(false),
    'segment.bytes': int('67108864', 1n),
    'segment.index.bytes': int('10485760', 0n),
    'segment.jitter.ms': long('0', 0n),
    'segment.ms': long('43200000', 1n),
    'unclean.leader.election.enable': flag(false),
  }),
);

/** @throws TidelineError `bad-option` for a name that Kafka does not know */
export const definitionOf = (name: string): ConfigDefinition => {
  const definition = CONFIG_TABLE.get(name);
  if (definition !== undefined) return definition;
  throw new TidelineError('bad-option', `a topic has no configuration ${name}`);
};

/** Returns the value as it is kept. @throws TidelineError `bad-option` */
export const checkedValue = (name: string, given: string): string => {
  const definition = definitionOf(name);
  const value = given.trim();
  if (definition.accepts(value)) return value;
  throw new TidelineError('bad-option', `${name} is ${definition.allowed}`);
};

export const isList = ({ type }: ConfigDefinition): boolean => type === TYPE.list;

/** Whether Kafka's clients see the log time of records instead of their producers' timestamps. */
export const usesAppendTime = ({ configs }: WithConfigs): boolean => configs?.[TIMESTAMP_TYPE] === 'LogAppendTime';

/**
 * Whether records are compressed in the log and in fetches. By default they are if their producer had compressed them. Other batches stay
 * plain, since compressing them would cost CPU time on every write.
 */
export const compresses = ({ configs }: WithConfigs, wereCompressed: boolean): boolean => {
  const type = configs?.[COMPRESSION_TYPE] ?? 'producer';
  return type === 'producer' ? wereCompressed : type !== 'uncompressed';
};
