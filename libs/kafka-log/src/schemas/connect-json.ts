import { exactJson } from '#kernel';
import { VARIABLE_SCALE_DECIMAL, decimalOfStruct } from './decimal.js';

/** A schema as Kafka Connect's JSON converter writes it in front of every payload. */
interface ConnectSchema {
  readonly name?: string;
  readonly parameters?: { readonly scale?: string };
  readonly fields?: readonly (ConnectSchema & { readonly field: string })[];
  readonly items?: ConnectSchema;
}

/** Returns the value with its decimals as text. It may change the value in place. */
type Convert = (value: unknown) => unknown;

const DECIMAL = 'org.apache.kafka.connect.data.Decimal';
const SCHEMA_BEGIN = '{"schema":';
const PAYLOAD_BEGIN = ',"payload":';

/** Returns null if the schema has no decimals. */
const converterOf = (schema: ConnectSchema | null | undefined): Convert | null => {
  if (schema === null || schema === undefined) return null;
  const { name, parameters, fields = [], items } = schema;
  if (name === VARIABLE_SCALE_DECIMAL) return unlessNull(decimalOfStruct);
  if (name === DECIMAL) {
    const scale = Number(parameters?.scale ?? 0);
    // With `decimal.format=NUMERIC` the converter writes a number, which stays.
    return (value) => (typeof value === 'string' && BASE64.test(value) ? decimalOfStruct({ scale, value }) : value);
  }
  const item = converterOf(items);
  if (item !== null) return unlessNull((list) => (list as unknown[]).map(item));
  const members = fields
    .map((each) => ({ field: each.field, convert: converterOf(each) }))
    .filter(({ convert }) => convert !== null);
  if (members.length === 0) return null;
  return unlessNull((struct) => {
    const values = struct as Record<string, unknown>;
    for (const { field, convert } of members) if (Object.hasOwn(values, field)) values[field] = convert!(values[field]);
    return values;
  });
};

const BASE64 = /^[\d+/=A-Za-z]+$/;

const unlessNull =
  (convert: Convert): Convert =>
  (value) =>
    value === null ? null : convert(value);

/** Reads the JSON of Kafka Connect with schemas, `{"schema": …, "payload": …}`, of a topic's keys or of its values. */
export class ConnectPayloads {
  /** The last record's text up to its payload. The next record almost always begins alike, so its schema is not parsed again. */
  private head: string | null = null;
  private convert: Convert | null = null;

  /** Returns undefined for other JSON. @throws SyntaxError */
  read(text: string): unknown {
    if (!text.startsWith(SCHEMA_BEGIN)) return undefined;
    const payload = this.afterHead(text);
    if (payload !== undefined) return this.converted(payload);
    const document = exactJson(text) as { readonly schema: ConnectSchema | null; readonly payload: unknown };
    if (Object.keys(document).join() !== 'schema,payload') return undefined;
    this.head = SCHEMA_BEGIN + JSON.stringify(document.schema) + PAYLOAD_BEGIN;
    this.convert = converterOf(document.schema);
    return this.converted(document.payload);
  }

  /** Returns undefined unless the text is the known head, one value and the closing brace. */
  private afterHead(text: string): unknown {
    if (this.head === null || !text.startsWith(this.head) || !text.endsWith('}')) return undefined;
    try {
      return exactJson(text.slice(this.head.length, -1));
    } catch {
      return undefined;
    }
  }

  private converted(payload: unknown): unknown {
    return this.convert === null ? payload : this.convert(payload);
  }
}
