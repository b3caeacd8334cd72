import type { KafkaRecord } from '#kafka';
import type { SchemaRegistry } from './schema-registry.js';

/** A byte 0 and the id of the schema as int32 come before what the schema describes. */
const HEAD_BYTES = 5;

export interface KeyAndValue {
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  /** True if the value was decoded and converted to JSON. */
  readonly isDocument: boolean;
}

/**
 * Converts records to JSON documents:
 *
 *     value  of a schema of the registry: its JSON · a change of Debezium: the row after it, or a deletion · {schema, payload}: the payload
 *     key    of a schema, or {schema, payload}: the text; of an object with one member: that member
 *
 * All other bytes stay unchanged, and so do those that fail to decode.
 */
export class Documents {
  constructor(private readonly registry: SchemaRegistry | null) {}

  /** Whether `prepare` must be called before `read`. */
  get needsSchemas(): boolean {
    return this.registry !== null;
  }

  /** Loads the schemas that these records need. @throws (rejects) TidelineError `not-ready` while the registry does not answer */
  async prepare(records: readonly KafkaRecord[]): Promise<void> {
    if (this.registry === null) return;
    const ids = new Set<number>();
    for (const { key, value } of records) {
      for (const bytes of [key, value]) if (bytes !== null && isOfSchema(bytes)) ids.add(bytes.readInt32BE(1));
    }
    for (const id of ids) await this.registry.load(id);
  }

  read({ key, value }: KafkaRecord): KeyAndValue {
    const keyDocument = this.documentOf(key);
    const found = this.documentOf(value);
    const document = found === undefined ? undefined : rowOf(found);
    return {
      key: keyDocument === undefined ? key : keyOf(keyDocument),
      value:
        document === undefined
          ? value
          : document === null
            ? null
            : Buffer.from(JSON.stringify(document, bytesAsBase64)),
      isDocument: document !== undefined && document !== null,
    };
  }

  /** Returns undefined if the bytes are to stay unchanged. */
  private documentOf(bytes: Buffer | null): unknown {
    // This runs for every record, and the first byte rules out most.
    if (bytes === null || (bytes[0] !== 0 && bytes[0] !== OBJECT_BEGIN)) return undefined;
    try {
      if (isOfSchema(bytes)) return this.registry?.decoder(bytes.readInt32BE(1))?.(bytes.subarray(HEAD_BYTES));
      if (!ENVELOPES.some((begin) => begin.equals(bytes.subarray(0, begin.length)))) return undefined;
      const document = JSON.parse(bytes.toString()) as Record<string, unknown>;
      if (isChange(document)) return document;
      return Object.keys(document).join() === 'schema,payload' ? document['payload'] : undefined;
    } catch {
      return undefined;
    }
  }
}

const OBJECT_BEGIN = '{'.charCodeAt(0);
/** The first letter of the first member name of each of ENVELOPES. */
const ENVELOPE_LETTERS = ['s', 'b'].map((letter) => letter.charCodeAt(0));
const LETTER_AT = 2;

/** Whether the key or value at `start` (−1: null) certainly stays unchanged. It runs for every record, so it does not allocate. */
export const staysUnchanged = (bytes: Uint8Array, start: number): boolean => {
  if (start < 0) return true;
  const first = bytes[start];
  return first !== 0 && (first !== OBJECT_BEGIN || !ENVELOPE_LETTERS.includes(bytes[start + LETTER_AT]));
};
/** How Kafka Connect's JSON begins, with schemas and without them. */
const ENVELOPES = ['{"schema":', '{"before":'].map((text) => Buffer.from(text));

const isOfSchema = (bytes: Buffer): boolean => bytes.length >= HEAD_BYTES && bytes[0] === 0;

/** A change of a row, as Debezium writes it. */
const isChange = (document: unknown): document is { readonly op: string; readonly after: unknown } =>
  typeof document === 'object' && document !== null && ['after', 'op', 'source'].every((member) => member in document);

const rowOf = (document: unknown): unknown => {
  if (!isChange(document)) return document;
  return document.op === 'd' ? null : document.after;
};

const keyOf = (document: unknown): Buffer => {
  const members = typeof document === 'object' && document !== null ? Object.values(document) : [];
  const key = members.length === 1 ? members[0] : document;
  return Buffer.from(typeof key === 'string' ? key : JSON.stringify(key, bytesAsBase64));
};

/** A JSON replacer that writes bytes as Base64. */
function bytesAsBase64(this: unknown, name: string, value: unknown): unknown {
  const given = (this as Record<string, unknown>)[name];
  return given instanceof Uint8Array ? Buffer.from(given).toString('base64') : value;
}
