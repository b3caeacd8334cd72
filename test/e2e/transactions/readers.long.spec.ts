import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { ClientProxyFactory, Transport, type ClientProxy } from '@nestjs/microservices';
import { Redis } from 'ioredis';
import { firstValueFrom, take, toArray } from 'rxjs';
import { TidelineClient } from '#client';
import { LATEST, READ_COMMITTED, listOffsets } from '#kafka';
import { runTideline } from '../../support/command-line.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { openTransactionsTest } from '../kafka-topics/open-transactions.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests } from '../kafka/requests.js';
import { callRest, keysOf, placeOf } from '../repartition/split-node.js';
import { EventReader } from '../support/event-source.js';
import { JsonProducer } from './json-producer.js';

const LIMIT_MS = 1_500;

let node: TestNode;
let kafka: RawKafka;
let grpc: GrpcClient;
let nest: ClientProxy;
let redis: Redis;
let ann: JsonProducer;
let bob: JsonProducer;
const folder = mkdtempSync(join(tmpdir(), 'tideline-readers-'));

beforeAll(async () => {
  const options = { 'resp-databases': 'held', 'request-timeout-ms': String(LIMIT_MS) };
  node = await startTestNode({ topics: ['held:2', 'mixed', 'ends', 'late', 'lag'], options });
  kafka = await RawKafka.connect(node.kafkaPort);
  grpc = new GrpcClient(node.grpcPort);
  nest = ClientProxyFactory.create({ transport: Transport.TCP, options: { host: '127.0.0.1', port: node.nestPort } });
  redis = new Redis(node.redisPort, '127.0.0.1');
  [ann, bob] = await Promise.all(['ann 1', 'bob'].map((id) => JsonProducer.start(node.kafkaPort, id)));
});
afterAll(async () => {
  for (const each of [ann, bob, grpc, nest]) each.close();
  kafka.close();
  redis.disconnect();
  await node.stop();
  rmSync(folder, { recursive: true });
});

const rejectionOf = (call: Promise<unknown>): Promise<any> =>
  call.then(
    (answer) => ({ answer }),
    (error: unknown) => error,
  );
const keysIn = (records: readonly { readonly key?: unknown }[]): string[] => records.map(({ key }) => String(key));

/** The keys of the first `count` records of a tail. */
const firstKeys = async (records: AsyncIterable<{ readonly key: unknown }>, count: number): Promise<string[]> => {
  const keys: string[] = [];
  for await (const { key } of records) if (keys.push(String(key)) === count) break;
  return keys;
};

