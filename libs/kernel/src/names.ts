import { TidelineError } from './errors.js';

/** The error for a record with an empty key, under which nothing can be stored. */
export const emptyKey = (): TidelineError =>
  new TidelineError('bad-request', 'the key is empty: it needs at least one character', { details: { member: 'key' } });

/** The names that a topic, and the view that is made of it, can have. */
export const TOPIC_NAME_PATTERN = /^[a-zA-Z0-9._-]{1,128}$/;
/** Topics and views with this prefix belong to the system. */
const RESERVED_PREFIX = '__';
const SHOWN_CHARS_MAX = 128;

/** The topic of consumer groups and producer ids. It is created on first use. */
export const GROUPS_TOPIC = '__groups';

export const isReservedName = (name: string): boolean => name.startsWith(RESERVED_PREFIX);

/** Says in words what is wrong with the name of a new topic or view, or returns null. */
export const nameProblem = (name: string): string | null => {
  if (TOPIC_NAME_PATTERN.test(name) && !/^\.+$/.test(name) && !isReservedName(name)) return null;
  return `${JSON.stringify(name.slice(0, SHOWN_CHARS_MAX))} is no name: one is 1 to 128 letters, digits, dots, underscores and dashes, and does not begin with __`;
};

/** Returns the name in `others` that differs from `name` only by case, and that people would confuse with it. */
export const sameButForCase = (name: string, others: Iterable<string>): string | undefined => {
  const lower = name.toLowerCase();
  for (const other of others) if (other !== name && other.toLowerCase() === lower) return other;
  return undefined;
};
