import { once } from 'node:events';
import { connect } from 'node:http2';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { status } from '@grpc/grpc-js';
import { GatewayServices } from '../../../apps/gateway/src/gateway-services.js';
import type { OpenStreams } from '../../../apps/gateway/src/service/streams/open-streams.js';
import { untilTrue } from '../../support/until-true.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';
import { GrpcClient, failureOf, hangUp, service, type Answer } from './grpc-client.js';

let gateway: TestGateway;
let client: GrpcClient;

const streams = (): OpenStreams => gateway.app.get(GatewayServices, { strict: false }).streams;

const text = (value: string): Buffer => Buffer.from(value);

beforeAll(async () => {
  gateway = await startTestGateway({
    topics: [{ name: 'default' }, { name: 'wide', partitions: 4 }, { name: 'log' }],
    limits: { slowReaderMs: 500 },
  });
  client = new GrpcClient(gateway.grpcPort);
});

afterAll(async () => {
  client.close();
  await gateway.stop();
});

test('records are read as they were appended, headers, types, tombstones and commands included', async () => {
  const records = [
    { key: 'a', value: text('1'), headers: [{ name: 'trace', value: Buffer.from([0xff]) }], type: 'made', ttlMs: 5000 },
    { keyBytes: Buffer.from([0xff]), value: text('') },
    { key: 'a', tombstone: true },
    { key: 'n', op: { name: 'incrby', args: ['5'] } },
    { value: text('no key'), timestamp: 1_500_000_000_000 },
  ];
  const appended = await client.call('Append', { topic: 'log', records });
  expect(appended).toMatchObject({ partition: 0, lastOffset: appended['firstOffset'] + 4 });
  const page = await client.call('Read', { topic: 'log' });
  const [first, second, third, fourth, fifth] = page['records'] as Answer[];
  expect(first).toMatchObject(records[0]);
  expect(first['offset']).toBe(appended['firstOffset']);
  expect(second).toMatchObject({ keyBytes: Buffer.from([0xff]) });
  expect([second['tombstone'], third['tombstone']]).toEqual([false, true]);
  expect(fourth['op']).toEqual({ name: 'incrby', args: [text('5')] });
  expect(fifth).toMatchObject(records[4]);
  expect(page['nextOffset']).toBe(appended['lastOffset'] + 1);
});

test('one invalid record rejects the whole append, and the error names it', async () => {
  const before = await client.call('Append', { records: [{ key: 'x' }] });
  const failure = await client.failure('Append', { records: [{ key: 'y' }, { key: 'y', op: { name: '' } }] });
  expect(failure).toMatchObject({ status: status.INVALID_ARGUMENT, code: 'bad-request', outcome: 'rejected' });
  expect(failure.details).toMatchObject({ record: 1 });
  const after = await client.call('Append', { records: [{ key: 'x' }] });
  expect(after['firstOffset']).toBe(before['firstOffset'] + 1);
  expect(await client.failure('Append')).toMatchObject({ message: 'there are no records' });
});

test('an append to several partitions reports each partition', async () => {
  const records = Array.from({ length: 20 }, (_, i) => ({ key: `k${i}` }));
  const { partitions } = await client.call('Append', { topic: 'wide', records });
  expect((partitions as Answer[]).map(({ partition }) => partition as number).toSorted()).toEqual([0, 1, 2, 3]);
});

test('a tail resumes after a position without gaps or duplicates', async () => {
  const records = Array.from({ length: 5 }, (_, i) => ({ key: 't', value: text(String(i)) }));
  await client.call('Append', { topic: 'wide', records });
  const request = { topic: 'wide', from: 'earliest', key: 't' };
  const first = await client.take(2, 'Tail', request);
  const rest = await client.take(3, 'Tail', { ...request, after: first[1]['position'] });
  const values = [...first, ...rest].map(({ record }) => String(record.value));
  expect(values).toEqual(['0', '1', '2', '3', '4']);
});

test('a tail sends its start position, so that nothing is lost before its first record', async () => {
  const [{ position, record }] = await client.take(1, 'Tail', { positions: true });
  expect(record).toBeUndefined();
  await client.call('Append', { records: [{ key: 'later' }] });
  const [next] = await client.take(1, 'Tail', { after: position });
  expect(next['record']).toMatchObject({ key: 'later' });
});

test('a watch sends the current entries, then changes', async () => {
  await client.call('Put', { key: 'w/1', value: text('1') });
  const stream = client.open('Watch', { prefix: 'w/' });
  const events: Answer[] = [];
  for await (const event of stream) {
    events.push(event as Answer);
    if (event.type === 'LIVE') await client.call('Delete', { key: 'w/1' });
    if (event.type === 'DELETE') break;
  }
  hangUp(stream);
  expect(events.map(({ type }) => type as string)).toEqual(['PUT', 'LIVE', 'DELETE']);
  expect(events[0]['entry']).toMatchObject({ key: 'w/1', value: text('1') });
  expect(events[2]['entry']).toMatchObject({ key: 'w/1' });
});

test('a tail of an unknown topic fails with NOT_FOUND', async () => {
  const stream = client.open('Tail', { topic: 'nothing' });
  const error = await new Promise<never>((resolve) => stream.on('error', resolve as never));
  expect(failureOf(error)).toMatchObject({ status: status.NOT_FOUND, code: 'unknown-topic' });
});

test('a stream is closed when its client disconnects', async () => {
  await untilTrue('the end of others', async () => streams().count === 0);
  const stream = client.open('Tail', { from: 'earliest' });
  await new Promise((resolve) => stream.once('data', resolve));
  expect(streams().count).toBe(1);
  hangUp(stream);
  await untilTrue('the end of the stream', async () => streams().count === 0);
});

test('a client that does not read is dropped with the position to resume from', async () => {
  const value = Buffer.alloc(500_000);
  for (let i = 0; i < 4; i++) await client.call('Append', { topic: 'log', records: [{ key: `big/${i}`, value }] });
  const request = { topic: 'log', from: 'earliest', keyPrefix: 'big/' };
  // The client of grpc-js reads ahead; this one does not read at all.
  const { path, requestSerialize } = service['Tail'];
  const body = requestSerialize(request);
  const session = connect(`http://127.0.0.1:${gateway.grpcPort}`);
  const call = session.request({
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  const length = Buffer.alloc(5);
  length.writeUInt32BE(body.length, 1);
  call.end(Buffer.concat([length, body]));
  await untilTrue('the start of the stream', async () => streams().count === 1);
  await untilTrue('the end of the stream', async () => streams().count === 0);
  const trailers = once(call, 'trailers');
  call.resume();
  const [trailerFields] = (await trailers) as [Record<string, string>];
  session.close();
  expect(trailerFields).toMatchObject({ 'grpc-status': String(status.UNAVAILABLE), 'tideline-code': 'too-slow' });
  const { position } = JSON.parse(trailerFields['tideline-details']) as { position: string };
  const [next] = await client.take(1, 'Tail', { ...request, after: position });
  expect(`0:${next['record'].offset - 1}`).toBe(position);
  expect(next['record'].key).toBe('big/1');
});
