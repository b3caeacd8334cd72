import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { status } from '@grpc/grpc-js';
import { systemClock, systemScheduler } from '#kernel';
import { ViewHost } from '../../../apps/materializer/src/view-host.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';
import { GrpcClient, endingOf, service } from './grpc-client.js';

let gateway: TestGateway;
let host: ViewHost;
let client: GrpcClient;

beforeAll(async () => {
  gateway = await startTestGateway({
    topics: [
      { name: 'default' },
      { name: 'wide', partitions: 8 },
      { name: 'relaxed', reads: { consistency: 'stale', maxLagMs: null } },
    ],
    viewQuery: (log) => (host = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler })).reader,
  });
  client = new GrpcClient(gateway.grpcPort);
});

afterAll(async () => {
  client.close();
  await gateway.stop();
  host.close();
});

test('a value put over gRPC is read unchanged over gRPC and REST', async () => {
  const value = Buffer.from([0, 255, 10]);
  const written = await client.call('Put', { key: 'a', value, contentType: 'image/x-dot', ttlMs: 60_000 });
  expect(written).toEqual({ partition: 0, offset: expect.any(Number) });
  const entry = await client.call('Get', { key: 'a' });
  expect(entry).toMatchObject({ key: 'a', value, contentType: 'image/x-dot', offset: written['offset'] });
  expect(entry['expiresAt']).toBe(entry['logTime'] + 60_000);
  const answer = await fetch(`${gateway.url}/v1/views/default/entries/a`);
  expect(answer.headers.get('content-type')).toBe('image/x-dot');
  expect(Buffer.from(await answer.arrayBuffer())).toEqual(value);
  await client.call('Delete', { key: 'a' });
  expect(await client.failure('Get', { key: 'a' })).toMatchObject({ status: status.NOT_FOUND, code: 'unknown-entry' });
});

test('a binary key is sent and returned as keyBytes', async () => {
  const keyBytes = Buffer.from([0xff, 1]);
  await client.call('Put', { keyBytes, value: Buffer.from('x') });
  expect(await client.call('Get', { keyBytes })).toMatchObject({ keyBytes, value: Buffer.from('x') });
});

test('a write whose condition does not hold is rejected with the offset of the entry', async () => {
  const { offset } = await client.call('Put', { key: 'once', ifNoneMatch: '*' });
  expect(await client.failure('Put', { key: 'once', ifNoneMatch: '*' })).toMatchObject({
    status: status.FAILED_PRECONDITION,
    code: 'condition-failed',
    outcome: 'rejected',
    details: { entryOffset: offset },
  });
  const next = await client.call('Put', { key: 'once', ifMatch: String(offset) });
  expect(next['offset']).toBeGreaterThan(offset);
});

test('a write that is sent again with its idempotency key takes effect once', async () => {
  const request = { key: 'retried', value: Buffer.from('1'), idempotencyKey: 'k' };
  expect(await client.call('Put', request)).toEqual(await client.call('Put', request));
  const other = { ...request, value: Buffer.from('2') };
  expect(await client.failure('Put', other)).toMatchObject({ code: 'idempotency-conflict', outcome: 'rejected' });
});

test('invalid requests get a status, an error code and a helpful message', async () => {
  const cases: [string, object, number, string, string][] = [
    ['Get', {}, status.INVALID_ARGUMENT, 'bad-request', 'key is needed'],
    ['Put', { key: 'k', ttlMs: -1 }, status.INVALID_ARGUMENT, 'bad-request', 'ttlMs must be >= 0'],
    ['Get', { key: 'k', view: 'näme' }, status.NOT_FOUND, 'unknown-view', 'no view is named näme'],
    ['Get', { key: 'k', consistency: 'BOUNDED' }, 3, 'bad-request', 'maxLagMs is needed with consistency=bounded'],
    ['Get', { key: 'k'.repeat(5000) }, 3, 'key-too-large', 'the key has 5000 bytes, the limit is 4096'],
  ];
  for (const [method, request, code, name, message] of cases)
    expect(await client.failure(method, request)).toMatchObject({ status: code, code: name, message });
});

