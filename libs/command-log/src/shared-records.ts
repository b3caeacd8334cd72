import { TidelineError } from '#kernel';
import type { RecordInput } from '#wire';

/** Has a JSON array of the members of a record's document that stand for those of the key's former value. */
export const UNCHANGED_HEADER = 'tideline-unchanged';

export const rejectOnSharedTopic = (what: string): never => {
  throw new TidelineError('method-not-allowed', `${what}: others read this topic of Kafka, and would not see it so`);
};

/** Rejects commands and TTLs, which other readers of a shared topic would not apply. @throws TidelineError `method-not-allowed` */
export const checkSharedRecord = ({ op, ttlMs }: Pick<RecordInput, 'op' | 'ttlMs'>): void => {
  if (op !== undefined) rejectOnSharedTopic('conditions and commands have no effect');
  if (ttlMs !== undefined) rejectOnSharedTopic('a time to live has no effect');
};
