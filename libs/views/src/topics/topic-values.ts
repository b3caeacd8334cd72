import { TidelineError } from '#kernel';
import { parseJson } from '../types/json/json-text.js';
import { misfitsOf, validate, type Misfit } from './schema.js';
import { schemaOf, type DeclaredTopic } from './topic.js';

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
  { field, problem }: Misfit,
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
  });
};

export const missingKey = ({ name }: DeclaredTopic): TidelineError =>
  new TidelineError('invalid-value', `topic ${name}: the record has no key, which a topic of values needs`, {
    details: { topic: name, key: null, field: null, parameter: 'key' },
  });

/** Returns the schema's output for a value that is not encoded. @throws TidelineError `invalid-value` */
export const checkedValue = (declared: DeclaredTopic, record: RecordName, value: unknown): unknown => {
  const schema = schemaOf(declared, record.type);
  if (schema === undefined) {
    const types = declared.kind === 'events' ? Object.keys(declared.events).join(', ') : '';
    throw invalidValue(declared, record, { field: null, problem: `an event has one of the types ${types}` });
  }
  const result = validate(schema, value);
  if ('problem' in result) throw invalidValue(declared, record, result);
  return result.value;
};

/** Returns the schema's output for a record's bytes, which are JSON whatever their content type. @throws TidelineError `invalid-value` */
export const parsedValue = (declared: DeclaredTopic, record: RecordName, bytes: Buffer): unknown => {
  const json = parseJson(bytes);
  if ('problem' in json) throw invalidValue(declared, record, { field: null, problem: `the value ${json.problem}` });
  return checkedValue(declared, record, json.value);
};

/** Lists up to `max` reasons why a record's bytes do not fit their schema; none if they are no JSON, or if no schema has the type. */
export const misfitsOfValue = (declared: DeclaredTopic, type: string | null, bytes: Buffer, max: number): Misfit[] => {
  const schema = schemaOf(declared, type);
  const json = parseJson(bytes);
  return schema === undefined || 'problem' in json ? [] : misfitsOf(schema, json.value, max);
};
