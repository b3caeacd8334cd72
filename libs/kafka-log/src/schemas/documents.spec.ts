import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import avro, { type Schema } from 'avsc';
import * as fc from 'fast-check';
import protobuf from 'protobufjs';
import { systemClock } from '#kernel';
import { Documents } from './documents.js';
import { SchemaRegistry } from './schema-registry.js';

const ROW: Schema = {
  type: 'record',
  name: 'Row',
  fields: [
    { name: 'id', type: 'long' },
    { name: 'name', type: ['null', 'string'] },
    { name: 'raw', type: 'bytes' },
  ],
};
const KEY: Schema = { type: 'record', name: 'Key', fields: [{ name: 'id', type: 'long' }] };
const PROTO = 'syntax = "proto3"; package shop; message Other {} message Item { string name = 1; int64 count = 2; }';
const ORDER = `syntax = "proto3"; package shop; import "shop/item.proto"; import "google/protobuf/timestamp.proto";
  message Order { Item item = 1; google.protobuf.Timestamp time = 2; }`;
const PAIR = '{"type":"record","name":"Pair","fields":[{"name":"row","type":"Row"}]}';
const named = (name: string, type: unknown = 'string'): object => ({
  type: 'record',
  name,
  fields: [{ name: 'a', type }],
});
const ofAvro = (schema: unknown): object => ({ schema: JSON.stringify(schema) });
const ofProtobuf = (text: string): object => ({ schemaType: 'PROTOBUF', schema: `syntax = "proto3"; ${text}` });
const WIDE = named('Wide', {
  type: 'array',
  items: ['null', 'boolean', 'double', 'string', { type: 'map', values: 'int' }, { type: 'array', items: 'Wide' }],
});
const SCHEMAS: Readonly<Record<string, object>> = {
  10: ofAvro({ type: 'long', 'connect.default': 0 }),
  11: ofAvro({ type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 }),
  12: ofAvro(['null', named('Card'), named('Trans-fer')]),
  13: ofAvro(['string', { type: 'enum', name: 'Level', symbols: ['LOW'] }]),
  14: ofProtobuf('message Key { int32 warehouse = 1; int32 item = 2; }'),
  15: ofProtobuf(`import "confluent/meta.proto"; import "confluent/type/decimal.proto"; import "google/type/date.proto";
    message Row { confluent.type.Decimal price = 1 [(confluent.field_meta) = { params: [ { key: "}", value: "2" } ] }];
      google.type.Date day = 2; optional int32 stock = 3; }`),
  16: ofProtobuf('message Change { Row before = 1; Row after = 2; Row source = 3; string op = 4; } message Row {}'),
  17: ofAvro(WIDE),
  18: ofAvro({ type: 'array', items: 'null' }),
  '00000000-0000-0000-0000-000000000007': ofAvro('string'),
  1: { schema: JSON.stringify(ROW) },
  2: { schema: JSON.stringify(KEY) },
  3: { schema: PROTO, schemaType: 'PROTOBUF' },
  4: { schema: '{}', schemaType: 'JSON' },
  5: { schema: ORDER, schemaType: 'PROTOBUF', references: [{ name: 'shop/item.proto', subject: 'item', version: 1 }] },
  6: { schema: PAIR, references: [{ name: 'Row', subject: 'row', version: 1 }] },
};
/** Schemas that others refer to, by their subjects. */
const SUBJECTS: Readonly<Record<string, object>> = {
  item: { schema: PROTO, schemaType: 'PROTOBUF' },
  row: { schema: JSON.stringify(ROW) },
};

let registry: Server;
let documents: Documents;
let requests = 0;
beforeAll(async () => {
  registry = createServer((request, response) => {
    // /subjects/SUBJECT/versions/VERSION · /schemas/ids/ID
    requests++;
    const [, kind, subject, id] = request.url!.split('/');
    if (kind === 'moved') return void response.writeHead(404).end('<html>');
    const schema = kind === 'subjects' ? SUBJECTS[subject] : SCHEMAS[id];
    response.writeHead(schema === undefined ? 404 : 200).end(JSON.stringify(schema ?? {}));
  });
  await new Promise<void>((resolve) => registry.listen(0, '127.0.0.1', resolve));
  const url = `http://127.0.0.1:${(registry.address() as AddressInfo).port}/`;
  documents = new Documents({
    topic: 'rows',
    registry: new SchemaRegistry({ urls: [`${url}moved/away/from/here`, url], login: null, tls: {} }),
    clock: systemClock,
    findings: new Set(),
  });
});
afterAll(() => new Promise((resolve) => registry.close(resolve)));