describe('an open transaction', () => {
  const [key, counter] = keysOf(20).filter((each) => placeOf(each, 2) === 0);
  const elsewhere = keysOf(20).find((each) => placeOf(each, 2) === 1)!;
  const named = expect.stringContaining("tideline transaction abort 'ann 1'");
  const details = { topic: 'held', partition: 0, transactionalId: 'ann 1', command: named };

  test('holds no read up, and shows nothing', async () => {
    await node.client.set('held', key, '"before"');
    await ann.send('held', { [key]: 'open' });
    expect(await node.client.view('held').get(key)).toBe('before');
    expect(await redis.eval("return redis.call('get', KEYS[1])", 1, key)).toBe('"before"');
    expect((await callRest(node, 'GET', `/views/held/entries/${key}/history`)).body.versions).toHaveLength(1);
  });

  test('with a write behind it fails the reads of every door by its name, and other partitions go on', async () => {
    await node.client.set('held', key, '"behind"');
    const entry = `/views/held/entries/${key}`;
    const paths = [entry, `${entry}/history`, `${entry}?at=1`, '/views/held/entries'];
    const [ofRest, ofClient, ofNest, ofGrpc, ofRedis] = await Promise.all([
      Promise.all(paths.map((path) => callRest(node, 'GET', path))),
      rejectionOf(node.client.get('held', key, { timeoutMs: 2 * LIMIT_MS })),
      rejectionOf(firstValueFrom(nest.send({ cmd: 'get' }, { view: 'held', key }))),
      grpc.failure('Get', { view: 'held', key }),
      rejectionOf(redis.get(key)),
    ]);
    for (const answer of ofRest)
      expect(answer).toMatchObject({ status: 503, body: { code: 'transaction-open', detail: named, details } });
    for (const error of [ofClient, ofNest, ofGrpc])
      expect(error).toMatchObject({ code: 'transaction-open', message: named, details });
    expect(ofRedis).toMatchObject({ message: named });

    expect((await callRest(node, 'GET', `${entry}?consistency=stale`)).body).toBe('before');
    expect(await node.client.command('held', elsewhere, 'incrby', [2])).toMatchObject({ result: 2 });
    expect(await redis.get(elsewhere)).toBe('2');
  });

  test('fails conditions and commands by its name, with an unknown outcome, since they apply after it', async () => {
    const client = await TidelineClient.connect({ addresses: [node.address], timeoutMs: 2 * LIMIT_MS });
    const scripts = redis.duplicate();
    const incr = { view: 'held', key: counter, op: 'incrby', args: ['1'] };
    const [ofRest, ofClient, ofNest, ofGrpc, ofRedis, ofScript] = await Promise.all([
      callRest(node, 'PUT', `/views/held/entries/${key}`, 'refused', { 'if-none-match': '*' }),
      rejectionOf(client.command('held', counter, 'incrby', [1])),
      rejectionOf(firstValueFrom(nest.send({ cmd: 'command' }, incr))),
      grpc.failure('Command', incr),
      rejectionOf(redis.incr(counter)),
      rejectionOf(scripts.eval("return redis.call('incr', KEYS[1])", 1, counter)),
    ]);
    scripts.disconnect();
    await client.close();
    expect(ofRest.status).toBe(504);
    for (const error of [ofRest.body, ofClient, ofNest, ofGrpc])
      expect(error).toMatchObject({ code: 'transaction-open', outcome: 'unknown', details });
    expect([ofRedis.message, ofScript.message]).toEqual([named, named]);
    expect([ofRedis.message, ofScript.message].map((text: string) => text.split(' ')[0])).toEqual(['UNKNOWN', 'ERR']);

    const waiting = node.client.view('held').get(key);
    await ann.commit();
    expect([await waiting, await redis.get(counter)]).toEqual(['behind', '4']);
  });
});

test('no reader of records gets an open or aborted record, or a marker', async () => {
  const { client, url } = node;
  const expected = ['plain', 'committed', 'last'];
  const events = new EventReader(`${url}/v1/topics/mixed/tail?from=earliest`);
  const tails = Promise.all([
    firstKeys(client.tail('mixed', { from: 'earliest' }), 3),
    firstKeys(client.tail('mixed', { from: 'earliest', effects: true }), 3),
    grpc
      .take(3, 'Tail', { topic: 'mixed', from: 'earliest' })
      .then((all) => keysIn(all.flatMap(({ record }) => record ?? []))),
    firstValueFrom(nest.send({ cmd: 'tail' }, { topic: 'mixed', from: 'earliest' }).pipe(take(3), toArray())).then(
      (all) => keysIn(all.map(({ record }) => record)),
    ),
  ]);
  const pages = async (): Promise<string[][]> => [
    ...(await Promise.all(
      ['', '&raw=true', '&effects=true'].map(async (form) =>
        keysIn((await callRest(node, 'GET', `/topics/mixed/records?from=earliest${form}`)).body.records),
      ),
    )),
    keysIn((await client.fetch('mixed', { from: 0 })).records),
    keysIn((await grpc.call('Read', { topic: 'mixed', from: 'earliest' })).records),
    keysIn((await callRest(node, 'GET', '/topics/mixed/search')).body.records.toReversed()),
    keysIn(
      (await callRest(node, 'GET', '/views/mixed/entries?consistency=stale')).body.entries.toSorted(
        (a: any, b: any) => a.offset - b.offset,
      ),
    ),
  ];
  await ann.send('mixed', { aborted: 1, 'aborted-too': 2 });
  await client.set('mixed', 'plain', '1');
  await bob.send('mixed', { committed: 1 });
  await ann.send('mixed', { 'aborted-last': 3 });
  await ann.abort();
  await client.get('mixed', 'plain');
  for (const keys of await pages()) expect(keys).toEqual(['plain']);
  await bob.commit();
  await client.set('mixed', 'last', '1');
  await ann.send('mixed', { open: 1 });
  await client.get('mixed', 'last');
  for (const keys of [...(await pages()), ...(await tails)]) expect(keys).toEqual(expected);
  await events.until(() => events.body.includes('"last"'));
  events.close();
  expect(events.body).not.toMatch(/aborted|open/);

  const file = join(folder, 'mixed.ndjson');
  expect(await runTideline(['-a', node.address, 'export', '--log', 'mixed', file])).toMatchObject({ code: 0 });
  const lines = readFileSync(file, 'utf8').trim().split('\n');
  expect(keysIn(lines.map((line) => JSON.parse(line)))).toEqual(expected);
  await ann.abort();
});

