import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { EARLIEST, LATEST } from '#kafka';
import { table } from '#views';
import { main } from '../../../apps/cli/src/main.js';
import { RespClient } from '../../support/resp-client.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from './raw-kafka.js';
import { TopicRequests, record } from './requests.js';

const WEEK = '604800000';
const SHORT_HISTORY = { 'max.compaction.lag.ms': '1000' };

const rows = table<number>('purged')
  .map((value) => 2 * value)
  .view({ name: 'rows', version: 1 });

let node: TestNode;
const connections: RawKafka[] = [];
beforeAll(async () => {
  node = await startTestNode({ topics: ['purged'], views: [rows], options: { 'resp-databases': 'default,total' } });
});
afterAll(async () => {
  for (const kafka of connections) kafka.close();
  await node.stop();
});

const connect = async (): Promise<RawKafka> => {
  const kafka = await RawKafka.connect(node.kafkaPort);
  connections.push(kafka);
  return kafka;
};

const create = async (name: string, configs: Readonly<Record<string, string>>): Promise<TopicRequests> =>
  TopicRequests.create(await connect(), name, configs);

const keyed = (key: string, value: string | null = '1') => record(value, { key: Buffer.from(key) });

/** Returns the keys that a consumer gets between the earliest and the latest offset. A transaction marker would be among them. */
const keysOf = async (topic: TopicRequests): Promise<string[]> => {
  const keys: string[] = [];
  for (let [next, end] = [await topic.offsetAt(EARLIEST), await topic.offsetAt(LATEST)]; next < end;) {
    const { records, errorCode } = await topic.read(next);
    if (errorCode === 1) return keysOf(topic);
    keys.push(...records.filter(({ offset }) => offset >= next).map(({ key }) => String(key)));
    next = records.at(-1)!.offset + 1;
  }
  return keys;
};

const entriesOf = async (view: string): Promise<string[]> => {
  const keys = [];
  for await (const { key } of node.client.entries(view)) keys.push(String(key));
  return keys;
};

const untilKeys = (topic: TopicRequests, keys: readonly string[]): Promise<void> =>
  untilTrue(`the keys [${keys.join()}]`, async () => String(await keysOf(topic)) === String(keys), 30_000);

test.concurrent('entries follow a raised retention and the policy compact', async () => {
  const topic = await create('raised', { 'cleanup.policy': 'compact,delete', 'retention.ms': '600000' });
  await topic.send(keyed('a'));
  const expiry = async (): Promise<number | null> => (await node.client.get('raised', 'a'))!.expiresAt;
  const writtenAt = (await expiry())! - 600_000;
  expect(await topic.configure({ 'retention.ms': WEEK })).toMatchObject({ errorCode: 0 });
  expect(await expiry()).toBe(writtenAt + Number(WEEK));
  await topic.configure({ 'cleanup.policy': 'compact' });
  expect(await expiry()).toBeNull();
  expect(await node.client.describeTopic('raised')).toMatchObject({
    view: { defaultTtlMs: null },
    retention: { ms: 3_600_000 },
  });
});

test.concurrent('what a short retention has removed stays removed, for consumers, reads and derived views', async () => {
  await node.client.alterTopic('purged', { compact: true });
  const topic = new TopicRequests(await connect(), 'purged');
  const { baseOffset } = await topic.send(keyed('a'), keyed('b'), keyed('c', null));
  const counted = async (): Promise<unknown> => (await entriesOf('rows')).length;
  await untilTrue('the derived view', async () => (await counted().catch(() => 0)) === 2);
  await topic.configure({ 'cleanup.policy': 'delete', 'retention.ms': '1' });
  await untilTrue('the expiry', async () => (await entriesOf('purged')).length === 0);
  await topic.configure({ 'cleanup.policy': 'compact' });
  expect([await topic.offsetAt(EARLIEST), await topic.offsetAt(LATEST)]).toEqual([baseOffset + 3, baseOffset + 3]);
  await untilTrue('the derived view to be empty', async () => (await counted()) === 0);
  await topic.send(keyed('d'));
  expect([await keysOf(topic), await entriesOf('purged')]).toEqual([['d'], ['d']]);
});

test.concurrent.each(['v', null])(
  'when the last record, with the value %s, has expired, the earliest offset is the latest, where a consumer stays in range',
  async (value) => {
    const topic = await create(`windows-${value}`, { 'cleanup.policy': 'compact,delete', 'retention.ms': '500' });
    const end = (await topic.send(keyed('a'), keyed('b', value))).baseOffset + 2;
    await untilTrue('the deletion', async () => {
      const keys = await keysOf(topic);
      expect([[], ['b'], ['a', 'b']]).toContainEqual(keys);
      return keys.length === 0;
    });
    expect([await topic.offsetAt(EARLIEST), await topic.offsetAt(LATEST)]).toEqual([end, end]);
    expect(await topic.read(end)).toMatchObject({ errorCode: 0, records: [] });
    // A consumer that was told 0 before the deletion would otherwise stay there, and never reach the end.
    expect(await topic.read(0)).toMatchObject({ errorCode: 1 });
  },
);

test.concurrent('DeleteRecords deletes records from before the history, with their entries', async () => {
  const topic = await create('deleted', { 'cleanup.policy': 'compact,delete', ...SHORT_HISTORY });
  const { baseOffset } = await topic.send(keyed('a'), keyed('a'), keyed('b'), keyed('c'));
  await untilKeys(topic, ['a', 'b', 'c']);
  expect(await topic.deleteBefore(baseOffset + 3)).toMatchObject({ errorCode: 0, lowWatermark: baseOffset + 3 });
  expect([await keysOf(topic), await entriesOf('deleted')]).toEqual([['c'], ['c']]);
});

test.concurrent('Redis reads and deletes the empty key of a compacted topic', async () => {
  const topic = await create('total', { 'cleanup.policy': 'compact' });
  await topic.send(keyed('', '7'));
  const redis = await RespClient.connect(node.redisPort);
  try {
    await redis.ask(['SELECT', '1']);
    expect([String(await redis.ask(['GET', ''])), await redis.ask(['DEL', ''])]).toEqual(['7', 1]);
  } finally {
    redis.close();
  }
  expect((await topic.read(1)).values).toEqual(['7', undefined]);
});

test('the command line names the retention.ms that goes on ending keys within a longer history', async () => {
  await create('described', { 'cleanup.policy': 'compact,delete', 'retention.ms': '15000' });
  const printed = jest.spyOn(console, 'log').mockImplementation(() => undefined);
  await main([
    'node',
    'tideline',
    'topic',
    'alter',
    'described',
    '--compact',
    '--retention',
    '7d',
    '--address',
    node.address,
    '--http',
    new URL(node.url).host,
  ]);
  const text = printed.mock.calls.join('\n');
  printed.mockRestore();
  expect(text).toContain("kept until it expires, 15s after its write (Kafka's config retention.ms)");
});
