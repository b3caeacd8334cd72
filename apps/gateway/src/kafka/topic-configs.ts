import {
  CLEANUP_POLICY,
  COMPACTION_LAG_MS_MAX,
  COMPACTION_LAG_MS_MIN,
  HISTORY_DEFAULT,
  RETENTION_BYTES,
  RETENTION_MS,
  TidelineError,
  allowsTrimming,
  changedConfigs,
  hasCompactPolicy,
  keepsEveryKey,
  policiesOf,
  ttlOfConfigs,
  type ConfigChanges,
  type GivenTopicSettings,
  type Retention,
  type TopicConfigs,
  type WithConfigs,
} from '#kernel';
import { CONFIG_TABLE, IN_SYNC_MIN, UNLIMITED, checkedValue, definitionOf, isList } from './config-table.js';

/* Translates between the configs of Kafka's clients and a topic's settings, in both directions. Pure. */

export interface ConfiguredTopic extends WithConfigs {
  readonly view: { readonly kind: 'map' | 'none'; readonly defaultTtlMs?: number | null };
  readonly compact?: boolean;
  /** True if the topic is declared with events. They may lack keys, which a compacted topic of Kafka refuses. */
  readonly hasEvents?: boolean;
  readonly retention: Retention;
  readonly partitions: number;
  /** The copies that each partition is to have. */
  readonly copies: number;
  /** The copies that a partition has now. They are fewer while the cluster has too few nodes. */
  readonly replicas: number;
}

export const ConfigOperation = { set: 0, delete: 1, append: 2, subtract: 3 } as const;

export interface ConfigEdit {
  readonly name: string;
  /** Setting null restores the default. */
  readonly value: string | null;
  /** One of ConfigOperation; `set` by default. */
  readonly operation?: number;
}

export interface DescribedConfig {
  readonly name: string;
  readonly value: string;
  /** False if the value is the default. */
  readonly isSet: boolean;
}

const RETENTION_CONFIGS = [CLEANUP_POLICY, RETENTION_MS, RETENTION_BYTES];
const HISTORY_CONFIGS = [COMPACTION_LAG_MS_MIN, COMPACTION_LAG_MS_MAX];
/** A reader that falls behind the history makes the view sort its offsets again, so the history is not shorter than this. */
const HISTORY_MS_MIN = 1_000;

const majorityOf = (copies: number): number => Math.floor(copies / 2) + 1;

/**
 * Returns the configs that say what a consumer can expect of a topic with these settings. Defaults are left out. With the additions of
 * `setConfigsOf`, a topic that no Kafka client has configured is described like this:
 *
 *     compacted                             `compact`, or `compact,delete` if it has a TTL
 *     with a view, retention `all`          `compact`, with an endless `min.compaction.lag.ms`
 *     with a view, and a time or a size     `compact,delete`, with those limits and that lag
 *     with a view, retention `state`        `compact`; a consumer from the beginning gets the live keys, without their headers
 *     without a view, or with `events`      `delete`, with `retention.ms` always set
 */
const impliedConfigs = (topic: ConfiguredTopic): TopicConfigs => {
  const { view, retention, partitions } = topic;
  // The log of a topic with this retention keeps no record for any certain time. Its view keeps every key.
  if (retention === 'state')
    return { ...(view.kind === 'map' && { [CLEANUP_POLICY]: 'compact' }), [RETENTION_MS]: '0' };
  const { ms, bytes } = retention;
  if (topic.compact) return impliedByCompaction(topic, ms);
  return {
    ...(view.kind === 'map' &&
      !topic.hasEvents && { [CLEANUP_POLICY]: allowsTrimming(retention) ? 'compact,delete' : 'compact' }),
    ...(ms !== null && { [RETENTION_MS]: String(ms) }),
    ...(bytes !== null && { [RETENTION_BYTES]: String(Math.floor(bytes / partitions)) }),
  };
};

const impliedByCompaction = (topic: ConfiguredTopic, historyMs: number | null): TopicConfigs => {
  const { defaultTtlMs = null } = topic.view;
  const policy: TopicConfigs =
    topic.configs?.[CLEANUP_POLICY] !== undefined
      ? {}
      : defaultTtlMs === null
        ? { [CLEANUP_POLICY]: 'compact' }
        : { [CLEANUP_POLICY]: 'compact,delete', [RETENTION_MS]: String(defaultTtlMs) };
  if (historyOf({ ...policy, ...topic.configs }, topic).ms === historyMs) return policy;
  const lagMs = historyMs ?? Number.MAX_SAFE_INTEGER;
  return { ...policy, [lagMs > HISTORY_DEFAULT.ms ? COMPACTION_LAG_MS_MIN : COMPACTION_LAG_MS_MAX]: String(lagMs) };
};

