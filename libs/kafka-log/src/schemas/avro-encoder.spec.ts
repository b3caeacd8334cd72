import { expect, test } from '@jest/globals';
import avro, { type Schema } from 'avsc';
import fc from 'fast-check';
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

test('another implementation of Avro writes the same bytes', () => {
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
  fc.assert(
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
  [{ type: 'array', items: ['null', VISIT] }, [null, { start: 'noon' }], /^the field 1.start is no long/],
])('the schema %j refuses the document %j', (schema, document, reason) => {
  expect(encode(schema, document)).toMatch(reason);
});

test('a document that is nested too deeply is refused', () => {
  const document: unknown = JSON.parse(`${'{"next":'.repeat(50_000)}null${'}'.repeat(50_000)}`);
  expect(encode(record('Link', { name: 'next', type: ['null', 'Link'] }), document)).toMatch(/too deeply/);
});
