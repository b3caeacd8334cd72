import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Kafka, Partitioners, logLevel } from 'kafkajs';
import { TidelineClient } from '#client';
import { EARLIEST, LATEST, createPartitions, produce } from '#kafka';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests, batchOf, record } from '../kafka/requests.js';
import { NumbersByKey, callRest, during, keysOf, placeOf } from './split-node.js';

const KEYS = keysOf(12);

let node: TestNode;
let raw: RawKafka;
beforeAll(async () => {
  node = await startTestNode();
  raw = await RawKafka.connect(node.kafkaPort);
});
afterAll(async () => {
  raw.close();
  await node.stop();
});

const create = (name: string, partitions = 1) => node.client.createTopic(name, { partitions, view: { kind: 'none' } });
const grow = (name: string, partitions: number) => node.client.alterTopic(name, { partitions });

const recordsIn = async (topic: string): Promise<{ key: string; value: string; partition: number }[]> => {
  const { partitions } = await node.client.describeTopic(topic);
  const pages = partitions.map(async ({ partition }) => {
    const { body } = await callRest(
      node,
      'GET',
      `/topics/${topic}/records?partition=${partition}&from=earliest&limit=1000`,
    );
    return body.records.map(({ key, value }: { key: string; value: unknown }) => ({
      key,
      value: String(value),
      partition,
    }));
  });
  return (await Promise.all(pages)).flat();
};

test.concurrent('tails and groups get the records of each key once and in order, from writers that pipeline across a split', async () => {
  await create('events', 2);
  const writer = await TidelineClient.connect({ addresses: [node.address] });
  const [tailed, streamed, consumed, late] = Array.from({ length: 4 }, () => new NumbersByKey());
  const ending = new AbortController();
  const { signal } = ending;
  const tail = (into: NumbersByKey) =>
    node.client.tail('events', { from: 'earliest', signal }).subscribe(({ key, value }) => into.add(key, value));
  tail(tailed);
  const stream = await fetch(`${node.url}/v1/topics/events/tail?from=earliest`, { signal });
  const streaming = (async () => {
    let text = '';
    for await (const chunk of stream.body!) {
      const lines = (text + Buffer.from(chunk).toString()).split('\n');
      text = lines.pop()!;
      for (const [, key, value] of lines.flatMap((line) => [
        .../^data: .*"key":"([^"]+)".*"value":"?(\d+)/g[Symbol.matchAll](line),
      ]))
        streamed.add(key, value);
    }
  })().catch(() => undefined);
  // The group falls behind, so that it has records of the parents left when the children appear.
  const { promise: isSplit, resolve: split } = withResolvers();
  const consuming = node.client.consume(
    'events',
    { group: 'workers', signal, sessionTimeoutMs: 6000 },
    async ({ key, value }) => {
      if (consumed.count === KEYS.length) await isSplit;
      consumed.add(key, value);
    },
  );

  const pending: Promise<unknown>[] = [];
  const [singly, together, byRest] = await during(
    () => grow('events', 8).then(split),
    async (round) =>
      pending.push(...KEYS.map((key) => writer.append('events', { key: `single-${key}`, value: `${round}` }))),
    async (round) =>
      pending.push(
        writer.append(
          'events',
          KEYS.map((key) => ({ key, value: `${round}` })),
        ),
      ),
    async (round) => {
      const records = KEYS.map((key) => ({ key: `rest-${key}`, value: round }));
      expect((await callRest(node, 'POST', '/topics/events/records', { records })).status).toBeLessThan(300);
    },
  );
  await Promise.all(pending);
  tail(late);
  const total = (singly + together + byRest) * KEYS.length;
  const readers = [tailed, streamed, consumed, late];
  await untilTrue('all records', async () => readers.every(({ count }) => count >= total), 60_000);
  ending.abort();
  await Promise.all([streaming, consuming, writer.close()]);
  expect(readers.map(({ count, disordered }) => ({ count, disordered }))).toEqual(
    readers.map(() => ({ count: total, disordered: [] })),
  );
});

