import { isUtf8 } from 'node:buffer';
import type { KafkaRecord } from '#kafka';
import { CONTENT_TYPE_HEADER, TidelineError } from '#kernel';
import { BRANCHES_HEADER, branchesIn } from './avro-branches.js';
import { avroEncoder, type AvroEncoder } from './avro-encoder.js';
import type { ComplexSchema } from './avro.js';
import { SCHEMA_HEADERS, namesSchema } from './documents.js';
import type { RegisteredSchema } from './formats.js';
import type { SchemaRegistry, SchemaWithImports } from './schema-registry.js';

/*
 * Turns the records of a published topic into Confluent's format, by the subjects TOPIC-key and TOPIC-value:
 *
 *     0 · the schema's id, 32 bits big-endian · the key or the value in Avro
 *
 * A value takes the newest version that fits it, so a version that drops a field stops no writer of that field. A key takes the oldest
 * one that fits, from a version on that the outlet has stored. The id is part of the key's bytes, so a newer version would move the key to
 * another partition, and its tombstone would no longer delete it.
 */

/** The most versions of one subject that are tried. */
const VERSIONS_MAX = 20;
/** A rule with one of these modes does not run in a serializer. */
const READERS_MODES: readonly unknown[] = ['READ', 'UPGRADE', 'DOWNGRADE', 'UPDOWN'];
/** These headers describe our JSON, and would mislead a reader of the Avro. */
const VALUE_HEADERS: readonly string[] = [CONTENT_TYPE_HEADER, SCHEMA_HEADERS.value, BRANCHES_HEADER];

const UNUSUAL_NUMBER =
  'the key is a number in another form than its shortest, so it would become the same key as that one';

export interface RecordEncoder {
  /** The first version that keys may take, or null if keys keep their bytes. */
  readonly keyVersion: number | null;
  /** Whether the registry has the subject of the keys. */
  readonly hasKeySubject: boolean;
  /** Returns the record that Kafka gets, or a phrase that says why the record cannot be encoded. */
  encode(record: KafkaRecord): KafkaRecord | string;
  /** Resolves with true if the values have a newer schema by now, or the subject of the keys has come or gone. */
  isOutdated(): Promise<boolean>;
}

interface Version {
  readonly version: number;
  /** The five bytes before the Avro. */
  readonly head: Buffer;
  readonly encode: AvroEncoder;
  /** The name of the field, if the schema is a record with only one. */
  readonly onlyField: string | null;
}

const documentOf = (bytes: Buffer): unknown => {
  try {
    return isUtf8(bytes) ? JSON.parse(bytes.toString()) : undefined;
  } catch {
    return undefined;
  }
};

const writingRulesOf = ({ ruleSet }: RegisteredSchema): string[] =>
  [...(ruleSet?.domainRules ?? []), ...(ruleSet?.encodingRules ?? [])]
    .filter(({ mode, disabled }) => disabled !== true && !READERS_MODES.includes(mode))
    .map(({ name, type }) => `${name} of the type ${type}`);

/** Returns the version, or a phrase that says why no record may be written with it. */
const versionOf = ({ schema: registered, imports, missing }: SchemaWithImports): Version | string => {
  const { id, version = 1, schema, schemaType = 'AVRO' } = registered;
  if (schemaType !== 'AVRO') return `version ${version} has the type ${schemaType}`;
  if (missing.length > 0) return `version ${version} refers to the missing ${missing.join(', ')}`;
  if (id === undefined) return 'the registry gives no id for it';
  const rules = writingRulesOf(registered);
  if (rules.length > 0)
    return `version ${version} has the rule ${rules.join(' and ')}, which the outlet cannot run. Without it, fields could reach Kafka unencrypted or unchecked`;
  try {
    const head = Buffer.alloc(5);
    head.writeUInt32BE(id, 1);
    const { fields } = JSON.parse(schema) as ComplexSchema;
    return {
      version,
      head,
      encode: avroEncoder(schema, imports),
      onlyField: fields?.length === 1 ? fields[0].name : null,
    };
  } catch (error) {
    return `version ${version} cannot be read: ${(error as Error).message}`;
  }
};

/** Reverses the way in which documents.ts makes a key's text: it is a text or JSON, and stands for a record's only field. */
const encodedKey = (key: Buffer, { encode, onlyField }: Version): Buffer | string => {
  if (!isUtf8(key)) return 'the key is no text';
  const asField = (member: unknown): Buffer | string =>
    encode(onlyField === null ? member : { [onlyField]: member }, { whole: 'key' });
  const text = key.toString();
  const ofText = asField(text);
  // Our keys 007, 7.0 and 7 are three keys, which Kafka's compaction must not take for one.
  const unpadded = text.replace(/^(-?)0+(?=\d+$)/, '$1').replace(/^-0$/, '0');
  const ofUnpadded = unpadded === text ? null : asField(unpadded);
  if (ofText instanceof Buffer && ofUnpadded instanceof Buffer && ofText.equals(ofUnpadded)) return UNUSUAL_NUMBER;
  const json = typeof ofText === 'string' ? documentOf(key) : undefined;
  if (json === undefined) return ofText;
  if (typeof json === 'number' && String(json) !== text) return UNUSUAL_NUMBER;
  const ofJson = asField(json);
  const isWholeRecord = typeof ofJson === 'string' && onlyField !== null && typeof json === 'object';
  return isWholeRecord ? encode(json, { whole: 'key' }) : ofJson;
};

