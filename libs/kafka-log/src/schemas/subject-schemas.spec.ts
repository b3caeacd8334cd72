import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { ExternalFinding } from '#command-log';
import type { KafkaRecord } from '#kafka';
import { Documents } from './documents.js';
import { SchemaRegistry } from './schema-registry.js';
import { FIRST_SCHEMA_WAIT_MS } from './subject-schemas.js';

const INT = { schema: '"int"' };
/** The registry's answers by their paths. A number is a status. */
const answers = new Map<string, object | number>();
const server = createServer((request, response) => {
  const answer = answers.get(request.url!.slice(1).split('?')[0]) ?? 404;
  if (typeof answer === 'number') response.writeHead(answer).end('{}');
  else response.end(JSON.stringify(answer));
});
const findings = new Set<ExternalFinding>();
let url: string;
let documents: Documents;
let nowMs = 0;

/** Forgets everything but the findings, as a node does. */
const restart = (...lost: string[]): void => {
  const registry = new SchemaRegistry({ urls: [url], login: null, tls: {}, lost });
  documents = new Documents({
    topic: 'orders',
    registry,
    findings,
    clock: { wallMs: () => nowMs, monotonicMs: () => nowMs },
  });
};
beforeAll(async () => {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
beforeEach(() => {
  answers.clear();
  answers.set('schemas/ids/1', INT);
  findings.clear();
  restart();
});
afterAll(() => new Promise((resolve) => server.close(resolve)));

const seven = (id: number): Buffer => Buffer.from([0, 0, 0, 0, id, 14]);
/** These bytes are a Long, and also Avro's 8192 with the schema's id. */
const long = (id: number): Buffer => Buffer.from([0, 0, 0, 0, id, 128, 128, 1]);
const SEVEN = Buffer.from('7');

const read = async (given: Partial<KafkaRecord>) => {
  const record = { offset: 0, timestamp: 0, key: null, value: null, headers: [], ...given };
  await documents.prepare(record);
  return documents.read(record);
};
const expectLastingWait = async (record: Partial<KafkaRecord>, lacked = 'schema 2'): Promise<void> => {
  for (let attempt = 0; attempt < 2; attempt++, nowMs += 2 * FIRST_SCHEMA_WAIT_MS)
    await expect(read(record)).rejects.toThrow(`the schema registry at ${url} does not have ${lacked}.`);
};

test.each(['key', 'value'] as const)('a %s waits for a later schema, also after a restart', async (side) => {
  await read({ [side]: seven(1) });
  await expectLastingWait({ [side]: seven(2) });
  restart();
  await expectLastingWait({ [side]: seven(2) });
  answers.set('schemas/ids/2', INT);
  expect((await read({ [side]: seven(2) }))[side]).toEqual(SEVEN);
});

test('a first record waits without a limit if a header names its schema, or the registry has its subject', async () => {
  const headers = [{ name: '__value_schema_id', value: seven(2).subarray(0, 5) }];
  await expectLastingWait({ value: Buffer.from([14]), headers });
  answers.set('subjects/orders-key/versions/latest', INT);
  await expectLastingWait({ key: long(2) });
});

test('a record waits for a schema that its own refers to, unless that is not used', async () => {
  const references = [{ subject: 'count', version: 3 }];
  answers.set('schemas/ids/2', { schema: '"Count"', references }).set('schemas/ids/3', { ...INT, references });
  await expectLastingWait({ value: seven(2) }, 'version 3 of subject count, which schema 2 refers to');
  expect((await read({ value: seven(3) })).value).toEqual(SEVEN);
  const schema = '{"type":"record","name":"Count","fields":[{"name":"n","type":"int"}]}';
  answers.set('subjects/count/versions/3', { schema });
  expect(String((await read({ value: seven(2) })).value)).toBe('{"n":7}');
});

test("a new topic's first record waits, and its key is decoded although it looks like a Long", async () => {
  const record = { key: long(2), value: seven(3) };
  await expect(read(record)).rejects.toThrow('does not have schema 3');
  answers.set('schemas/ids/2', INT).set('schemas/ids/3', INT);
  expect(await read(record)).toMatchObject({ key: Buffer.from('8192'), value: SEVEN });
});

test('a remembered miss lets no record pass that would wait', async () => {
  await read({ value: long(2) });
  answers.set('schemas/ids/2', INT);
  expect((await read({ value: seven(2) })).value).toEqual(SEVEN);
});

test.each([401, 403])('status %i holds a record, and the error names the login', async (status) => {
  answers.set('schemas/ids/2', status);
  await expect(read({ value: seven(2) })).rejects.toThrow(
    `${url} does not give schemas/ids/2: status ${status}. Check the login`,
  );
});

test('Longs, UUIDs and hashes never wait, even after a match by chance and without the right to read subjects', async () => {
  answers.set('subjects/orders-key/versions/latest', 403);
  await read({ key: long(1), value: seven(1) });
  for (const key of [long(2), Buffer.concat([long(3), long(3)]), Buffer.alloc(32, 99).fill(0, 0, 1)])
    expect(await read({ key, value: seven(1) })).toEqual({ key, value: SEVEN, isDocument: true });
});

test('other binary data waits once, and not again after a restart', async () => {
  await expect(read({ value: seven(2) })).rejects.toThrow('count as binary data');
  nowMs += FIRST_SCHEMA_WAIT_MS;
  expect(await read({ value: seven(2) })).toMatchObject({
    value: seven(2),
    warning: { kind: 'values are not decoded' },
  });
  restart();
  expect((await read({ value: seven(3) })).value).toEqual(seven(3));
});

test('the records of a schema or subject that is declared lost keep their bytes, and others still wait', async () => {
  await read({ value: seven(1) });
  await expect(read({ value: seven(2) })).rejects.toThrow('add 2 to tideline.lost.schemas');
  restart('2');
  expect((await read({ value: seven(2) })).value).toEqual(seven(2));
  await expectLastingWait({ value: seven(3) }, 'schema 3');
  restart('orders-value');
  expect((await read({ value: seven(3) })).value).toEqual(seven(3));
  expect((await read({ value: seven(1) })).value).toEqual(SEVEN);
});
