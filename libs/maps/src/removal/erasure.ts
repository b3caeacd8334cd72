import type { Offset } from '#kernel';
import type { RecordInput } from '#wire';

/**
 * An *erasure* is a key's deletion that also reaches what the topic's views have made of that key: its states, its skipped events and its
 * archived entries. For all other readers it is a deletion like any other. Only gateways write it, and only once the cluster has
 * LEVEL_OF.erasures. It names its topic, so a copy in another topic is a plain deletion.
 *
 *     key, no value    type  tideline.erase    header  tideline-erases: the topic's name
 */
export const ERASURE_TYPE = 'tideline.erase';
const TOPIC_HEADER = 'tideline-erases';

/** An erasure that the archive has yet to follow. */
export interface Erasure {
  readonly key: Buffer;
  readonly offset: Offset;
}

export const encodeErasure = (topic: string, key: Buffer): RecordInput => ({
  key,
  value: null,
  type: ERASURE_TYPE,
  headers: [{ name: TOPIC_HEADER, value: Buffer.from(topic) }],
});

/** Whether the record is an erasure in this topic. */
export const isErasureIn = (
  topic: string,
  record: Pick<RecordInput, 'key' | 'op' | 'type' | 'value' | 'headers'>,
): boolean =>
  record.type === ERASURE_TYPE &&
  !!record.key &&
  !record.op &&
  !record.value &&
  record.headers?.some(({ name, value }) => name === TOPIC_HEADER && Buffer.from(value ?? []).toString() === topic) ===
    true;