/** The usable versions of one subject, in the order in which they are tried. */
class Versions {
  constructor(
    private readonly subject: string,
    readonly all: readonly Version[],
  ) {}

  /** Returns the bytes by the first version that fits, or else the reason of the first one. */
  firstFit(encode: (version: Version) => Buffer | string): Buffer | string {
    let reason: string | undefined;
    for (const version of this.all) {
      const bytes = encode(version);
      if (typeof bytes !== 'string') return Buffer.concat([version.head, bytes]);
      reason ??= `it does not fit version ${version.version} of subject ${this.subject}: ${bytes}`;
    }
    return reason!;
  }
}

const encodedRecord = (record: KafkaRecord, values: Versions, keys: Versions | null): KafkaRecord | string => {
  let { key, value } = record;
  // An application may have encoded its keys itself.
  const isEncoded =
    keys?.all.some(({ head }) => key?.subarray(0, head.length).equals(head)) || (key !== null && namesSchema(key));
  const encodesKey = key !== null && keys !== null && !isEncoded;
  if (encodesKey) {
    const bytes = keys.firstFit((version) => encodedKey(record.key!, version));
    if (typeof bytes === 'string') return bytes;
    key = bytes;
  }
  if (value !== null) {
    const document = documentOf(value);
    const branches = branchesIn(record.headers);
    const bytes = values.firstFit(({ encode }) =>
      document === undefined ? 'the value is no JSON' : encode(document, { branches }),
    );
    if (typeof bytes === 'string') return bytes;
    value = bytes;
  }
  const isStale = (name: string): boolean =>
    VALUE_HEADERS.includes(name) || (encodesKey && name === SCHEMA_HEADERS.key);
  return { ...record, key, value, headers: record.headers.filter(({ name }) => !isStale(name)) };
};

/** The two subjects of a published topic. */
export class AvroSubjects {
  /** The versions of each subject are kept until its latest one changes, because an outlet that skips records asks often. */
  private readonly known = new Map<string, { readonly stamp: string; readonly versions: Versions }>();

  constructor(
    private readonly registry: Pick<SchemaRegistry, 'url' | 'latest' | 'version' | 'hasSubject'>,
    private readonly topic: string,
  ) {}

  /**
   * Asks the registry for the present schemas. `keyVersion` is the first version that keys may take. With null, they keep their bytes.
   * @throws (rejects) TidelineError `not-ready` if the registry does not answer, and `bad-request` if a subject has no usable Avro schema
   */
  async encoder(keyVersion: number | 'latest' | null): Promise<RecordEncoder> {
    const { registry } = this;
    const keySubject = `${this.topic}-key`;
    const valueSubject = `${this.topic}-value`;
    const values = await this.versionsOf(valueSubject, (latest) =>
      Array.from({ length: Math.min(latest, VERSIONS_MAX) }, (_, back) => latest - back),
    );
    const keys =
      keyVersion === null
        ? null
        : await this.versionsOf(keySubject, (latest) => {
            const first = keyVersion === 'latest' ? latest : keyVersion;
            return Array.from({ length: Math.max(1, Math.min(latest - first + 1, VERSIONS_MAX)) }, (_, i) => first + i);
          });
    const hasKeySubject = keys !== null || (await registry.hasSubject(keySubject));
    return {
      keyVersion: keys?.all[0].version ?? null,
      hasKeySubject,
      encode: (record) => encodedRecord(record, values, keys),
      isOutdated: async () =>
        (await registry.latest(valueSubject))?.schema.id !== values.all[0].head.readUInt32BE(1) ||
        (await registry.hasSubject(keySubject)) !== hasKeySubject,
    };
  }

  /** The latest and the first wanted version must be usable. No version is taken beyond an unusable one, whose rules it may lack. */
  private async versionsOf(subject: string, wantedOf: (latest: number) => number[]): Promise<Versions> {
    const usable = (found: SchemaWithImports | null, lack: string): Version => {
      const version = found === null ? lack : versionOf(found);
      if (typeof version !== 'string') return version;
      throw new TidelineError(
        'bad-request',
        `--kafka-avro needs an Avro schema in subject ${subject} of the registry at ${this.registry.url}, but ${version}. The outlet goes on once you register one that it can write`,
      );
    };
    const found = await this.registry.latest(subject);
    const latest = usable(found, 'there is no such subject');
    const wanted = wantedOf(latest.version);
    const stamp = `${found!.schema.id} ${wanted.join()}`;
    const known = this.known.get(subject);
    if (known?.stamp === stamp) return known.versions;
    const all: Version[] = [];
    for (const number of wanted) {
      const isFirst = all.length === 0;
      const other =
        number === latest.version ? found : await this.registry.version(subject, number, { deleted: isFirst });
      const version = isFirst
        ? usable(other, `version ${number}, which the published keys have, is gone`)
        : other && versionOf(other);
      if (typeof version === 'string') break;
      if (version !== null) all.push(version);
    }
    const versions = new Versions(subject, all);
    this.known.set(subject, { stamp, versions });
    return versions;
  }
}
