import type { RecordHeader } from './record-batch-v1.js';

/**
 * The headers that a consumer adds to a record in its dead-letter topic:
 *
 *     dead-letter-group, -topic, -partition, -offset   where it failed
 *     dead-letter-attempts, -error                     how often, and why
 *     dead-letter-applied                              the handler's transactions that have taken effect, if any, with spaces between
 */
export const DEAD_LETTER_PREFIX = 'dead-letter-';

export interface DeadLetterOrigin {
  readonly group: string;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly applied: readonly string[];
}

/** Returns null if the headers are not those of a dead letter. */
export const deadLetterOriginOf = (headers: readonly RecordHeader[]): DeadLetterOrigin | null => {
  const [group, topic, partition = '', offset = '', applied] = ['group', 'topic', 'partition', 'offset', 'applied'].map(
    (ending) => {
      const header = headers.find(({ name }) => name === DEAD_LETTER_PREFIX + ending);
      return header && Buffer.from(header.value).toString();
    },
  );
  if (group === undefined || topic === undefined || !/^\d{1,9}$/.test(partition) || !/^\d{1,16}$/.test(offset))
    return null;
  return { group, topic, partition: Number(partition), offset: Number(offset), applied: applied?.split(' ') ?? [] };
};