const withResolvers = (): { promise: Promise<void>; resolve: () => void } => {
  let resolve = (): void => undefined;
  return { promise: new Promise<void>((done) => (resolve = done)), resolve: () => resolve() };
};

test.concurrent('a request that is retried after a split gets its first answer, and a new one goes by the new count', async () => {
  await create('retried');
  const records = KEYS.map((key) => ({ key, value: '1' }));
  const send = (idempotencyKey: string) => node.client.append('retried', records, { idempotencyKey });
  const post = () => callRest(node, 'POST', '/topics/retried/records', { records }, { 'idempotency-key': 'by-rest' });
  const [first, firstByRest] = [await send('before'), await post()];
  expect((await callRest(node, 'PATCH', '/topics/retried', { partitions: 4 })).body.partitions).toHaveLength(4);
  expect([await send('before'), (await post()).body]).toEqual([first, firstByRest.body]);
  const after = await send('after');
  expect([after.length, await send('after')]).toEqual([4, after]);
  expect(await recordsIn('retried')).toHaveLength(3 * KEYS.length);
  expect(Math.min(...after.map(({ firstOffset }) => firstOffset))).toBeGreaterThan(first[0].lastOffset + KEYS.length);
});

test.concurrent('the batches of an idempotent Kafka producer with the old count are forwarded once, if the topic has a view', async () => {
  await node.client.createTopic('forwarded');
  const send = async (round: number, index = 0, keys = KEYS, baseSequence = (round - 1) * KEYS.length) => {
    const records = batchOf(
      keys.map((key) => record(`${round}`, { key: Buffer.from(key) })),
      { producerId: 7, producerEpoch: 0, baseSequence },
    );
    const topics = [{ name: 'forwarded', partitions: [{ index, records }] }];
    return (await raw.ask(produce, { acks: -1, timeoutMs: 30_000, topics })).topics[0].partitions[0].errorCode;
  };
  expect(await send(1)).toBe(0);
  await grow('forwarded', 3);
  expect(await Promise.all([send(1), send(2), send(3)])).toEqual([0, 0, 0]);
  expect([await send(2), await send(3)]).toEqual([0, 0]);
  const found = await recordsIn('forwarded');
  expect(found).toHaveLength(3 * KEYS.length);
  expect(found.filter(({ key, value, partition }) => partition !== (value === '1' ? 0 : placeOf(key, 3)))).toEqual([]);
  await untilTrue(
    'the child to admit the producer',
    async () =>
      (await send(
        4,
        1,
        KEYS.filter((key) => placeOf(key, 3) === 1),
        0,
      )) === 0,
  );
});

test.concurrent('without a view, the records of Kafka’s producers stay where they were sent, also during a split', async () => {
  await create('chosen');
  const acknowledged: { key: string; value: string; partition: number }[] = [];
  const sequences = [0, 0];
  const send = async (partition: number, round: number, isIdempotent: boolean) => {
    const [key, value] = [KEYS[round % KEYS.length], `${round}-${isIdempotent}`];
    const producer = isIdempotent ? { producerId: 8, producerEpoch: 0, baseSequence: sequences[partition]++ } : {};
    const records = batchOf([record(value, { key: Buffer.from(key) })], producer);
    const topics = [{ name: 'chosen', partitions: [{ index: partition, records }] }];
    const [answer] = (await raw.ask(produce, { acks: -1, timeoutMs: 30_000, topics })).topics[0].partitions;
    expect(answer.errorCode).toBe(0);
    acknowledged.push({ key, value, partition });
  };
  const kinds = [true, false];
  await during(() => grow('chosen', 2), ...kinds.map((kind) => (round: number) => send(0, round, kind)));
  for (const round of KEYS.keys())
    for (const partition of [0, 1]) await Promise.all(kinds.map((kind) => send(partition, 12_000 + round, kind)));
  const sorted = (records: readonly object[]) => records.map((each) => JSON.stringify(each)).toSorted();
  expect(sorted(await recordsIn('chosen'))).toEqual(sorted(acknowledged));
});