const withSchemaId = (id: number, ...payload: readonly Uint8Array[]): Buffer =>
  Buffer.concat([Buffer.from([0, 0, 0, 0, id]), ...payload]);
const read = async (key: Buffer | string, value: Buffer | string | null) => {
  const record = {
    offset: 0,
    timestamp: 0,
    key: Buffer.from(key as string),
    value: value === null ? null : Buffer.from(value as string),
    headers: [],
  };
  await documents.prepare(record);
  const found = documents.read(record);
  return [String(found.key), found.value === null ? null : String(found.value)];
};

test('Avro becomes JSON, with numbers beyond 2^53 and bytes as text, and a key of one field is that field', async () => {
  const bytes = avro.Type.forSchema(ROW).toBuffer({ id: 7, name: 'Ada', raw: Buffer.from('x') });
  const key = avro.Type.forSchema(KEY).toBuffer({ id: 42 });
  expect(await read(withSchemaId(2, key), withSchemaId(1, bytes))).toEqual([
    '42',
    '{"id":7,"name":"Ada","raw":"eA=="}',
  ]);
  // The largest long, as Avro writes it.
  const largest = Buffer.from('feffffffffffffffff01', 'hex');
  expect(await read(withSchemaId(2, largest), null)).toEqual(['9223372036854775807', null]);
});

test('Protobuf becomes JSON, using the message type that the record names', async () => {
  const item = protobuf.parse(PROTO).root.lookupType('shop.Item');
  const payload = item.encode(item.create({ name: 'cup', count: 3 })).finish();
  expect(await read('k', withSchemaId(3, Buffer.from([2, 2]), payload))).toEqual(['k', '{"name":"cup","count":"3"}']);
});

test('schemas may refer to other schemas of the registry, and to Protobuf well-known types', async () => {
  const root = new protobuf.Root();
  root.addJSON(protobuf.common.get('google/protobuf/timestamp.proto')!.nested!);
  for (const text of [PROTO, ORDER]) protobuf.parse(text, root);
  const order = root.lookupType('shop.Order');
  const payload = order.encode(order.fromObject({ item: { name: 'cup' }, time: { seconds: 5 } })).finish();
  const text = '{"item":{"name":"cup","count":"0"},"time":{"seconds":"5","nanos":0}}';
  expect(await read('k', withSchemaId(5, Buffer.from([0]), payload))).toEqual(['k', text]);
  const row = avro.Type.forSchema(ROW).toBuffer({ id: 7, name: 'Ada', raw: Buffer.from('x') });
  expect(await read('k', withSchemaId(6, row))).toEqual(['k', '{"row":{"id":7,"name":"Ada","raw":"eA=="}}']);
});

test('JSON with a schema id loses its five-byte header', async () => {
  expect(await read('k', withSchemaId(4, Buffer.from('{"a":1}')))).toEqual(['k', '{"a":1}']);
});

test('a Debezium change event becomes the new row, or a tombstone', async () => {
  const change = (op: string, after: unknown) => JSON.stringify({ before: null, after, source: {}, op, ts_ms: 1 });
  const key = '{"schema":{},"payload":{"id":5}}';
  expect(await read(key, change('u', { id: 5 }))).toEqual(['5', '{"id":5}']);
  expect(await read(key, change('d', null))).toEqual(['5', null]);
  expect(await read(key, `{"schema":{},"payload":${change('c', { id: 5 })}}`)).toEqual(['5', '{"id":5}']);
  expect(await read(key, null)).toEqual(['5', null]);
});

test('other keys and values are left unchanged', async () => {
  for (const value of ['{"before":1}', '{"schema":', 'text', withSchemaId(1)])
    expect(await read('{"id":1}', value)).toEqual(['{"id":1}', String(value)]);
});

const hex = (text: string): Buffer => Buffer.from(text, 'hex');
const change = (op: string, after: string): string => `{"before":null,"after":${after},"source":{},"op":"${op}"}`;

