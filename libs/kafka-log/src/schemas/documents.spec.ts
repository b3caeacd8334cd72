import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import avro, { type Schema } from 'avsc';
import protobuf from 'protobufjs';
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
const SCHEMAS: Readonly<Record<string, object>> = {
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
beforeAll(async () => {
  registry = createServer((request, response) => {
    // /subjects/SUBJECT/versions/VERSION · /schemas/ids/ID
    const [, kind, subject, id] = request.url!.split('/');
    const schema = kind === 'subjects' ? SUBJECTS[subject] : SCHEMAS[id];
    response.writeHead(schema === undefined ? 404 : 200).end(JSON.stringify(schema ?? {}));
  });
  await new Promise<void>((resolve) => registry.listen(0, '127.0.0.1', resolve));
  const url = `http://127.0.0.1:${(registry.address() as AddressInfo).port}/`;
  documents = new Documents(new SchemaRegistry({ url, login: null }));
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
  await documents.prepare([record]);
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
  const text = '{"item":{"name":"cup"},"time":{"seconds":"5"}}';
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
  for (const value of ['{"before":1}', '{"schema":', 'text', withSchemaId(9, Buffer.from('?')), withSchemaId(1)])
    expect(await read('{"id":1}', value)).toEqual(['{"id":1}', String(value)]);
});
