import { expect, test } from '@jest/globals';
import type { KafkaRecord } from '#kafka';
import { BRANCHES_HEADER, headerOfBranches, type BranchNote } from './avro-branches.js';
import { AvroSubjects } from './avro-subjects.js';
import { avroDecoder } from './avro.js';
import type { RegisteredSchema } from './formats.js';
import type { SchemaWithImports } from './schema-registry.js';

const row = (fields: Record<string, unknown>): object => ({
  type: 'record',
  name: 'Row',
  fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
});
const ofAvro = (schema: unknown, more: Partial<RegisteredSchema> = {}): RegisteredSchema => ({
  schema: JSON.stringify(schema),
  ...more,
});
const ENCRYPT = { name: 'pii', type: 'ENCRYPT', mode: 'WRITEREAD' };

/** The id of each version is its number. */
const subjectsOf = (values: readonly RegisteredSchema[], keys: readonly RegisteredSchema[] = []): AvroSubjects => {
  const versionsOf = (subject: string): readonly RegisteredSchema[] => (subject === 'out-key' ? keys : values);
  const version = async (subject: string, number: number): Promise<SchemaWithImports | null> => {
    const found = versionsOf(subject)[number - 1];
    return found === undefined ? null : { schema: { ...found, id: number, version: number }, imports: [], missing: [] };
  };
  const latest = (subject: string): Promise<SchemaWithImports | null> => version(subject, versionsOf(subject).length);
  const hasSubject = async (subject: string): Promise<boolean> => versionsOf(subject).length > 0;
  return new AvroSubjects({ url: 'http://registry', version, latest, hasSubject }, 'out');
};

const recordOf = (key: string | null, value: string | null, headers: KafkaRecord['headers'] = []): KafkaRecord => ({
  offset: 1,
  timestamp: 1,
  key: key === null ? null : Buffer.from(key),
  value: value === null ? null : Buffer.from(value),
  headers,
});

const hexOf = (side: 'key' | 'value', record: KafkaRecord | string): string | undefined =>
  typeof record === 'string' ? record : record[side]?.toString('hex');

test.each<[schema: unknown, key: string, hex: string | RegExp]>([
  ['string', '12', '043132'],
  ['long', '12', '18'],
  ['int', '-1', '01'],
  ['boolean', 'true', '01'],
  [row({ id: 'long' }), '9223372036854775807', 'feffffffffffffffff01'],
  [row({ id: 'string' }), '{}', '047b7d'],
  [row({ id: 'int' }), '{"id":1}', '02'],
  [row({ id: ['null', 'int'] }), 'null', '00'],
  [row({ shop: 'string', id: 'int' }), '{"id":1,"shop":"a"}', '026102'],
  ['string', '\0\0\0\0\x01\x02a', '0261'],
  ['long', '007', /the key is a number in another form/],
  ['long', '7.0', /the key is a number in another form/],
  ['string', '007', '06303037'],
  ['int', 'ann', /subject out-key: the key is no int/],
  [row({ shop: 'string', id: 'int' }), 'a/1', /subject out-key: the key is no object/],
])('by the schema %j, the key %j of a tombstone becomes %s', async (schema, key, hex) => {
  const encoder = await subjectsOf([ofAvro('int')], [ofAvro(schema)]).encoder('latest');
  const encoded = encoder.encode(recordOf(key, null));
  expect(hexOf('key', encoded)).toMatch(typeof hex === 'string' ? new RegExp(`^0000000001${hex}$`) : hex);
  expect(typeof encoded === 'string' ? null : encoded.value).toBeNull();
});

test('a key keeps its bytes when its subject gains a version, and takes that only if it must', async () => {
  const encoder = await subjectsOf(
    [ofAvro('int')],
    ['string', 'int', 'long'].map((type) => ofAvro(type)),
  ).encoder(2);
  const keys = ['1', '4294967296', null].map((key) => hexOf('key', encoder.encode(recordOf(key, '1'))));
  expect(keys).toEqual(['000000000202', '00000000038080808020', undefined]);
});