test.each([
  ['a long with an attribute', 10, '8580808080808010', '-4503599627370499'],
  ['a decimal', 11, '0407cf', '"19.99"'],
  ['a negative decimal below 1', 11, '02fb', '"-0.05"'],
  ['a union of records', 12, '040278', '{"Trans-fer":{"a":"x"}}'],
  ['a union of string and enum', 13, '0200', '"LOW"'],
  ['built-in imports and options', 15, '000a060a0207cf1802', '{"price":"19.99","day":null,"stock":null}'],
  ['a deletion in Protobuf', 16, '001a00220164', null],
])('a value is decoded: %s', async (_, id, bytes, text) => {
  expect(await read('k', withSchemaId(id, hex(bytes)))).toEqual(['k', text]);
});

test('what another library encodes as Avro is decoded to the same value', async () => {
  const { wide } = fc.letrec((tie) => ({
    wide: fc.record({
      a: fc.array(
        fc.oneof(
          { maxDepth: 2 },
          fc.constantFrom(null, true, false),
          fc.double({ noNaN: true, noDefaultInfinity: true }),
          fc.string({ unit: 'grapheme' }),
          fc.dictionary(fc.constantFrom('x', 'ü'), fc.integer()),
          fc.array(tie('wide'), { maxLength: 2 }),
        ),
      ),
    }),
  }));
  const type = avro.Type.forSchema(WIDE as Schema);
  const isDecoded = async (value: unknown): Promise<boolean> =>
    (await read('k', withSchemaId(17, type.toBuffer(value))))[1] === JSON.stringify(value);
  await fc.assert(fc.property(wide, isDecoded), { seed: 1 });
});

test('Protobuf keys whose fields are 0 stay apart', async () => {
  expect((await read(withSchemaId(14, hex('001005')), null))[0]).toBe('{"warehouse":0,"item":5}');
  expect((await read(withSchemaId(14, hex('000805')), null))[0]).toBe('{"warehouse":5,"item":0}');
});

test('numbers in JSON keep their digits, and decimals of Kafka Connect get their scale', async () => {
  const id = '{"id":1234567890123456789}';
  expect(await read(`{"schema":{},"payload":${id}}`, withSchemaId(4, Buffer.from(id)))).toEqual([
    '1234567890123456789',
    id,
  ]);
  const price = '{"field":"price","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}}';
  const value = `{"schema":{"fields":[{"field":"after","fields":[${price}]}]},"payload":${change('c', '{"price":"B88="}')}}`;
  for (let n = 0; n < 2; n++) expect(await read('k', value)).toEqual(['k', '{"price":"19.99"}']);
});

test('the key of a change without schemas is its only member, and so is that of a later tombstone', async () => {
  expect(await read('{"id":42}', change('c', '{"id":42}'))).toEqual(['42', '{"id":42}']);
  expect(await read('{"id":42}', null)).toEqual(['42', null]);
});

test('a document of MongoDB is parsed, and an update without one leaves the entry alone', async () => {
  expect(await read('k', change('c', JSON.stringify('{"_id":1}')))).toEqual(['k', '{"_id":1}']);
  expect(await read('k', change('u', 'null'))).toEqual(['null', change('u', 'null')]);
});

test('a header may name the schema by its GUID', async () => {
  const headers = [{ name: '__value_schema_id', value: hex(`01${'7'.padStart(32, '0')}`) }];
  const record = { offset: 0, timestamp: 0, key: null, value: hex('0278'), headers };
  await documents.prepare(record);
  expect(String(documents.read(record).value)).toBe('"x"');
});

test('a value that does not match its schema stays unchanged, with the reason', async () => {
  const record = { offset: 0, timestamp: 0, key: null, value: withSchemaId(18, hex('feffffff0f00')), headers: [] };
  await documents.prepare(record);
  const warning = { kind: 'values are not decoded', detail: 'schemas/ids/18: more items than bytes' };
  expect(documents.read(record)).toEqual({ key: null, value: record.value, isDocument: false, warning });
});

test('binary keys that look like schema ids soon stop causing requests, and values are still decoded', async () => {
  const urls = [`http://127.0.0.1:${(registry.address() as AddressInfo).port}`];
  const schemas = new SchemaRegistry({ urls, login: null, tls: {} });
  const other = new Documents({ topic: 'binary', registry: schemas, clock: systemClock, findings: new Set() });
  const record = { offset: 0, timestamp: 0, key: null, value: null, headers: [] };
  const before = requests;
  for (let id = 100; id < 250; id++) await other.prepare({ ...record, key: withSchemaId(id, hex('000000')) });
  expect(requests - before).toBe(60);
  const decodable = { ...record, value: withSchemaId(13, hex('0200')) };
  await other.prepare(decodable);
  expect(String(other.read(decodable).value)).toBe('"LOW"');
});
