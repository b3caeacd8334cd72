import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { EARLIEST, LATEST } from '#kafka';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests } from '../kafka/requests.js';
import { keysOf, placeOf } from './split-node.js';

const KEYS = keysOf(16);
const [MOVED, ALSO_MOVED] = KEYS.filter((key) => placeOf(key, 2) === 1);
const SHORT_HISTORY = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '1000' };

let node: TestNode;
const connections: RawKafka[] = [];
beforeAll(async () => void (node = await startTestNode()));
afterAll(async () => {
  for (const kafka of connections) kafka.close();
  await node.stop();
});

const connect = async (): Promise<RawKafka> => {
  const kafka = await RawKafka.connect(node.kafkaPort);
  connections.push(kafka);
  return kafka;
};
const partitionsOf = async (name: string): Promise<TopicRequests[]> => {
  const kafka = await connect();
  return [0, 1].map((partition) => new TopicRequests(kafka, name, partition));
};
const write = (topic: string, keys: readonly string[], value: string | null) =>
  node.client.append(
    topic,
    keys.map((key) => ({ key, value, headers: { round: value ?? 'last' } })),
  );
const grow = (topic: string) => node.client.alterTopic(topic, { partitions: 2 });

/** Returns what a Kafka consumer gets of a partition, as `key=value` and the value of the first header. */
const shownBy = async (partition: TopicRequests): Promise<string[]> => {
  const shown: string[] = [];
  for (let [next, end] = [await partition.offsetAt(EARLIEST), await partition.offsetAt(LATEST)]; next < end;) {
    const { records, errorCode } = await partition.read(next);
    if (errorCode === 1) return shownBy(partition);
    for (const { key, value, headers, offset } of records)
      if (offset >= next) shown.push(`${String(key)}=${String(value)} ${String(headers[0]?.value)}`);
    next = records.at(-1)!.offset + 1;
  }
  return shown;
};
const untilShown = async (partitions: TopicRequests[], expected: string[][]): Promise<void> => {
  let shown: string[][] = [];
  const isAsExpected = async () =>
    JSON.stringify((shown = await Promise.all(partitions.map(shownBy)))) === JSON.stringify(expected);
  await untilTrue('the records', isAsExpected, 30_000).catch(() => undefined);
  expect(shown).toEqual(expected);
};
const first = (keys: readonly string[]): string[] => keys.map((key) => `${key}=1 1`);
const without = (...gone: string[]): string[] => KEYS.filter((key) => !gone.includes(key));

test.concurrent.each(['before', 'after'])(
  'a topic that is compacted %s its split keeps its records in place, until a child replaces them',
  async (when) => {
    const topic = await (when === 'before'
      ? TopicRequests.create(await connect(), when, SHORT_HISTORY)
      : node.client.createTopic(when).then(async () => new TopicRequests(await connect(), when)));
    await write(when, KEYS, '1');
    await write(when, [ALSO_MOVED], null);
    await grow(when);
    await write(when, [MOVED], '2');
    if (when === 'after') await node.client.alterTopic(when, { compact: true, retention: { ms: 1000, bytes: null } });
    const partitions = await partitionsOf(topic.name);
    await untilShown(partitions, [[...first(without(MOVED, ALSO_MOVED)), `${ALSO_MOVED}=null last`], [`${MOVED}=2 2`]]);

    const tailed: string[] = [];
    for await (const { key } of node.client.tail(when, { from: 'earliest' }))
      if (tailed.push(String(key)) === KEYS.length) break;
    expect(tailed).toEqual([...without(MOVED, ALSO_MOVED), ALSO_MOVED, MOVED]);
    const ending = new AbortController();
    const consumed: string[] = [];
    await node.client.consume(when, { group: when, signal: ending.signal, sessionTimeoutMs: 6000 }, ({ key }) => {
      if (consumed.push(String(key)) === KEYS.length) ending.abort();
    });
    expect(consumed).toEqual(tailed);
  },
);

test.concurrent('DeleteRecords takes the entries of the records that a partition shows, whichever view has them', async () => {
  await TopicRequests.create(await connect(), 'deleted', { ...SHORT_HISTORY, 'cleanup.policy': 'compact,delete' });
  const entries = async (): Promise<string[]> =>
    (await node.client.scan('deleted')).entries.map(({ key }) => String(key)).toSorted();
  await write('deleted', KEYS, '1');
  await grow('deleted');
  const [parent, child] = await partitionsOf('deleted');
  await write('deleted', [MOVED], '2');
  expect(await child.deleteBefore(-1)).toMatchObject({ errorCode: 0 });
  expect(await entries()).toEqual(without(MOVED).toSorted());
  await untilShown([parent, child], [first(without(MOVED)), []]);
  await write('deleted', [MOVED], '3');
  expect(await parent.deleteBefore(-1)).toMatchObject({ errorCode: 0 });
  expect(await entries()).toEqual([MOVED]);
  await untilShown([parent, child], [[], [`${MOVED}=3 3`]]);
});

test.concurrent("a retention removes a parent's records also from its child, and leaves the child's earliest offset alone", async () => {
  const topic = await TopicRequests.create(await connect(), 'expired', SHORT_HISTORY);
  await write('expired', [MOVED, ALSO_MOVED], '1');
  await grow('expired');
  const [parent, child] = await partitionsOf('expired');
  await topic.configure({ 'cleanup.policy': 'compact,delete', 'retention.ms': '1' });
  await untilShown([parent, child], [[], []]);
  await topic.configure({ 'cleanup.policy': 'compact' });
  expect(await parent.offsetAt(EARLIEST)).toBe(await parent.offsetAt(LATEST));
  expect([await child.offsetAt(EARLIEST), (await node.client.scan('expired')).entries]).toEqual([0, []]);
});