/**
 * The configs that were given, and those that follow from settings which were made in other ways. MirrorMaker copies only these. So they
 * also say where the topic keeps more than Kafka's defaults would: records beyond seven days, and the earlier records of a key.
 */
const setConfigsOf = (topic: ConfiguredTopic): TopicConfigs => {
  const set = { ...impliedConfigs(topic), ...topic.configs };
  const keepsReplaced = !topic.compact && topic.retention !== 'state' && !(COMPACTION_LAG_MS_MAX in set);
  return {
    ...(!keepsEveryKey(set) && { [RETENTION_MS]: UNLIMITED }),
    ...(hasCompactPolicy(set) && keepsReplaced && { [COMPACTION_LAG_MS_MIN]: String(Number.MAX_SAFE_INTEGER) }),
    ...set,
  };
};

/** Returns all configs of a topic with their current values. */
export const configsOf = (topic: ConfiguredTopic): readonly DescribedConfig[] => {
  const set = setConfigsOf(topic);
  return [...CONFIG_TABLE].map(([name, { byDefault }]) => {
    const own = name === IN_SYNC_MIN ? String(majorityOf(topic.replicas)) : byDefault;
    return { name, value: set[name] ?? own, isSet: name in set };
  });
};

/** Returns null for no limit. The least limit of a retention is 1. */
const limitOf = (value = UNLIMITED, factor = 1): number | null => {
  const limit = Number(value) * factor;
  return limit < 0 || limit > Number.MAX_SAFE_INTEGER ? null : Math.max(1, limit);
};

/** As in Kafka, the limits apply only if the policy has `delete`, and the limit of bytes is that of each partition. */
const retentionOf = (configs: TopicConfigs, partitions: number): Exclude<Retention, 'state'> =>
  keepsEveryKey(configs)
    ? { ms: null, bytes: null }
    : { ms: limitOf(configs[RETENTION_MS]), bytes: limitOf(configs[RETENTION_BYTES], partitions) };

/** Returns the retention of a compacted topic. If the configs promise every record, the log keeps them. */
const historyOf = (
  configs: TopicConfigs,
  { partitions }: Pick<ConfiguredTopic, 'partitions'>,
): Exclude<Retention, 'state'> => {
  const promised = retentionOf(configs, partitions);
  const promisedMs = promised.ms ?? Infinity;
  if (!hasCompactPolicy(configs)) return promised;
  const lagMs = Math.min(HISTORY_DEFAULT.ms, Number(configs[COMPACTION_LAG_MS_MAX] ?? Infinity));
  const ms = Math.min(promisedMs, Math.max(HISTORY_MS_MIN, lagMs, Number(configs[COMPACTION_LAG_MS_MIN] ?? 0)));
  return ms >= Number.MAX_SAFE_INTEGER ? promised : { ms, bytes: promised.bytes };
};

/** @throws TidelineError `bad-option` if a client would count on more copies of an acknowledged record than there are */
const checkInSync = (changes: ConfigChanges, copies: number): void => {
  const majority = majorityOf(copies);
  if (Number(changes[IN_SYNC_MIN] ?? 1) <= majority) return;
  const message = `${IN_SYNC_MIN} is at most ${majority}: a record is acknowledged when ${majority} of the topic's ${copies} replicas have it on disk`;
  throw new TidelineError('bad-option', message);
};

const editedValue = (
  set: TopicConfigs,
  { name, value, operation = ConfigOperation.set }: ConfigEdit,
): string | null => {
  const definition = definitionOf(name);
  if (operation === ConfigOperation.delete || value === null) return null;
  if (operation === ConfigOperation.set) return checkedValue(name, value);
  if (!isList(definition) || (operation !== ConfigOperation.append && operation !== ConfigOperation.subtract))
    throw new TidelineError('bad-option', `${name} can only be set or deleted`);
  const [before, given] = [policiesOf(set[name] ?? definition.byDefault), policiesOf(value)];
  const after =
    operation === ConfigOperation.append
      ? [...new Set([...before, ...given])]
      : before.filter((word) => !given.includes(word));
  return checkedValue(name, after.join(','));
};

