import type { LogTopic } from '#command-log';
import type { SinkTopic } from '#kafka-log';
import { CLEANUP_POLICY, RETENTION_MS, TidelineError, type Retention } from '#kernel';

/** Kafka deletes by the records' timestamps, so a short retention would take a backlog as it arrives. This is Kafka's default. */
const RETENTION_MS_MIN = 7 * 24 * 3_600_000;

const DAY_MS = 24 * 3_600_000;

export interface PublishedTopic extends LogTopic {
  readonly retention: Retention;
  readonly hasEvents: boolean;
}

/** Returns the configs with which Kafka's topic is created. */
export const targetConfigsOf = ({ compaction, retention, hasEvents }: PublishedTopic): Record<string, string> => {
  const keptMs = compaction !== undefined || retention === 'state' ? (compaction?.keptMs ?? null) : retention.ms;
  const compacting = keptMs === null ? 'compact' : 'compact,delete';
  return {
    [CLEANUP_POLICY]: compaction === undefined || hasEvents ? 'delete' : compacting,
    [RETENTION_MS]: String(keptMs === null ? -1 : Math.max(keptMs, RETENTION_MS_MIN)),
  };
};

/** @throws TidelineError `bad-request` if Kafka's topic cannot take ours */
export const checkTarget = ({ partitions, hasEvents }: PublishedTopic, target: SinkTopic): void => {
  if (target.partitions < partitions)
    throw new TidelineError(
      'bad-request',
      `it has ${partitions} partitions, and Kafka's topic has ${target.partitions}. Add the others in Kafka`,
    );
  if (hasEvents && target.isCompacted)
    throw new TidelineError('bad-request', `Kafka would compact its events. Set ${CLEANUP_POLICY}=delete there`);
};

/** Returns the timestamp before which a record has less than a day left in Kafka, and less than half of the retention. */
export const expiringBefore = ({ retentionMs }: SinkTopic, nowMs: number): number =>
  nowMs - retentionMs + Math.min(DAY_MS, retentionMs / 2);