test('a tail from the latest offset gets a transaction that was open at its start', async () => {
  await node.client.set('late', 'earlier', '1');
  const first = await ann.send('late', { a: 1, b: 2 });
  expect(await node.client.endOffset('late')).toBe(first);
  expect((await callRest(node, 'GET', '/topics/late/records?from=latest')).body.nextOffset).toBe(first);
  const keys = firstKeys(node.client.tail('late', { from: first }), 2);
  await ann.commit();
  expect(await keys).toEqual(['a', 'b']);
});

describe("Kafka's consumers", () => {
  const ends = async (): Promise<{ committed: number; uncommitted: number }> => {
    const topics = [{ name: 'ends', partitions: [{ partition: 0, timestamp: LATEST }] }];
    const { offset } = (await kafka.ask(listOffsets, { topics, isolationLevel: READ_COMMITTED })).topics[0]
      .partitions[0];
    return { committed: offset, uncommitted: await new TopicRequests(kafka, 'ends').offsetAt(LATEST) };
  };
  /** Returns the keys that a fetch gives a consumer, and the consumer's position afterwards. */
  const consumed = async (from: number, maxWaitMs = 0, connection = kafka) => {
    const { errorCode, batches, records, highWatermark } = await new TopicRequests(connection, 'ends').read(from, {
      maxWaitMs,
    });
    const controls = new Set(batches.filter(({ isControl }) => isControl).map(({ baseOffset }) => baseOffset));
    const keys = keysIn(records.filter(({ offset }) => !controls.has(offset)));
    return { errorCode, keys, position: (records.at(-1)?.offset ?? from - 1) + 1, highWatermark };
  };

  test.each(['commit', 'abort'] as const)('reach an end that includes open records after the %s', async (step) => {
    const { offset } = await node.client.set('ends', 'plain', '1');
    const first = await ann.send('ends', { a: 1, b: 2 });
    const during = await ends();
    expect(during.committed).toBe(offset + 1);
    expect(during.uncommitted).toBeGreaterThanOrEqual(first + 2);
    expect(await consumed(offset)).toEqual({
      errorCode: 0,
      keys: ['plain'],
      position: offset + 1,
      highWatermark: offset + 1,
    });
    for (const from of [first, first + 1, during.uncommitted])
      expect(await consumed(from)).toMatchObject({ errorCode: 0, keys: [], position: from });
    expect((await consumed(during.uncommitted + 100)).errorCode).toBe(1);

    const other = await RawKafka.connect(node.kafkaPort);
    const waiting = consumed(during.uncommitted, 20_000, other);
    await ann[step]();
    const { committed: end, uncommitted } = await ends();
    expect([uncommitted, end > during.uncommitted]).toEqual([end, true]);
    const atEnd = { errorCode: 0, position: end, highWatermark: end };
    expect(await consumed(offset + 1)).toEqual({ ...atEnd, keys: step === 'commit' ? ['a', 'b'] : [] });
    expect([await waiting, await consumed(end)]).toEqual([
      { ...atEnd, keys: [] },
      { ...atEnd, keys: [] },
    ]);
    other.close();
  });
});

openTransactionsTest(() => node.kafkaPort);

test("a group's lag reaches 0 before markers, an aborted tail and an open transaction", async () => {
  await ann.send('lag', { committed: 1 });
  await ann.commit();
  await ann.send('lag', { aborted: 1 });
  await ann.abort();
  await ann.send('lag', { open: 1 });
  const stop = new AbortController();
  const keys: string[] = [];
  const consuming = node.client.consume(
    'lag',
    { group: 'g', signal: stop.signal },
    ({ key }) => void keys.push(String(key)),
  );
  await node.caughtUp('g');
  stop.abort();
  await consuming;
  expect([keys, (await callRest(node, 'GET', '/groups/g')).body.lag]).toEqual([['committed'], 0]);
  await ann.abort();
});
