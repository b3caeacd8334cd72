import type { KafkaRecord } from '#kafka';
import { exactJson, exactText, scalarText } from '#kernel';
import { headerOfBranches, type BranchNote } from './avro-branches.js';
import { ConnectPayloads } from './connect-json.js';
import { isChange, isObject, objectIn, rowOf, unchangedColumnsOf, type Change } from './debezium.js';
import type { SchemaRegistry } from './schema-registry.js';
import { SubjectSchemas, type SchemaName, type SubjectOptions } from './subject-schemas.js';

/**
 * Confluent's serializers name a schema in front of the bytes that it describes, or in a header. Protobuf's message indexes follow the name.
 *
 *     byte 0 · int32 id            byte 1 · 16 bytes GUID (only in a header)
 */
const ID_BYTES = 5;
const GUID_BYTES = 17;
/** A Long, a Double and a UUID have these lengths, and may begin with a zero byte. */
const NUMBER_BYTES: readonly number[] = [8, 16];
/** Registries count their ids up from small numbers, whereas nearly all random bytes give a higher one than this. */
const LIKELY_ID_MAX = 2 ** 24;
export const SCHEMA_HEADERS = { key: '__key_schema_id', value: '__value_schema_id' } as const;

export interface ReadRecord {
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  /** True if the value was decoded and converted to JSON. */
  readonly isDocument: boolean;
  /** True if the record removes all rows. */
  readonly isTruncation?: boolean;
  /** The members of the value that stand for those of the key's former value. */
  readonly unchanged?: readonly string[];
  /** The value of `BRANCHES_HEADER`, if the document needs one. */
  readonly branches?: Buffer;
  /** Why the record may not have the effect that its producer meant. */
  readonly warning?: Warning;
}

export interface Warning {
  /** Says what is wrong with all records of this kind. */
  readonly kind: string;
  readonly detail: string;
}

export interface DocumentsOptions extends SubjectOptions {
  /** Null: there is no schema registry. */
  readonly registry: SchemaRegistry | null;
}

/**
 * Converts the records of a topic to JSON documents:
 *
 *     value  of a schema of the registry: its JSON · {schema, payload}: the payload · a change of Debezium: the row after it, or a deletion
 *     key    of a schema, {schema, payload}, or the JSON key of a change: the text; of an object with one member: that member
 *
 * All other bytes stay unchanged, and so do those that fail to decode.
 */
export class Documents {
  private readonly keys: Side;
  private readonly values: Side;

  constructor(private readonly options: DocumentsOptions) {
    this.keys = new Side('key', options);
    this.values = new Side('value', options);
  }

  /** Loads the schemas that `read` needs for the record. Returns null if they are there. The promise rejects with `not-ready`. */
  prepare(record: KafkaRecord): Promise<unknown> | null {
    // A producer registers the key's schema first, so a registry that has caught up with the value's has both.
    const value = this.values.prepare(record);
    return value === null ? this.keys.prepare(record) : value.then(() => this.keys.prepare(record));
  }

  read(record: KafkaRecord): ReadRecord {
    const { findings } = this.options;
    const key = this.keys.read(record);
    const value = this.values.read(record);
    const { document } = value;
    if (key.document !== undefined || document !== undefined) findings.add('decoded');
    if (isChange(document)) findings.add('changes');
    // Without schemas a key is bare JSON. A tombstone has only that, so the topic's earlier changes say how to read it.
    const isBare = isChange(document) || (record.value === null && findings.has('bare-keys'));
    const keyDocument = key.document === undefined && isBare ? objectIn(record.key?.toString() ?? '') : key.document;
    if (keyDocument !== key.document) findings.add('bare-keys');
    const warning = value.warning ?? key.warning;
    const read = { key: keyDocument === undefined ? record.key : keyOf(keyDocument), ...(warning && { warning }) };
    if (document === undefined) return { ...read, value: record.value, isDocument: false };
    if (isChange(document)) return { ...read, ...effectOf(document) };
    return { ...read, ...valueOf(document), ...(value.branches && { branches: headerOfBranches(value.branches) }) };
  }
}

interface Decoded {
  /** Absent if the bytes stay unchanged. */
  readonly document?: unknown;
  readonly branches?: readonly BranchNote[];
  readonly warning?: Warning;
}

/** The keys or the values of a topic. */
class Side {
  private readonly schemas: SubjectSchemas | null;
  private readonly payloads = new ConnectPayloads();

  constructor(
    private readonly name: 'key' | 'value',
    options: DocumentsOptions,
  ) {
    this.schemas = options.registry && new SubjectSchemas(options.registry, name, options);
  }

  prepare(record: KafkaRecord): Promise<void> | null {
    const framed = this.framedIn(record);
    return framed && this.schemas!.load(framed);
  }

