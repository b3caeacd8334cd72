/** The id of a stream's entry: `milliseconds-number`. */
export interface StreamId {
  readonly ms: number;
  readonly seq: number;
}

export const FIRST_ID: StreamId = { ms: 0, seq: 0 };
export const LAST_ID: StreamId = { ms: Number.MAX_SAFE_INTEGER, seq: Number.MAX_SAFE_INTEGER };

const ID = /^(\d{1,16})(?:-(\d{1,16}))?$/;

/** Parses an id, or returns null. `seq` is the default for an id that has only milliseconds. */
export const streamIdOf = (text: string, seq: number): StreamId | null => {
  const match = ID.exec(text);
  if (match === null) return null;
  const id = { ms: Number(match[1]), seq: match[2] === undefined ? seq : Number(match[2]) };
  return Number.isSafeInteger(id.ms) && Number.isSafeInteger(id.seq) ? id : null;
};

export const compareIds = (one: StreamId, other: StreamId): number => one.ms - other.ms || one.seq - other.seq;

export const textOfId = ({ ms, seq }: StreamId): string => `${ms}-${seq}`;

/**
 * Parses a bound of a range: `-`, `+`, an id, or `(` and an exclusive id. Returns null if it is invalid. As in Redis, a missing sequence
 * number is filled in before the id is excluded, so the start `(5` leaves out only 5-0.
 */
export const boundOf = (argument: Buffer, end: 'start' | 'end'): StreamId | null => {
  const text = argument.toString('latin1');
  if (text === '-') return FIRST_ID;
  if (text === '+') return LAST_ID;
  const isExclusive = text.startsWith('(');
  const isStart = end === 'start';
  const id = streamIdOf(isExclusive ? text.slice(1) : text, isStart ? FIRST_ID.seq : LAST_ID.seq);
  if (id === null || !isExclusive) return id;
  const { ms, seq } = id;
  if (isStart) return seq < Number.MAX_SAFE_INTEGER ? { ms, seq: seq + 1 } : { ms: ms + 1, seq: 0 };
  return seq > 0 ? { ms, seq: seq - 1 } : { ms: ms - 1, seq: Number.MAX_SAFE_INTEGER };
};
