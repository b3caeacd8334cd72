import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import type { AnyApi } from '../api.js';
import { KafkaReader, KafkaWriter } from '../message-bytes.js';
import * as messages from './index.js';
import { POSIX, runsOn } from '../../../kernel/src/testing/index.js';

/** Kafka's own description of a message, as its client library for Java has it. */
interface Schema {
  readonly apiKey: number;
  readonly validVersions: string;
  readonly flexibleVersions: string;
  readonly fields: readonly SchemaField[];
  readonly commonStructs?: readonly { readonly name: string; readonly fields: readonly SchemaField[] }[];
}
interface SchemaField {
  readonly name: string;
  readonly type: string;
  readonly versions: string;
  readonly taggedVersions?: string;
  readonly fields?: readonly SchemaField[];
}

const repository = join(homedir(), '.m2/repository/org/apache/kafka/kafka-clients');
const [newest] = existsSync(repository) ? readdirSync(repository).sort().reverse() : [];
const jar = newest && join(repository, newest, `kafka-clients-${newest}.jar`);

const isInRange = (version: number, range: string): boolean => {
  if (range === 'none') return false;
  const [first, last = range.endsWith('+') ? Infinity : first] = range.replace('+', '').split('-').map(Number);
  return version >= first && version <= last;
};

/** Writes a message by Kafka's description, with values that grow from field to field. */
class SchemaWriter {
  private count = 0;

  constructor(
    private readonly schema: Schema,
    private readonly version: number,
    private readonly to: KafkaWriter,
  ) {}

  write(fields: readonly SchemaField[]): void {
    for (const field of fields)
      if (
        isInRange(this.version, field.versions) &&
        !(field.taggedVersions && isInRange(this.version, field.taggedVersions))
      )
        this.value(field.type, field);
    this.to.noTaggedFields();
  }

  private value(type: string, field: SchemaField): void {
    const { to } = this;
    const number = ++this.count % 100;
    if (type.startsWith('[]')) {
      to.length(2, 'int32');
      for (let i = 0; i < 2; i++) this.value(type.slice(2), field);
    } else if (type === 'bool') to.int8(number % 2);
    else if (type === 'string') this.bytes(Buffer.from(`text ${number}`), 'int16');
    else if (type === 'bytes' || type === 'records') this.bytes(Buffer.from([number]), 'int32');
    else if (type === 'uuid') to.raw(Buffer.alloc(16, number));
    else if (type === 'int8' || type === 'int16' || type === 'int32' || type === 'int64') to[type](number);
    else this.write(field.fields ?? this.schema.commonStructs!.find(({ name }) => name === type)!.fields);
  }

  private bytes(value: Buffer, length: 'int16' | 'int32'): void {
    this.to.length(value.length, length);
    this.to.raw(value);
  }
}

const apis = Object.entries(messages).filter(
  (each): each is [string, AnyApi] => typeof each[1] === 'object' && 'request' in each[1],
);

describe.each(apis)('%s', (name, api) => {
  const kinds = ['request', 'response'] as const;

  (jar && runsOn(POSIX, 'unzip') ? test : test.skip)('matches the fields of Kafka’s own schema in each version', () => {
    const kafkaName = name[0].toUpperCase() + name.slice(1);
    for (const kind of kinds) {
      const file = `common/message/${kafkaName}${kind === 'request' ? 'Request' : 'Response'}.json`;
      const text = execFileSync('unzip', ['-p', jar as string, file], { encoding: 'utf8' });
      const schema = JSON.parse(text.replace(/^\s*\/\/.*$/gm, '')) as Schema;
      expect(schema.apiKey).toBe(api.key);
      for (let [version] = api.versions; version <= api.versions[1]; version++) {
        if (!isInRange(version, schema.validVersions)) continue;
        const flexible = isInRange(version, schema.flexibleVersions);
        expect([version, version >= api.flexibleFrom]).toEqual([version, flexible]);
        const reference = new KafkaWriter(flexible);
        new SchemaWriter(schema, version, reference).write(schema.fields);
        const from = new KafkaReader(reference.finish(), flexible);
        const value: unknown = api[kind].read(from, version);
        expect([kind, version, from.remaining]).toEqual([kind, version, 0]);
        const actual = new KafkaWriter(flexible);
        api[kind].write(actual, value, version);
        expect([kind, version, actual.finish().toString('hex')]).toEqual([
          kind,
          version,
          reference.finish().toString('hex'),
        ]);
      }
    }
  });

  test('decodes arbitrary bytes or rejects them as bad-request', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), fc.nat(), (bytes, pick) => {
        const [first, last] = api.versions;
        const version = first + (pick % (last - first + 1));
        const from = new KafkaReader(Buffer.from(bytes), version >= api.flexibleFrom);
        for (const kind of kinds)
          try {
            api[kind].read(from, version);
          } catch (error) {
            expect(error).toMatchObject({ code: 'bad-request' });
          }
      }),
    );
  });
});