  read(record: KafkaRecord): Decoded {
    const framed = this.framedIn(record);
    if (framed === null) return { document: this.jsonOf(record[this.name]) };
    const stays = (reason: string): Decoded => ({
      warning: { kind: `${this.name}s are not decoded`, detail: `schemas/${framed.path}: ${reason}` },
    });
    try {
      const branches: BranchNote[] = [];
      const document = this.schemas!.decode(framed, framed.bytes, branches);
      if (document !== undefined) return branches.length === 0 ? { document } : { document, branches };
      const isBinaryKey = this.name === 'key' && framed.sign === 'lookalike' && !this.schemas!.hasSchemas;
      return isBinaryKey ? {} : stays('the registry does not have it');
    } catch (error) {
      return stays((error as Error).message);
    }
  }

  private framedIn(record: KafkaRecord): Framed | null {
    const bytes = record[this.name];
    if (bytes === null || this.schemas === null) return null;
    const header = record.headers.findLast(({ name }) => name === SCHEMA_HEADERS[this.name])?.value;
    if (!header) return byId(bytes);
    const named = byGuid(header) ?? byId(header);
    return named && { path: named.path, sign: 'header', bytes: Buffer.concat([named.bytes, bytes]) };
  }

  /** Returns undefined unless the bytes are Kafka Connect's JSON. */
  private jsonOf(bytes: Buffer | null): unknown {
    if (bytes === null || !ENVELOPES.some((begin) => begin.equals(bytes.subarray(0, begin.length)))) return undefined;
    try {
      const text = bytes.toString();
      const payload = this.payloads.read(text);
      if (payload !== undefined) return payload;
      const document = exactJson(text);
      return isChange(document) ? document : undefined;
    } catch {
      return undefined;
    }
  }
}

/** Bytes with the path of their schema in the registry. */
interface Framed extends SchemaName {
  readonly bytes: Buffer;
}

const byId = (bytes: Buffer): Framed | null => {
  const id = bytes.length >= ID_BYTES && bytes[0] === 0 ? bytes.readInt32BE(1) : 0;
  const sign = id > LIKELY_ID_MAX || NUMBER_BYTES.includes(bytes.length) ? 'lookalike' : 'prefix';
  return id > 0 ? { path: `ids/${id}`, sign, bytes: bytes.subarray(ID_BYTES) } : null;
};

/** Whether the bytes begin with the id of a schema, and are not likely to be a binary number. */
export const namesSchema = (bytes: Buffer): boolean => byId(bytes)?.sign === 'prefix';

const byGuid = (bytes: Buffer): Framed | null => {
  if (bytes.length < GUID_BYTES || bytes[0] !== 1) return null;
  const guid = bytes.toString('hex', 1, GUID_BYTES).replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
  return { path: `guids/${guid}`, sign: 'header', bytes: bytes.subarray(GUID_BYTES) };
};

/** How Kafka Connect's JSON begins, with schemas and without them. */
const ENVELOPES = ['{"schema":', '{"before":', '{"after":'].map((text) => Buffer.from(text));
const OBJECT_BEGIN = '{'.charCodeAt(0);
const LETTER_AT = 2;
const ENVELOPE_LETTERS = ENVELOPES.map((begin) => begin[LETTER_AT]);

const isPlain = (bytes: Uint8Array, start: number): boolean =>
  bytes[start] !== 0 && (bytes[start] !== OBJECT_BEGIN || !ENVELOPE_LETTERS.includes(bytes[start + LETTER_AT]));

/** Whether a record without headers certainly stays unchanged. A start of −1 is null. It runs for every record, so it does not allocate. */
export const staysUnchanged = (bytes: Uint8Array, keyStart: number, valueStart: number): boolean => {
  if (valueStart < 0) return keyStart < 0 || (bytes[keyStart] !== 0 && bytes[keyStart] !== OBJECT_BEGIN);
  return isPlain(bytes, valueStart) && (keyStart < 0 || isPlain(bytes, keyStart));
};

const keyOf = (document: unknown): Buffer | null => {
  if (document === null) return null;
  const members = isObject(document) ? Object.values(document) : [];
  const key = members.length === 1 ? members[0] : document;
  return Buffer.from(typeof key === 'string' ? scalarText(key) : exactText(key));
};

type Effect = Omit<ReadRecord, 'key'> & Partial<Pick<ReadRecord, 'key'>>;

const valueOf = (document: unknown): Effect =>
  document === null
    ? { value: null, isDocument: false }
    : { value: Buffer.from(exactText(document)), isDocument: true };

const effectOf = (change: Change): Effect => {
  if (change.op === 'd') return valueOf(null);
  if (change.op === 't') return { ...valueOf(null), key: null, isTruncation: true };
  const row = rowOf(change);
  if (row === null) {
    const detail = 'MongoDB needs capture.mode=change_streams_update_full';
    // Without its key the change is an event, which leaves the entry as it is.
    return { ...valueOf(change), key: null, warning: { kind: 'changes have no row and are not applied', detail } };
  }
  const unchanged = change.op === 'r' ? [] : unchangedColumnsOf(row);
  if (unchanged.length === 0) return valueOf(row);
  const detail = `${unchanged.join(', ')}; a view that has not read the earlier value lacks it, unless the table has REPLICA IDENTITY FULL`;
  return { ...valueOf(row), unchanged, warning: { kind: 'updates leave out large columns', detail } };
};