test('oversized messages, malformed messages and deadlines have error codes, too', async () => {
  const framed = (message: Buffer, length = message.length): Buffer => {
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(length, 1);
    return Buffer.concat([prefix, message]);
  };
  const endless = framed(service['Tail'].requestSerialize({ from: 'latest' }));
  expect(await endingOf(gateway.grpcPort, 'Put', framed(Buffer.alloc(9), 2 ** 31))).toMatchObject({
    'grpc-status': String(status.RESOURCE_EXHAUSTED),
    'tideline-code': 'request-too-large',
    'tideline-outcome': 'rejected',
  });
  expect(await endingOf(gateway.grpcPort, 'Put', framed(Buffer.from([0xff])))).toMatchObject({
    'tideline-code': 'bad-request',
    'tideline-outcome': 'rejected',
  });
  expect(await endingOf(gateway.grpcPort, 'Tail', endless, { 'grpc-timeout': '20m' })).toMatchObject({
    'grpc-status': String(status.DEADLINE_EXCEEDED),
    'tideline-code': 'timeout',
  });
});

test('a scan goes through the entries page by page', async () => {
  for (const key of ['s/1', 's/2', 's/3']) await client.call('Put', { key, value: Buffer.from(key) });
  const first = await client.call('Scan', { prefix: 's/', limit: 2, values: true });
  expect(first['entries']).toMatchObject([{ key: 's/1', value: Buffer.from('s/1') }, { key: 's/2' }]);
  const rest = await client.call('Scan', { prefix: 's/', cursor: first['cursor'] });
  expect(rest).toMatchObject({ entries: [{ key: 's/3' }] });
  expect(rest['cursor'] ?? '').toBe('');
});

test('a page of a scan fits the 4 MiB that clients accept, also if each partition has large entries', async () => {
  const keys = [...'abcdefghij'];
  for (const key of keys) await client.call('Put', { view: 'wide', key, value: Buffer.alloc(900_000) });
  const found: string[] = [];
  let cursor = '';
  do {
    const page = await client.call('Scan', { view: 'wide', values: true, cursor });
    const entries = page['entries'] as { key: string }[];
    expect(entries.length).toBeLessThanOrEqual(4);
    found.push(...entries.map(({ key }) => key));
    cursor = (page['cursor'] as string | undefined) ?? '';
  } while (cursor !== '');
  expect(found).toEqual(keys);
});

test('commands return typed results', async () => {
  const command = async (key: string, op: string, ...args: string[]): Promise<unknown> =>
    (await client.call('Command', { key, op, args }))['result'];
  expect(await command('n', 'incrby', '5')).toEqual({ integer: 5 });
  expect(await command('l', 'rpush', 'a', 'b')).toEqual({ integer: 2 });
  expect(await command('l', 'lrange', '0', '-1')).toEqual({
    list: { values: [{ bytes: Buffer.from('a') }, { bytes: Buffer.from('b') }] },
  });
  expect(await client.failure('Command', { key: 'l', op: 'incrby', args: ['1'] })).toMatchObject({
    status: status.FAILED_PRECONDITION,
    code: 'wrong-type',
    outcome: 'rejected',
  });
  expect(await client.failure('Command', { key: 'l', op: 'frobnicate' })).toMatchObject({ code: 'unknown-command' });
});

test('a transaction takes effect as a whole, or not at all', async () => {
  const commands = [
    { key: 'account/a', op: { name: 'incrby', args: ['-5'] } },
    { key: 'account/b', op: { name: 'incrby', args: ['5'] } },
    { key: 'transfer', value: Buffer.from('done') },
  ];
  const request = { conditions: [{ key: 'transfer', ifNoneMatch: '*' }], commands };
  const { results } = await client.call('Transaction', request);
  expect(results).toMatchObject([
    { ok: true, result: { integer: -5 } },
    { ok: true, result: { integer: 5 } },
    { ok: true },
  ]);
  expect(await client.failure('Transaction', request)).toMatchObject({ code: 'condition-failed', outcome: 'rejected' });
  expect(String((await client.call('Get', { key: 'account/b' }))['value'])).toBe('5');
});

test('a read that asks to be linearizable waits for a barrier, also where the topic’s reads are stale', async () => {
  await client.call('Put', { view: 'relaxed', key: 'a', acks: 'APPLIED' });
  const barrier = jest.spyOn(gateway.log, 'barrier');
  const barriersOf = async (consistency: number): Promise<number> => {
    barrier.mockClear();
    // Most libraries do not send an enum that is 0.
    await client.call('Get', { view: 'relaxed', key: 'a', ...(consistency && { consistency }) });
    return barrier.mock.calls.length;
  };
  const numberOf = (name: string): number =>
    Number(new RegExp(`${name} = (\\d+);`).exec(readFileSync('apps/gateway/src/grpc/tideline.proto', 'utf8'))![1]);
  expect(await barriersOf(numberOf('TOPIC_DEFAULT'))).toBe(0);
  expect(await barriersOf(numberOf('LINEARIZABLE'))).toBe(1);
  barrier.mockRestore();
});