const changesOf = (set: TopicConfigs, edits: readonly ConfigEdit[]): ConfigChanges =>
  Object.fromEntries(edits.map((edit) => [edit.name, editedValue(set, edit)]));

/**
 * Returns the configs to keep and the settings of a new topic. A policy with `compact` gives it a view. With `delete` beside it, entries
 * expire like their records, because producers then write no tombstones. Unless the cluster `mayCompact`, the log keeps what is promised.
 * @throws TidelineError `bad-option`
 */
export const configuredTopic = (
  given: readonly ConfigEdit[],
  { partitions, copies }: Pick<ConfiguredTopic, 'partitions' | 'copies'>,
  mayCompact = true,
): Pick<ConfiguredTopic, 'view' | 'retention' | 'compact'> &
  Pick<GivenTopicSettings, 'view'> &
  Required<WithConfigs> => {
  const configs = changedConfigs({}, changesOf({}, given));
  checkInSync(configs, copies);
  const retention = retentionOf(configs, partitions);
  if (!hasCompactPolicy(configs)) return { configs, retention, view: { kind: 'none' } };
  const view = { kind: 'map', defaultTtlMs: ttlOfConfigs(configs) } as const;
  if (!mayCompact) return { configs, retention, view };
  return { configs, retention: historyOf(configs, { partitions }), view, compact: true };
};

/**
 * Returns what the edits change. The retention is null if they do not concern it. A compacted topic stays compacted, since its
 * view has the only copy of the older records. So under the policy `delete`, it keeps every record from then on, and of the older ones each
 * key's latest. The cluster gives that view the TTL of the configs. A topic without a view gets none: under `compact` it only refuses
 * records without a key, and keeps its whole log, or under `compact,delete` its retention.
 * @throws TidelineError `bad-option`
 */
export const alteration = (
  topic: ConfiguredTopic,
  edits: readonly ConfigEdit[],
): { readonly configs: ConfigChanges; readonly retention: Retention | null } => {
  const set = setConfigsOf(topic);
  const changes = changesOf(set, edits);
  checkInSync(changes, topic.copies);
  const after = changedConfigs(set, changes);
  // A tool that writes back what it has read must not replace a retention that configs only approximate.
  const concerned = topic.compact ? [...RETENTION_CONFIGS, ...HISTORY_CONFIGS] : RETENTION_CONFIGS;
  if (concerned.every((name) => after[name] === set[name])) {
    // A stored policy would hide the retention that a TTL implies.
    const isTtlImplied = topic.compact && CLEANUP_POLICY in changes && RETENTION_MS in set;
    return { configs: { ...changes, ...(isTtlImplied && { [RETENTION_MS]: set[RETENTION_MS] }) }, retention: null };
  }
  // Without a policy of its own, a topic with a view would be described by the policy that the view implies.
  // The policy that `state` implies ends with that retention.
  const stated = topic.retention === 'state' ? changedConfigs(topic.configs, changes) : after;
  const policy = stated[CLEANUP_POLICY] ?? (topic.view.kind === 'map' ? 'delete' : null);
  const limits = { [RETENTION_MS]: after[RETENTION_MS] ?? null, [RETENTION_BYTES]: after[RETENTION_BYTES] ?? null };
  return {
    configs: { ...changes, ...limits, [CLEANUP_POLICY]: policy },
    retention: topic.compact
      ? historyOf(after, topic)
      : retentionOf(changedConfigs(after, { [CLEANUP_POLICY]: policy }), topic.partitions),
  };
};

/** Whether the configs of an alteration promise the entries of a compacted topic for longer than its view keeps them now. */
export const raisesTtl = ({ compact, view, configs }: ConfiguredTopic, changes: ConfigChanges): boolean =>
  compact === true && (ttlOfConfigs(changedConfigs(configs, changes)) ?? Infinity) > (view.defaultTtlMs ?? Infinity);

/** Returns the edits that replace all configs of a topic. The policy changes only if it is named, so that no slip lets keys be trimmed. */
export const replacingAll = (topic: ConfiguredTopic, given: readonly ConfigEdit[]): readonly ConfigEdit[] => [
  ...Object.keys(setConfigsOf(topic)).flatMap((name) => (name === CLEANUP_POLICY ? [] : [{ name, value: null }])),
  ...given,
];
