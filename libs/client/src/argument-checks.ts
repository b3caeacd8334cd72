/** Errors for arguments that JavaScript lets through, and that would otherwise be ignored or stored as something else. */
import { TidelineError } from '#kernel';

/** The error for something that is neither text nor bytes. `advice` says what to pass instead. */
export const wrongKind = (what: string, given: unknown, advice: string): TidelineError =>
  new TidelineError('bad-request', `${what} is ${kindOf(given)}: ${advice}`);

export const isKey = (key: unknown): boolean => typeof key === 'string' || ArrayBuffer.isView(key);

export const wrongKey = (key: unknown): TidelineError =>
  wrongKind(
    'the key',
    key,
    `pass text, such as ${key instanceof Date ? 'date.toISOString()' : 'String(id)'}, or bytes`,
  );

const kindOf = (given: unknown): string => {
  if (given === null || given === undefined) return String(given);
  if (Array.isArray(given)) return 'an array';
  return typeof given === 'object' ? 'an object' : `a ${typeof given}`;
};

const CONDITION = 'conditions go into the options of `set` and `del`, or into the `conditions` of `transaction`';

/** Options that one method has and another lacks, and where each of them belongs. */
const PLACES = {
  ifAbsent: CONDITION,
  ifPresent: CONDITION,
  ifOffset: CONDITION,
  idempotencyKey: 'the options of `append` take it, and `transaction` does',
  ttlMs: '`append` takes it in each record',
  ttl: 'a time to live is `ttlMs`, in the options of `set` or in a record',
} as const;

/** @throws TidelineError `bad-request` if `given` has one of these options */
export const refuseMisplaced = (where: string, given: object, names: readonly (keyof typeof PLACES)[]): void => {
  for (const name of names) {
    const value = (given as Record<string, unknown>)[name];
    if (value !== undefined && value !== false)
      throw new TidelineError('bad-request', `${where} has no ${name}: ${PLACES[name]}`);
  }
};

/** Options of other stores' queries. A read that ignored one of them would give other entries than its caller expects. */
export const QUERY_OPTIONS = 'offset skip page take where filter sort sortBy orderBy keys'.split(' ');

/**
 * Refuses the named options. Other unknown ones pass, because programs hand on objects that also have members of their own.
 * @throws TidelineError `bad-request`
 */
export const refuseIgnored = (where: string, given: object, names: readonly string[], advice: string): void => {
  const name = names.find((each) => Boolean((given as Record<string, unknown>)[each]));
  if (name !== undefined) throw new TidelineError('bad-request', `${where} has no option ${name}: ${advice}`);
};

export const CONDITIONS = ['ifAbsent', 'ifPresent', 'ifOffset'] as const;

const RECORD_MEMBERS: readonly string[] = ['key', 'value', 'headers', 'ttlMs', 'type', 'timestamp', 'op'];

/** Refuses an event that is given in place of a record, which would be appended as an empty one. @throws TidelineError `bad-request` */
export const checkIsRecord = (given: unknown): void => {
  const advice = 'a record is { key, value }, and json(event) makes a value of an object';
  if (typeof given !== 'object' || given === null || ArrayBuffer.isView(given))
    throw wrongKind('the record', given, advice);
  const { key, value, op } = given as Record<string, unknown>;
  if (key !== undefined || value !== undefined || op !== undefined) return;
  const stranger = Object.keys(given).find((name) => !RECORD_MEMBERS.includes(name));
  if (stranger !== undefined)
    throw new TidelineError('bad-request', `the record has ${stranger}, but no value: ${advice}`);
};
