/** The records of declared topics: their types, and their conversion from and to bytes. */
import { JSON_TYPE } from '#kernel';
import {
  copyOfValue,
  hasToJson,
  impliedTypeOf,
  invalidValue,
  missingKey,
  parsedValue,
  schemaOf,
  storedJson,
  upgradedWrite,
  writtenValue,
  type Schema,
  type DeclaredTopic,
  type EventTopic,
  type InputOf,
  type OutputOf,
  type RecordName,
  type ValueTopic,
} from '#views';
import { checkIsRecord } from './argument-checks.js';
import type { RecordToAppend, Transaction } from './client-requests.js';
import type { TailRecord } from './record-tail.js';
import { TypedValue } from './values.js';

/** What a typed write takes: an input of the schema, or a value that a read has given. They differ for a codec, as from text to `Date`. */
export type WritableOf<Checked extends Schema> = InputOf<Checked> | OutputOf<Checked>;

/** The declared types of a topic's events. */
export type EventTypeOf<Topic> = Topic extends EventTopic ? keyof Topic['events'] & string : never;

/** An event as it is written: a declared type, and an input of that type's schema. */
export type EventOf<Topic extends EventTopic> = {
  [Type in EventTypeOf<Topic>]: Pick<RecordToAppend, 'headers' | 'timestamp'> & {
    readonly key?: string;
    readonly type: Type;
    readonly value: WritableOf<Topic['events'][Type]>;
  };
}[EventTypeOf<Topic>];

/** A put, or with the value null a deletion. */
export interface ChangeOf<Topic extends ValueTopic> extends Pick<RecordToAppend, 'headers' | 'timestamp' | 'ttlMs'> {
  readonly key: string;
  readonly value: WritableOf<Topic['value']> | null;
}

export type WriteOf<Topic> = Topic extends ValueTopic
  ? ChangeOf<Topic>
  : Topic extends EventTopic
    ? EventOf<Topic> & { readonly key: string }
    : never;

export interface TopicTransaction<Topic> extends Omit<Transaction, 'commands'> {
  readonly commands: readonly WriteOf<Topic>[];
}

interface RecordPlace extends Pick<TailRecord, 'partition' | 'offset' | 'timestamp' | 'logTime'> {
  /** Headers by name. Of headers with the same name, the last one wins. */
  readonly headers: Readonly<Record<string, string>>;
}

/** A record as tails and consumers give it. In a topic of values, the value null is a deletion. `Types` narrows events. */
export type RecordOf<Topic, Types extends EventTypeOf<Topic> = EventTypeOf<Topic>> = Topic extends ValueTopic
  ? RecordPlace & { readonly key: string; readonly value: OutputOf<Topic['value']> | null }
  : Topic extends EventTopic
    ? {
        [Type in Types]: RecordPlace & {
          readonly key: string | null;
          readonly type: Type;
          readonly value: OutputOf<Topic['events'][Type]>;
        };
      }[Types]
    : never;

export interface EncodedValue {
  readonly stored: TypedValue;
  /** The value as its readers get it. */
  readonly parsed: unknown;
}

const jsonTextOf = (value: unknown): string | undefined => {
  try {
    return JSON.stringify(value);
  } catch {
    return undefined;
  }
};

/** Counts the objects of a value that are stored as something else, such as dates. */
const convertedIn = (value: unknown): number => {
  let count = 0;
  copyOfValue(value, (part) => hasToJson(part) && count++);
  return count;
};

/** A codec refuses the dates that it has made itself. So a value may be given as it will be stored, if the schema makes dates of them again. */
const outputOf = (topic: DeclaredTopic, record: RecordName, value: unknown): unknown => {
  try {
    return writtenValue(topic, record, value);
  } catch (error) {
    const converted = jsonTextOf(value) === undefined ? 0 : convertedIn(value);
    if (converted === 0) throw error;
    const asStored = copyOfValue(value, (part) => (hasToJson(part) ? (part.toJSON() ?? part) : part));
    const output = writtenValue(topic, record, asStored);
    if (convertedIn(output) < converted) throw error;
    return output;
  }
};

