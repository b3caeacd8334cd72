import { NATIVE_SEARCH_MAX, byteSearchFor } from '#kernel';
import type { LogRecord } from '#wire';
import { meetsConditions, textOfConditions, type MemberConditions } from './member-conditions.js';
import type { User } from '../../access/user.js';

/** A filter on the records of a topic. A record must match every field that is not null. */
export interface RecordQuery {
  /** Exactly this key. */
  readonly key: Buffer | null;
  readonly keyPrefix: Buffer | null;
  readonly type: string | null;
  /** Bytes that occur in the key, the value, the type or a header. */
  readonly contains: Buffer | null;
  readonly where: MemberConditions | null;
  /** Whether guards and rejected writes may match, too. Default false. */
  readonly raw?: boolean;
}

type RecordContent = Pick<LogRecord, 'key' | 'value' | 'type' | 'headers'>;

/** @throws TidelineError `forbidden` · `unauthorized` */
export const allowReading = (user: User, topic: string, { key, keyPrefix }: RecordQuery): void => {
  if (key === null) user.allowAll('read', topic, keyPrefix ?? undefined);
  else user.allow('read', topic, key);
};

export const filterOf = ({ key, keyPrefix, type, contains, where }: RecordQuery) => {
  const member = where && textOfConditions(where);
  const bytesOf = (text: string | null): Buffer | null => (text === null ? null : Buffer.from(text));
  const isIn = contains && byteSearchFor(contains);
  return {
    bytes: (key ?? contains ?? bytesOf(member) ?? keyPrefix ?? bytesOf(type))?.subarray(0, NATIVE_SEARCH_MAX) ?? null,
    wants: (record: RecordContent): boolean =>
      (type === null || record.type === type) &&
      (key === null || (record.key?.equals(key) ?? false)) &&
      (keyPrefix === null || (record.key?.subarray(0, keyPrefix.length).equals(keyPrefix) ?? false)) &&
      (isIn === null || holds(record, isIn)) &&
      (where === null || meetsConditions(record.value, where)),
  };
};

const holds = ({ key, value, type, headers }: RecordContent, isIn: (bytes: Buffer) => boolean): boolean =>
  (key !== null && isIn(key)) ||
  (value !== null && isIn(value)) ||
  (type !== undefined && isIn(Buffer.from(type))) ||
  headers.some((header) => isIn(header.value as Buffer));