const growByKafka = async (name: string, count: number, assignments: { brokerIds: number[] }[] | null = null) => {
  const request = { topics: [{ name, count, assignments }], timeoutMs: 60_000, validateOnly: false };
  return (await raw.ask(createPartitions, request)).results[0].errorCode;
};

test.concurrent('growth keeps the size that Kafka’s clients were told for each partition, and otherwise that of the topic', async () => {
  await TopicRequests.create(raw, 'sized-by-config', { 'retention.bytes': '1000000' });
  for (const name of ['sized-as-told', 'sized-as-whole'])
    await node.client.createTopic(name, { view: { kind: 'none' }, retention: { ms: null, bytes: 1_000_000 } });
  await Promise.all([grow('sized-by-config', 4), growByKafka('sized-as-told', 4), grow('sized-as-whole', 4)]);
  const topics = ['by-config', 'as-told', 'as-whole'].map((name) => node.client.describeTopic(`sized-${name}`));
  expect((await Promise.all(topics)).map(({ retention }) => retention)).toEqual(
    [4_000_000, 4_000_000, 1_000_000].map((bytes) => ({ ms: null, bytes })),
  );
});

test.concurrent('Kafka’s clients find an added partition at offset 0, and lag counts neither the parent’s nor deleted records', async () => {
  const parent = await TopicRequests.create(raw, 'zero');
  const child = new TopicRequests(raw, 'zero', 1);
  const endsOf = (topic: TopicRequests) => Promise.all([topic.offsetAt(EARLIEST), topic.offsetAt(LATEST)]);
  expect(await endsOf(parent)).toEqual([0, 0]);
  const { baseOffset } = await parent.send(...KEYS.map((key) => record(key)));
  const replicas = { brokerIds: [1] };
  expect([await growByKafka('zero', 2, [replicas, replicas]), await growByKafka('zero', 2, [replicas])]).toEqual([
    39, 0,
  ]);
  expect([await endsOf(parent), await endsOf(child)]).toEqual([
    [0, baseOffset + KEYS.length],
    [0, 0],
  ]);
  expect(await child.read(0)).toMatchObject({ errorCode: 0, logStartOffset: 0, highWatermark: 0 });
  const { baseOffset: first } = await child.send(record('first'));
  expect(await child.read(0)).toMatchObject({ logStartOffset: 0, highWatermark: first + 1, values: ['first'] });

  expect((await callRest(node, 'PUT', '/groups/zero/offsets', { topic: 'zero', to: 'earliest' })).status).toBe(200);
  const lags = async (): Promise<number[]> =>
    (await callRest(node, 'GET', '/groups/zero')).body.partitions.map(({ lag }: { lag: number }) => lag);
  expect((await lags())[1]).toBeLessThan(KEYS.length / 2);
  await callRest(node, 'POST', '/topics/zero/trim', { before: 'latest' });
  expect(await lags()).toEqual([0, 0]);
  expect([(await parent.read(0)).errorCode, await parent.offsetAt(EARLIEST)]).toEqual([1, baseOffset + KEYS.length]);
});

test.concurrent('a kafkajs group that begins at the end skips no record of a child', async () => {
  const kafka = new Kafka({
    brokers: [`127.0.0.1:${node.kafkaPort}`],
    logLevel: logLevel.NOTHING,
    connectionTimeout: 30_000,
  });
  await create('kafka');
  const [admin, consumer] = [
    kafka.admin(),
    kafka.consumer({ groupId: 'kafka', heartbeatInterval: 200, maxWaitTimeInMs: 200 }),
  ];
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await Promise.all([admin.connect(), producer.connect(), consumer.connect()]);
  const send = (round: number) =>
    producer.send({ topic: 'kafka', messages: KEYS.map((key) => ({ key, value: `${round}` })) });
  await send(1);
  await admin.setOffsets({ groupId: 'kafka', topic: 'kafka', partitions: [{ partition: 0, offset: '1' }] });
  await admin.createPartitions({ topicPartitions: [{ topic: 'kafka', count: 4 }], timeout: 60_000 });
  await send(2);
  const consumed = new NumbersByKey();
  await consumer.subscribe({ topic: 'kafka' });
  await consumer.run({ eachMessage: async ({ message }) => consumed.add(message.key, message.value) });
  await untilTrue('all records', async () => consumed.count >= 2 * KEYS.length, 60_000);
  await Promise.all([admin.disconnect(), producer.disconnect(), consumer.disconnect()]);
  expect([consumed.count, consumed.disordered]).toEqual([2 * KEYS.length, []]);
});

