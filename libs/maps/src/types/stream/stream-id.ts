/** The id of a stream's entry, `milliseconds-number`, as one number: the milliseconds in the upper 64 bits, the number in the lower. */
export type StreamId = bigint;

const PART_MAX = 2n ** 64n - 1n;
export const FIRST_ID: StreamId = 0n;
export const LAST_ID: StreamId = 2n ** 128n - 1n;

export const idOf = (ms: bigint, seq: bigint): StreamId => (ms << 64n) | seq;
export const msOf = (id: StreamId): bigint => id >> 64n;
export const seqOf = (id: StreamId): bigint => id & PART_MAX;

export const textOfId = (id: StreamId): string => `${msOf(id)}-${seqOf(id)}`;

const ID = /^(\d{1,20})(?:-(\d{1,20}))?$/;

/** Parses an id, or returns null. `seq` is the default for an id that has only milliseconds. */
export const streamIdOf = (text: string, seq = 0n): StreamId | null => {
  const match = ID.exec(text);
  if (match === null) return null;
  const parts = [BigInt(match[1]), match[2] === undefined ? seq : BigInt(match[2])] as const;
  return parts[0] > PART_MAX || parts[1] > PART_MAX ? null : idOf(...parts);
};

/**
 * Parses a bound of a range: `-`, `+`, an id, or `(` and an exclusive id. Returns null if it is invalid. As in Redis, a missing sequence
 * number is filled in before the id is excluded, so the start `(5` leaves out only 5-0.
 */
export const boundOf = (text: string, end: 'start' | 'end'): StreamId | null => {
  if (text === '-') return FIRST_ID;
  if (text === '+') return LAST_ID;
  const isExclusive = text.startsWith('(');
  const isStart = end === 'start';
  const id = streamIdOf(isExclusive ? text.slice(1) : text, isStart ? 0n : PART_MAX);
  if (id === null || !isExclusive) return id;
  if (id === (isStart ? LAST_ID : FIRST_ID)) return null;
  return isStart ? id + 1n : id - 1n;
};

const SHORT_ID = /^(?:[+-]|\*\d*|\d{1,15}-\*|\(?(\d{1,16})(?:-(\d{1,16}))?)$/;

/** Whether 0.2.0, whose ids have 53 bits in each part, reads this id, bound or pattern of a new id. */
export const isShortId = (text: string): boolean => {
  const match = SHORT_ID.exec(text);
  return match !== null && Number.isSafeInteger(Number(match[1] ?? 0)) && Number.isSafeInteger(Number(match[2] ?? 0));
};
