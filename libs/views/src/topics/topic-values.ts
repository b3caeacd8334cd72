import { TidelineError, isTidelineError } from '#kernel';
import { parseJson } from '#maps';
import { generatedMember } from './generated-members.js';
import { misfitsOf, validate, type Misfit, type Schema } from './schema.js';
import { schemaOf, type DeclaredTopic } from './topic.js';
import { upgradeOf, upgraded } from './upgrade.js';
import { memberAt, membersBeyond } from './value-members.js';

/** The record that a value belongs to, as errors name it. */
export interface RecordName {
  readonly key: string | Uint8Array | null;
  readonly type: string | null;
}

const SHOWN_CHARS_MAX = 128;
const shown = (text: string): string => JSON.stringify(text.slice(0, SHOWN_CHARS_MAX));

export const invalidValue = (
  { name }: DeclaredTopic,
  record: RecordName,
  { field, problem, cause }: Misfit,
): TidelineError => {
  const key = record.key === null || typeof record.key === 'string' ? record.key : Buffer.from(record.key).toString();
  const parts = [
    `topic ${name}`,
    key !== null && `key ${shown(key)}`,
    record.type !== null && `event ${shown(record.type)}`,
    field !== null && `field ${field}`,
  ];
  return new TidelineError('invalid-value', `${parts.filter(Boolean).join(', ')}: ${problem}`, {
    details: { topic: name, key, field },
    cause,
  });
};

export const missingKey = ({ name }: DeclaredTopic): TidelineError =>
  new TidelineError('invalid-value', `topic ${name}: the record has no key, which a topic of values needs`, {
    details: { topic: name, key: null, field: null, parameter: 'key' },
  });

const schemaFor = (declared: DeclaredTopic, record: RecordName): Schema => {
  const schema = schemaOf(declared, record.type);
  if (schema !== undefined) return schema;
  const types = declared.kind === 'events' ? Object.keys(declared.events).join(', ') : '';
  throw invalidValue(declared, record, { field: null, problem: `an event has one of the types ${types}` });
};

/** Returns the value in a record's bytes, which are JSON whatever their content type. @throws TidelineError `invalid-value` */
export const storedJson = (declared: DeclaredTopic, record: RecordName, bytes: Buffer): unknown => {
  const json = parseJson(bytes);
  if ('problem' in json) throw invalidValue(declared, record, { field: null, problem: `the value ${json.problem}` });
  return json.value;
};

/** Returns the schema's output for a value that is being written, and so is not upgraded. @throws TidelineError `invalid-value` */
export const writtenValue = (declared: DeclaredTopic, record: RecordName, value: unknown): unknown => {
  const result = validate(schemaFor(declared, record), value);
  if ('problem' in result) throw invalidValue(declared, record, result);
  return result.value;
};

/** Returns what readers get for a stored value: the schema's output for the result of `upgrade`. @throws TidelineError `invalid-value` */
export const checkedValue = (declared: DeclaredTopic, record: RecordName, stored: unknown): unknown => {
  if (upgradeOf(declared, record.type) === undefined) return writtenValue(declared, record, stored);
  const schema = schemaFor(declared, record);
  const present = upgraded(declared, record.type, stored);
  if ('problem' in present) throw invalidValue(declared, record, present);
  const result = validate(schema, present.value);
  if ('problem' in result)
    throw invalidValue(declared, record, { ...result, problem: `${result.problem} (after upgrade)` });
  return result.value;
};

/** Returns what readers get for a record's bytes. @throws TidelineError `invalid-value` */
export const parsedValue = (declared: DeclaredTopic, record: RecordName, bytes: Buffer): unknown =>
  checkedValue(declared, record, storedJson(declared, record, bytes));

/** A value as it is stored, and as its readers get it. */
export interface Reading {
  readonly stored: unknown;
  readonly output: unknown;
}

const fieldOf = (path: readonly string[]): string | null =>
  path.length === 0 ? null : path.join('.').slice(0, SHOWN_CHARS_MAX);

/**
 * Returns what readers will get for a value that is being written. `output` is the schema's own. `upgrade` also runs on new values, so it
 * may add to them, but must not change what the writer has said.
 * @throws TidelineError `invalid-value`
 */
export const upgradedWrite = (declared: DeclaredTopic, record: RecordName, { stored, output }: Reading): unknown => {
  if (upgradeOf(declared, record.type) === undefined) return output;
  const advice = 'upgrade also gets values of the present form, and must return them as they are';
  let read: unknown;
  try {
    read = checkedValue(declared, record, stored);
  } catch (error) {
    if (isTidelineError(error, 'invalid-value')) error.message += `; ${advice}`;
    throw error;
  }
  const lost = membersBeyond(output, read)?.find(({ path }) => memberAt(stored, path) !== undefined);
  if (lost === undefined) return read;
  throw invalidValue(declared, record, {
    field: fieldOf(lost.path),
    problem: `readers would get another value: ${advice}`,
  });
};

/**
 * Returns what readers will get for a value that a node is given. It may have the earlier form that `upgrade` converts, since instances of
 * the application's last release go on writing until they are replaced.
 * @throws TidelineError `invalid-value`
 */
export const acceptedValue = (declared: DeclaredTopic, record: RecordName, stored: unknown): unknown => {
  const schema = schemaFor(declared, record);
  const own = validate(schema, stored);
  if (!('problem' in own)) return upgradedWrite(declared, record, { stored, output: own.value });
  const present = upgradeOf(declared, record.type) && upgraded(declared, record.type, stored);
  const result = present === undefined || 'problem' in present ? own : validate(schema, present.value);
  if ('problem' in result) throw invalidValue(declared, record, own);
  return result.value;
};

/** Refuses a value that would differ from read to read. `reading` was made of `bytes`. @throws TidelineError `invalid-value` */
export const checkNotGenerated = (
  declared: DeclaredTopic,
  record: RecordName,
  bytes: Buffer,
  reading: Reading,
): void => {
  const path = generatedMember(schemaFor(declared, record), reading, () => {
    try {
      return parsedValue(declared, record, bytes);
    } catch (error) {
      if (isTidelineError(error, 'invalid-value')) return undefined;
      throw error;
    }
  });
  if (path === null) return;
  const problem =
    'the schema generates it, so each read would give another one: write it with the value, as typed clients do';
  throw invalidValue(declared, record, { field: fieldOf(path), problem });
};

/** Lists up to `max` reasons why a record's bytes do not fit their schema; none if they are no JSON, or if no schema has the type. */
export const misfitsOfValue = (declared: DeclaredTopic, type: string | null, bytes: Buffer, max: number): Misfit[] => {
  const schema = schemaOf(declared, type);
  const json = parseJson(bytes);
  return schema === undefined || 'problem' in json ? [] : misfitsOf(schema, json.value, max);
};
