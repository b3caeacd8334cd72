import { expect, test } from '@jest/globals';
import avro, { type Schema } from 'avsc';
import * as fc from 'fast-check';
import { avroEncoder } from './avro-encoder.js';
import { avroDecoder } from './avro.js';

const record = (name: string, ...fields: object[]): object => ({ type: 'record', name, fields });
const encode = (schema: unknown, document: unknown): Buffer | string =>
  avroEncoder(JSON.stringify(schema), [])(document);
/** Returns what a node reads from the encoded document, or the reason of the refusal. */
const readBack = (schema: unknown, document: unknown): unknown => {
  const bytes = encode(schema, document);
  return typeof bytes === 'string' ? new Error(bytes) : avroDecoder(JSON.stringify(schema), [])(bytes);
};

const MONEY = { type: 'bytes', logicalType: 'decimal', precision: 20, scale: 2 };
const logical = (type: string, logicalType: string): object => ({ type, logicalType });
const MILLIS = logical('long', 'timestamp-millis');
const BIG_DECIMAL = logical('bytes', 'big-decimal');
const UUID = '00112233-4455-6677-8899-aabbccddeeff';
const VISIT = record(
  'shop.Visit',
  { name: 'start', type: { type: 'long', logicalType: 'timestamp-millis' } },
  { name: 'clicks', type: 'int' },
  { name: 'share', type: 'double' },
  { name: 'kind', type: { type: 'enum', name: 'Kind', symbols: ['NEW', 'KNOWN'] } },
  { name: 'pages', type: { type: 'array', items: ['null', 'string', 'boolean'] } },
  { name: 'counts', type: { type: 'map', values: 'int' } },
  { name: 'before', type: ['null', 'Visit'] },
);

test('another implementation of Avro writes the same bytes', async () => {
  const { visit } = fc.letrec((tie) => ({
    visit: fc.record({
      start: fc.integer({ min: -(2 ** 52), max: 2 ** 52 }),
      clicks: fc.integer(),
      share: fc.double({ noNaN: true }),
      kind: fc.constantFrom('NEW', 'KNOWN'),
      pages: fc.array(fc.oneof(fc.constant(null), fc.string({ unit: 'grapheme' }), fc.boolean())),
      counts: fc.dictionary(fc.stringMatching(/^[a-z]{0,3}$/), fc.integer()),
      before: fc.option(tie('visit'), { maxDepth: 2 }),
    }),
  }));
  const other = avro.Type.forSchema(VISIT as Schema);
  await fc.assert(
    fc.property(visit, (each) => void expect(encode(VISIT, each)).toEqual(other.toBuffer(each))),
    { seed: 1 },
  );
});

test.each<[unknown, unknown, unknown?]>([
  ['long', '-9223372036854775808'],
  ['bytes', 'eA=='],
  ['float', 'NaN'],
  [MONEY, '-123456789012345678.90'],
  [MONEY, 1.28, '1.28'],
  [MONEY, '5.000', '5.00'],
  [{ ...MONEY, scale: 8 }, 1e-7, '0.00000010'],
  [{ ...MONEY, type: 'fixed', name: 'Cents', size: 2 }, '-327.68'],
  [['long', 'bytes', 'string'], '1234'],
  [['float', 'double'], 0.1],
  [[record('Card'), record('Cash')], { Cash: {} }],
  [record('Row', { name: 'toString', type: ['string', 'null'] }), {}, { toString: null }],
  [record('Row', { name: 'a', type: ['bytes', 'null'], default: '\u00ff' }), {}, { a: '/w==' }],
  [record('Row', { name: 'a', type: [record('Card'), record('Cash')], default: {} }), {}, { a: { Card: {} } }],
  [
    record('Row', { name: 'a', type: [{ type: 'enum', name: 'E', symbols: ['A'] }, 'string'], default: 'A' }),
    {},
    { a: 'A' },
  ],
  [record('Row', { name: 'a', type: ['bytes', 'string'], default: 'x' }), {}, { a: 'eA==' }],
  [record('Row', { name: 'a', type: ['long', 'string'], default: '12' }), {}, { a: '12' }],
  [['string', 'long'], { long: '12' }, 12],
  [['long', { type: 'map', values: 'int' }], { long: 12 }],
  [['string', MILLIS], '1970-01-01T00:00:01Z'],
  [['null', MILLIS], '1970-01-01T00:00:01.000Z', 1000],
  [MILLIS, '1970-01-01T01:00:00.001999+01:00', 1],
  [MILLIS, '1969-12-31T23:59:59.9995Z', -1],
  [logical('long', 'timestamp-micros'), '2026-03-01T07:10:11.123456Z', 1_772_349_011_123_456],
  [logical('long', 'timestamp-nanos'), '2026-03-01T07:10:11.123Z', '1772349011123000000'],
  [logical('long', 'local-timestamp-millis'), '1970-01-01T00:01', 60_000],
  [logical('int', 'date'), '1969-12-31', -1],
  [logical('int', 'date'), '1970-01-03T00:00:00.000Z', 2],
  [logical('int', 'time-millis'), '23:59:59.999', 86_399_999],
  [logical('long', 'time-micros'), '00:00:01', 1_000_000],
  [logical('string', 'uuid'), UUID],
  [{ ...logical('fixed', 'uuid'), name: 'Id', size: 16 }, UUID, 'ABEiM0RVZneImaq7zN3u/w=='],
  [BIG_DECIMAL, '12345678', 'CAC8YU4A'],
  [BIG_DECIMAL, -1.5, 'AvEC'],
  [BIG_DECIMAL, 'AvEC'],
])('the schema %j keeps the document %j', (schema, document, ...[read = document]) => {
  expect(readBack(schema, document)).toEqual(read);
});

