/**
 * The configs that Kafka's clients have set on a topic, by their names in Kafka. The Kafka door checks their values and derives the topic's
 * retention and view from them. The cluster keeps them as they were given.
 */
export type TopicConfigs = Readonly<Record<string, string>>;

/** A topic without configs has no such member. */
export interface WithConfigs {
  readonly configs?: TopicConfigs;
}

/** New values of some configs. Null removes a config. */
export type ConfigChanges = Readonly<Record<string, string | null>>;

export const CLEANUP_POLICY = 'cleanup.policy';
export const RETENTION_MS = 'retention.ms';
export const RETENTION_BYTES = 'retention.bytes';
export const COMPACTION_LAG_MS_MIN = 'min.compaction.lag.ms';
export const COMPACTION_LAG_MS_MAX = 'max.compaction.lag.ms';

export const withConfigs = (configs: TopicConfigs = {}): WithConfigs =>
  Object.keys(configs).length === 0 ? {} : { configs };

export const changedConfigs = (configs: TopicConfigs | undefined, changes: ConfigChanges): TopicConfigs =>
  Object.fromEntries(
    Object.entries({ ...configs, ...changes }).filter((pair): pair is [string, string] => pair[1] !== null),
  );

/** Returns the words of a `cleanup.policy`. */
export const policiesOf = (policy: string): readonly string[] =>
  policy
    .split(',')
    .map((word) => word.trim())
    .filter((word) => word !== '');

/** Whether the policy is `compact` alone. It promises consumers the latest record of every key, so only a compacted log is trimmed. */
export const keepsEveryKey = (configs: TopicConfigs = {}): boolean =>
  configs[CLEANUP_POLICY] !== undefined && !policiesOf(configs[CLEANUP_POLICY]).includes('delete');

export const hasCompactPolicy = (configs: TopicConfigs = {}): boolean =>
  policiesOf(configs[CLEANUP_POLICY] ?? '').includes('compact');

/** Returns the size limit of each partition if a config sets one, else null. A size that was set in another way is that of the whole topic. */
export const partitionBytesOf = (configs: TopicConfigs = {}): number | null => {
  const bytes = Number(configs[RETENTION_BYTES]);
  return bytes >= 0 ? bytes : null;
};