test.concurrent('a count that is lower or no multiple is refused with the nearest, unless order is given up', async () => {
  await create('counts', 4);
  await expect(grow('counts', 2)).rejects.toThrow('cannot have fewer: 8 would work');
  await expect(grow('counts', 10)).rejects.toThrow('8 or 12 would work');
  const ask = async (count: number, validateOnly: boolean) =>
    (
      await raw.ask(createPartitions, {
        topics: [{ name: 'counts', count, assignments: null }],
        timeoutMs: 60_000,
        validateOnly,
      })
    ).results[0].errorCode;
  expect([await ask(4, false), await ask(6, true)]).toEqual([37, 0]);
  expect((await node.client.describeTopic('counts')).nextPartitions).toBeUndefined();
  expect(await ask(5, false)).toBe(0);
  expect((await node.client.describeTopic('counts')).splits).toMatchObject([{ from: 4, to: 5, keys: 'unordered' }]);
  await expect(grow('counts', 10)).rejects.toThrow('has just gained partitions');
});

test.concurrent('each expiry arrives once while its source and its target gain partitions', async () => {
  await create('gone', 2);
  await node.client.createTopic('brief', { expiredTo: 'gone' });
  const [rounds] = await during(
    () => Promise.all([node.client.alterTopic('gone', { partitions: 3, unordered: true }), grow('brief', 2)]),
    (round) => node.client.set('brief', `brief-${round}`, `${round}`, { ttlMs: 10 + (round % 10) * 20 }),
  );
  await untilTrue('all expiries', async () => (await recordsIn('gone')).length >= rounds);
  const arrived = await recordsIn('gone');
  expect(arrived.map(({ key }) => key).sort()).toEqual(
    keysOf(rounds + 1, 'brief')
      .slice(1)
      .sort(),
  );
  expect(arrived.filter(({ key, partition }) => ![2, 3].some((count) => placeOf(key, count) === partition))).toEqual(
    [],
  );
});

test.concurrent('a trim after a split empties parents and children, keeps the entries, and lets tails and groups go on', async () => {
  const { client } = node;
  await client.createTopic('trimmed', { retention: { ms: 3_600_000, bytes: null } });
  const write = (value: string) =>
    client.append(
      'trimmed',
      KEYS.map((key) => ({ key, value })),
    );
  await write('before');
  await grow('trimmed', 4);
  await client.append('trimmed', { key: KEYS.find((key) => placeOf(key, 4) === 1)!, value: 'before' });
  const trimmed = await callRest(node, 'POST', '/topics/trimmed/trim', { before: 'latest' });
  expect([trimmed.body.partitions.length, await recordsIn('trimmed')]).toEqual([4, []]);
  const { entries } = await client.scan('trimmed');
  expect(entries.map(({ value }) => String(value))).toEqual(KEYS.map(() => 'before'));

  await write('1');
  const [tailed, consumed] = [new NumbersByKey(), new NumbersByKey()];
  const ending = new AbortController();
  const { signal } = ending;
  client.tail('trimmed', { from: 'earliest', signal }).subscribe(({ key, value }) => tailed.add(key, value));
  const consuming = client.consume('trimmed', { group: 'after-trim', signal }, ({ key, value }) =>
    consumed.add(key, value),
  );
  await untilTrue('all records', async () => Math.min(tailed.count, consumed.count) >= KEYS.length, 60_000);
  ending.abort();
  await consuming;
  for (const { count, disordered } of [tailed, consumed]) expect([count, disordered]).toEqual([KEYS.length, []]);
});