test.each<[unknown, unknown, RegExp]>([
  ['int', 2 ** 31, /^the value is no int/],
  ['long', 1.5, /no long/],
  ['long', 2 ** 53, /no long/],
  ['long', '9223372036854775808', /no long/],
  ['float', 1e39, /beyond a float/],
  ['string', '\ud800', /no text/],
  ['bytes', 'plain text', /no Base64/],
  [MONEY, '0.001', /no decimal/],
  [MONEY, '1234567890123456789', /no decimal/],
  [MONEY, 2 ** 53, /no decimal/],
  [{ ...MONEY, type: 'fixed', name: 'Cents', size: 2 }, '327.68', /no decimal/],
  [{ type: 'fixed', name: 'Id', size: 2 }, 'eA==', /does not have 2 bytes/],
  [['int', 'boolean'], null, /fits no type/],
  [[record('Card'), record('Cash')], {}, /NAME is Card or Cash/],
  [VISIT, { extra: 1 }, /^the value has the field "extra", which the schema lacks/],
  [VISIT, {}, /^the field start is missing/],
  [{ type: 'array', items: ['null', VISIT] }, [null, { start: 'noon' }], /^the field 1.start is no timestamp-millis/],
  [MILLIS, '2026-03-01T07:10:11', /an ISO time with its zone/],
  [MILLIS, '2026-02-30T00:00Z', /no timestamp-millis/],
  [logical('long', 'timestamp-nanos'), '9999-01-01T00:00Z', /no timestamp-nanos/],
  [logical('long', 'local-timestamp-millis'), '2026-03-01T07:10+01:00', /without an offset/],
  [logical('int', 'date'), '2026-03-28T23:00:00.000Z', /no date/],
  [logical('int', 'time-millis'), 86_400_000, /within one day/],
  [logical('long', 'time-micros'), -1, /within one day/],
  [logical('string', 'uuid'), 'ann', /no UUID/],
  [BIG_DECIMAL, 'text', /no big-decimal/],
])('the schema %j refuses the document %j', (schema, document, reason) => {
  expect(encode(schema, document)).toMatch(reason);
});

test('defaults keep all their digits', () => {
  const fields =
    '{"name":"a","type":["string","long"],"default":9223372036854775807},{"name":"b","type":"double","default":1.0}';
  const bytes = avroEncoder(`{"type":"record","name":"Row","fields":[${fields}]}`, [])({});
  expect(bytes.toString('hex')).toBe('02feffffffffffffffff01000000000000f03f');
});

test('a document that is nested too deeply is refused', () => {
  const document: unknown = JSON.parse(`${'{"next":'.repeat(50_000)}null${'}'.repeat(50_000)}`);
  expect(encode(record('Link', { name: 'next', type: ['null', 'Link'] }), document)).toMatch(/too deeply/);
});
