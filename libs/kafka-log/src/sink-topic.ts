import { CLEANUP_POLICY, RETENTION_MS, policiesOf } from '#kernel';
import type { SinkTopic } from './topic-sink.js';

export const BATCH_BYTES_MAX = 'max.message.bytes';
const TIMESTAMP_TYPE = 'message.timestamp.type';

/** The configs of Kafka's topic that `limitsOf` reads. */
export const LIMIT_CONFIGS: readonly string[] = [CLEANUP_POLICY, BATCH_BYTES_MAX, RETENTION_MS, TIMESTAMP_TYPE];

export const limitsOf = (configs: Readonly<Record<string, string | null>>): Omit<SinkTopic, 'id' | 'partitions'> => {
  const policies = policiesOf(configs[CLEANUP_POLICY] ?? 'delete');
  const retentionMs = Number(configs[RETENTION_MS] ?? -1);
  const deletes = policies.includes('delete') && retentionMs >= 0 && configs[TIMESTAMP_TYPE] !== 'LogAppendTime';
  return {
    batchBytesMax: Number(configs[BATCH_BYTES_MAX] ?? Infinity),
    isCompacted: policies.includes('compact'),
    retentionMs: deletes ? retentionMs : Infinity,
  };
};