test('a value takes the newest version that fits, but none from before a version with rules', async () => {
  const versions = [ofAvro(row({ c: 'int' })), ofAvro('int', { ruleSet: { domainRules: [ENCRYPT] } })];
  const encoder = await subjectsOf([
    ...versions,
    ofAvro(row({ a: 'int', b: ['null', 'int'] })),
    ofAvro(row({ a: 'int' })),
  ]).encoder(null);
  expect(
    ['{"a":1}', '{"a":1,"b":1}', '{"c":1}'].map((value) => hexOf('value', encoder.encode(recordOf('k', value)))),
  ).toEqual([
    '000000000402',
    '0000000003020202',
    'it does not fit version 4 of subject out-value: the value has the field "c", which the schema lacks',
  ]);
});

test.each([
  [{ domainRules: [ENCRYPT] }, true],
  [{ encodingRules: [{ ...ENCRYPT, type: 'ENCRYPT_PAYLOAD' }] }, true],
  [{ domainRules: [{ name: 'positive', type: 'CEL', mode: 'WRITE' }] }, true],
  [
    {
      domainRules: [
        { ...ENCRYPT, disabled: true },
        { ...ENCRYPT, mode: 'READ' },
      ],
    },
    false,
  ],
])('the rules %j of a value or a key stop the outlet: %s', async (ruleSet, stops) => {
  const [plain, ruled] = [[ofAvro('int')], [ofAvro('int'), ofAvro('int', { ruleSet })]];
  for (const subjects of [subjectsOf(ruled, plain), subjectsOf(plain, ruled)]) {
    const outcome = await subjects.encoder('latest').then(() => 'goes on', String);
    expect(outcome).toMatch(
      stops ? /version 2 has the rule \w+ of the type \w+, which the outlet cannot run/ : 'goes on',
    );
  }
});

test('an encoder is outdated by a new version of the values, and by a new subject of keys', async () => {
  const values = [ofAvro('int')];
  const keys: RegisteredSchema[] = [];
  const subjects = subjectsOf(values, keys);
  for (const versions of [values, keys]) {
    const encoder = await subjects.encoder(null);
    expect(await encoder.isOutdated()).toBe(false);
    versions.push(ofAvro('long'));
    expect(await encoder.isOutdated()).toBe(true);
  }
});

test('the headers that describe the JSON, or an earlier schema, are dropped', async () => {
  const names = ['content-type', '__key_schema_id', '__value_schema_id', BRANCHES_HEADER, 'traceparent'];
  const encoder = await subjectsOf([ofAvro('int')], [ofAvro('int')]).encoder('latest');
  const encoded = encoder.encode(
    recordOf(
      '1',
      '1',
      names.map((name) => ({ name, value: Buffer.from('x') })),
    ),
  );
  expect(encoded).toMatchObject({ headers: [{ name: 'traceparent' }] });
});

const ANY = ['null', 'string', 'long', 'double', 'float', 'bytes', { type: 'enum', name: 'Level', symbols: ['LOW'] }];
const NESTED = row({ items: { type: 'array', items: { type: 'map', values: ANY } } });

/** Decodes a value that has these bytes of ANY as the member `k` of its first item, and publishes its JSON after `change`. */
const republished = async (
  hex: string,
  change = (json: string): string => json,
): Promise<[string | undefined, number]> => {
  const notes: BranchNote[] = [];
  const document = avroDecoder(JSON.stringify(NESTED), [])(Buffer.from(`0202026b${hex}0000`, 'hex'), notes);
  const headers = [{ name: BRANCHES_HEADER, value: headerOfBranches(notes) }];
  const encoder = await subjectsOf([ofAvro(NESTED)]).encoder(null);
  return [
    hexOf('value', encoder.encode(recordOf(null, change(JSON.stringify(document)), headers)))?.slice(18, -4),
    notes.length,
  ];
};

test.each([
  ['the long 2^60', '04808080808080808020', 1],
  ['an infinite double', '06000000000000f07f', 1],
  ['the double 7.0', '060000000000001c40', 1],
  ['the float 0.5', '080000003f', 1],
  ['bytes', '0a0278', 1],
  ['a symbol', '0c00', 1],
  ['the long 7', '040e', 0],
  ['a text of digits', '020237', 0],
])('%s keeps its branch from the decoder to the encoder', async (_, hex, notes) => {
  expect(await republished(hex)).toEqual([hex, notes]);
});

test('a text that has replaced bytes stays a text, although it is Base64 too', async () => {
  expect(await republished('0a0278', (json) => json.replace('eA==', 'none'))).toEqual(['02086e6f6e65', 1]);
});
