import { isUtf8 } from 'node:buffer';
import { TidelineError } from '#kernel';
import { avroEncoder } from './avro-encoder.js';
import type { SchemaRegistry } from './schema-registry.js';

/** Returns the bytes that Kafka gets for a value, or a phrase that says why the value cannot be encoded. */
export type ValueEncoder = (value: Buffer) => Buffer | string;

const documentOf = (value: Buffer): unknown => {
  try {
    return isUtf8(value) ? JSON.parse(value.toString()) : undefined;
  } catch {
    return undefined;
  }
};

/**
 * Asks the registry for the latest schema of a topic's values. The encoder turns JSON into Confluent's format:
 *
 *     0 · the schema's id, 32 bits big-endian · the value in Avro
 *
 * @throws (rejects) TidelineError `not-ready` if the registry does not answer, and `bad-request` if it has no Avro schema for the topic
 */
export const latestAvroEncoder = async (registry: SchemaRegistry, topic: string): Promise<ValueEncoder> => {
  const subject = `${topic}-value`;
  const found = await registry.latest(subject);
  const unusable = (why: string): TidelineError =>
    new TidelineError(
      'bad-request',
      `--kafka-avro needs an Avro schema in subject ${subject} of the registry at ${registry.url}, but ${why}. The outlet goes on once you register one`,
    );
  if (found === null) throw unusable('there is no such subject');
  const { id, version, schema, schemaType = 'AVRO' } = found.schema;
  if (schemaType !== 'AVRO') throw unusable(`version ${version} has the type ${schemaType}`);
  if (found.missing.length > 0) throw unusable(`version ${version} refers to the missing ${found.missing.join(', ')}`);
  if (id === undefined) throw unusable('the registry gives no id for it');
  const head = Buffer.alloc(5);
  let encode: ReturnType<typeof avroEncoder>;
  try {
    head.writeUInt32BE(id, 1);
    encode = avroEncoder(schema, found.imports);
  } catch (error) {
    throw unusable(`version ${version} cannot be read: ${(error as Error).message}`);
  }
  return (value) => {
    const document = documentOf(value);
    const bytes = document === undefined ? 'the value is no JSON' : encode(document);
    return typeof bytes === 'string'
      ? `it does not fit version ${version} of subject ${subject}: ${bytes}`
      : Buffer.concat([head, bytes]);
  };
};