/**
 * Encodes the schema's output, which has its defaults. Readers parse the JSON again, so that must give the same value.
 * @throws TidelineError `invalid-value`
 */
export const encodeValue = (topic: DeclaredTopic, record: RecordName, value: unknown): EncodedValue => {
  const refuse = (problem: string, field: string | null = null): never => {
    throw invalidValue(topic, record, { field, problem });
  };
  const output = outputOf(topic, record, value);
  if (output === null && topic.kind === 'values') refuse('null stands for a missing entry, and cannot be stored');
  const text = jsonTextOf(output) ?? refuse("the schema's output has no JSON");
  const bytes = Buffer.from(text);
  let stored: unknown;
  let parsed: unknown;
  try {
    stored = storedJson(topic, record, bytes);
    parsed = writtenValue(topic, record, stored);
  } catch (error) {
    (error as Error).message += ' (once it is stored as JSON)';
    throw error;
  }
  if (jsonTextOf(parsed) !== text) refuse('the schema changes its own output, so readers would get another value');
  return { stored: new TypedValue(bytes, JSON_TYPE), parsed: upgradedWrite(topic, record, { stored, output: parsed }) };
};

/** Validates and encodes an event, a put or a deletion. @throws TidelineError `invalid-value` · `bad-request` */
export const encodeRecord = (topic: DeclaredTopic, given: object): RecordToAppend => {
  checkIsRecord(given);
  const { key = null, type = null, value } = given as { key?: string; type?: string; value?: unknown };
  if (topic.kind === 'values' && value === null) return given;
  return { ...given, value: encodeValue(topic, { key, type }, value).stored };
};

/** @throws TidelineError `invalid-value` · `bad-request` */
export const encodeTransaction = <Topic extends DeclaredTopic>(
  topic: Topic,
  transaction: TopicTransaction<Topic>,
): Transaction => ({ ...transaction, commands: transaction.commands.map((command) => encodeRecord(topic, command)) });

/**
 * Returns the test of whether a typed reader gets a record. Events of undeclared types are skipped, so that old readers survive new events.
 * A record without a type is its topic's only event. Among several events it is skipped, and the reader warns once.
 */
export const filterOf = (
  topic: DeclaredTopic,
  types: readonly string[] | undefined,
): ((record: TailRecord) => boolean) => {
  const implied = impliedTypeOf(topic);
  let hasWarned = false;
  return ({ op, value, type = implied, partition, offset }) => {
    if (op !== undefined) return false;
    if (topic.kind === 'values') return true;
    if (value === null) return false;
    if (type !== null) return schemaOf(topic, type) !== undefined && (types?.includes(type) ?? true);
    if (hasWarned) return false;
    hasWarned = true;
    process.emitWarning(
      `topic ${topic.name} declares several events, so records without a type are skipped, the first at ${partition}:${offset}: send the header tideline-type`,
      'TidelineWarning',
    );
    return false;
  };
};

/** @throws TidelineError `invalid-value`, whose details have the record's partition and offset */
export const decodeRecord = <Topic extends DeclaredTopic>(topic: Topic, record: TailRecord): RecordOf<Topic> => {
  const { partition, offset, timestamp, logTime } = record;
  const name = {
    key: record.key?.toString() ?? null,
    type: topic.kind === 'events' ? (record.type ?? impliedTypeOf(topic)) : null,
  };
  try {
    if (name.key === null && topic.kind === 'values') throw missingKey(topic);
    const value = record.value === null ? null : parsedValue(topic, name, record.value);
    const headers = Object.fromEntries(record.headers.map((one) => [one.name, String(one.value ?? '')]));
    const typed = { key: name.key, ...(name.type !== null && { type: name.type }), value };
    return { ...typed, partition, offset, timestamp, logTime, headers } as RecordOf<Topic>;
  } catch (error) {
    Object.assign((error as { details: object }).details, { partition, offset });
    throw error;
  }
};
