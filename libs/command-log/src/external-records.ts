import { TidelineError, exactJson, exactText } from '#kernel';
import type { RecordHeader, RecordInput } from '#wire';

/** Has a JSON array of the members of a record's document that stand for those of the key's former value. */
export const UNCHANGED_HEADER = 'tideline-unchanged';

export const rejectOnExternalTopic = (what: string): never => {
  throw new TidelineError('method-not-allowed', `${what}: others read this topic of Kafka, and would not see it so`);
};

/** Rejects commands and TTLs, which other readers of an external topic would not apply. @throws TidelineError `method-not-allowed` */
export const checkExternalRecord = ({ op, ttlMs }: Pick<RecordInput, 'op' | 'ttlMs'>): void => {
  if (op !== undefined) rejectOnExternalTopic('conditions and commands have no effect');
  if (ttlMs !== undefined) rejectOnExternalTopic('a time to live has no effect');
};

/** Returns a row with the members that its UNCHANGED_HEADER names as they were before, or null if the former value is no JSON object. */
export const completedRow = (value: Buffer, headers: readonly RecordHeader[], former: string): Buffer | null => {
  try {
    const names = Buffer.from(headers.find(({ name }) => name === UNCHANGED_HEADER)!.value).toString();
    const [before, after] = [former, value.toString()].map((text) => exactJson(text) as Record<string, unknown>);
    for (const name of JSON.parse(names) as string[]) if (Object.hasOwn(before, name)) after[name] = before[name];
    return Buffer.from(exactText(after));
  } catch {
    return null;
  }
};
