import { sourceNameOf, CLEANUP_POLICY, LEVEL_OF, TidelineError, ttlOfConfigs } from '#kernel';
import type { ClusterMetadata } from './metadata.js';
import type { TopicEntry } from './records.js';

/* The TTL of a compacted topic follows Kafka's `cleanup.policy` and `retention.ms`. Pure. */

/** Returns the TTL that the configs ask for; Infinity: none. A topic without a policy keeps its own. */
const wantedTtlMs = ({ compact, configs, view }: TopicEntry): number =>
  (compact && configs?.[CLEANUP_POLICY] !== undefined ? ttlOfConfigs(configs) : view.defaultTtlMs) ?? Infinity;

const historyMsOf = ({ retention }: TopicEntry): number => (retention === 'state' ? 0 : (retention.ms ?? Infinity));

const orNull = (ms: number): number | null => (ms === Infinity ? null : ms);

/** The entries of a bound topic end only in its source. Errors: `bad-request` if the configs ask for another TTL. */
export const checkBoundTtl = (topic: TopicEntry): void => {
  const wantedMs = wantedTtlMs(topic);
  if (topic.intake === undefined || wantedMs === Infinity || wantedMs === topic.view.defaultTtlMs) return;
  const message = `topic ${topic.name} follows ${sourceNameOf(topic.intake)}, and with ${CLEANUP_POLICY}=compact,delete its entries would expire: delete the rows there`;
  throw new TidelineError('bad-request', message);
};

/** Returns the altered topic with the TTL that its configs ask for, if the cluster has the level for that. */
export const withTtlOfConfigs = (
  topic: TopicEntry,
  { before, level, nowMs }: { readonly before: TopicEntry; readonly level: number; readonly nowMs: number },
): TopicEntry => {
  const { view, ttlChange: last } = topic;
  const defaultTtlMs = orNull(wantedTtlMs(topic));
  if (level < LEVEL_OF.changedTtl || defaultTtlMs === view.defaultTtlMs) return topic;
  const ttlChange = {
    atMs: Math.max(Math.floor(nowMs), (last?.atMs ?? 0) + 1),
    firstMs: last === undefined ? view.defaultTtlMs : last.firstMs,
    formerMs: orNull(Math.max(view.defaultTtlMs ?? Infinity, historyMsOf(before))),
  };
  return { ...topic, view: { ...view, defaultTtlMs }, ttlChange };
};

/**
 * Returns the topics whose configs were changed before the cluster had the level, each with its new TTL. A raised retention then made the
 * history as long. Without that sign, a client has only written back the policy that it was told.
 */
export const lateTtlChanges = ({ topics, members: { level } }: ClusterMetadata, nowMs: number): TopicEntry[] =>
  [...topics.values()].flatMap((before) => {
    const isMeant = wantedTtlMs(before) <= Math.max(before.view.defaultTtlMs ?? Infinity, historyMsOf(before));
    const topic = isMeant ? withTtlOfConfigs(before, { before, level, nowMs }) : before;
    return topic === before ? [] : [topic];
  });
