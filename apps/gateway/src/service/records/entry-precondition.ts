import { TidelineError, type LogTime, type Offset } from '#kernel';
import type { EntryCondition } from '#wire';

/** The validator of an entry is the offset that wrote it (RFC 9110 §8.8.3, strong). */
export const entityTag = (offset: Offset | number): string => `"${offset}"`;

const TAG = /^"(\d{1,16})"$/;

/**
 * Converts If-Match or If-None-Match of a write to a condition that the view checks when it applies the record (RFC 9110 §13.1).
 * The header must be one tag or `*`, because a record's condition holds one offset.
 * @throws TidelineError `bad-request`
 */
export const writeCondition = (ifMatch: string | undefined, ifNoneMatch: string | undefined): EntryCondition | null => {
  if (ifMatch !== undefined && ifNoneMatch !== undefined) {
    throw new TidelineError('bad-request', 'If-Match and If-None-Match cannot both be given', {
      details: { parameter: 'If-None-Match' },
    });
  }
  if (ifMatch !== undefined) {
    if (ifMatch.trim() === '*') return { kind: 'present' };
    const tag = TAG.exec(ifMatch.trim());
    if (!tag || !Number.isSafeInteger(Number(tag[1]))) {
      throw new TidelineError('bad-request', 'If-Match is * or one "OFFSET" as an ETag gave it', {
        details: { parameter: 'If-Match' },
      });
    }
    return { kind: 'offset', offset: Number(tag[1]) };
  }
  if (ifNoneMatch !== undefined) {
    if (ifNoneMatch.trim() === '*') return { kind: 'absent' };
    throw new TidelineError('bad-request', 'If-None-Match of a write is *', {
      details: { parameter: 'If-None-Match' },
    });
  }
  return null;
};

/** The fields of an entry that conditions test, or null if there is no entry. */
type Current = { readonly offset: Offset; readonly logTime: LogTime } | null;

/** The headers of a request that make it conditional (RFC 9110 §13.1). */
export interface ConditionHeaders {
  readonly 'if-match'?: string;
  readonly 'if-none-match'?: string;
  readonly 'if-unmodified-since'?: string;
}

/** A condition that the view checks when it applies the record, or a predicate on the current entry where no such condition exists. */
type HeaderCondition = EntryCondition | ((current: Current) => boolean) | null;

const TAGS = /^(W\/)?"[^"]*"(\s*,\s*(W\/)?"[^"]*")*$/;

/** @throws TidelineError `bad-request` */
const tagsOf = (list: string, name: string): string[] => {
  if (!TAGS.test(list.trim())) reject(name, 'is * or ETags as answers gave them: "7", or "7", "9"');
  return list.match(/(W\/)?"[^"]*"/g)!;
};

const reject = (parameter: string, why: string): never => {
  throw new TidelineError('bad-request', `${parameter} ${why}`, { details: { parameter } });
};

/** @throws TidelineError `bad-request` */
export const headerCondition = (headers: ConditionHeaders): HeaderCondition => {
  const { 'if-match': ifMatch, 'if-none-match': ifNoneMatch, 'if-unmodified-since': since } = headers;
  const isOne = (given: string | undefined): boolean =>
    given === undefined || given.trim() === '*' || TAG.test(given.trim());
  if (since === undefined && isOne(ifMatch) && (ifNoneMatch === undefined || ifNoneMatch.trim() === '*'))
    return writeCondition(ifMatch, ifNoneMatch);
  if (ifMatch !== undefined && ifNoneMatch !== undefined) return writeCondition(ifMatch, ifNoneMatch);
  if (ifMatch !== undefined) {
    // A weak tag never matches a strong one, and If-Match takes precedence over If-Unmodified-Since.
    const tags = ifMatch.trim() === '*' ? null : tagsOf(ifMatch, 'If-Match');
    return (current) => current !== null && (tags === null || tags.includes(entityTag(current.offset)));
  }
  const time = since === undefined ? Number.POSITIVE_INFINITY : Date.parse(since);
  if (Number.isNaN(time)) reject('If-Unmodified-Since', 'is a date as Last-Modified gave it');
  const others = ifNoneMatch === undefined || ifNoneMatch.trim() === '*' ? null : tagsOf(ifNoneMatch, 'If-None-Match');
  return (current) => {
    if (current === null) return true;
    if (
      ifNoneMatch !== undefined &&
      (others === null || others.some((tag) => tag.replace(/^W\//, '') === entityTag(current.offset)))
    )
      return false;
    return Math.floor(current.logTime / 1000) * 1000 <= time;
  };
};

/** @throws TidelineError `condition-failed` */
export const checkCondition = (condition: HeaderCondition, current: Current): void => {
  const holds =
    condition === null ||
    (typeof condition === 'function'
      ? condition(current)
      : condition.kind === 'absent'
        ? current === null
        : current !== null && (condition.kind === 'present' || condition.offset === current.offset));
  if (holds) return;
  const is = current === null ? 'there is no entry' : `the entry is at offset ${current.offset}`;
  throw new TidelineError('condition-failed', is, { details: { entryOffset: current?.offset ?? 0 } });
};

/** Whether no tag of If-None-Match matches the entry; a match means 304. The comparison is weak (RFC 9110 §13.1.2). */
export const matchesNoneOf = (ifNoneMatch: string, offset: Offset): boolean => {
  if (ifNoneMatch.trim() === '*') return false;
  const own = entityTag(offset);
  return !ifNoneMatch.split(',').some((tag) => tag.trim().replace(/^W\//, '') === own);
};
