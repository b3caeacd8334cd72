import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { partitionOf } from '#kernel';
import { count, events, sum, table } from '#views';
import { ScriptedBroker, type ScriptedPartition } from '../../../libs/kafka-log/src/testing/index.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';

const totalOf = (topic: string) =>
  table<number>(topic)
    .aggregate({ rows: count(), total: sum((number) => number) })
    .view({ name: `${topic}-total`, version: 1 });

let broker: ScriptedBroker;
let node: TestNode;
let scattered: ScriptedPartition[];
let prices: ScriptedPartition;

const startedMs = Date.now();
const record = (key: string, value: number | null, afterMs = 0) => ({
  key: Buffer.from(key),
  value: value === null ? null : Buffer.from(String(value)),
  timestamp: startedMs + afterMs,
});
/** Returns the key's usual partition, or one of those after it. */
const partitionFor = (key: string, beyond: number): ScriptedPartition =>
  scattered[(partitionOf(Buffer.from(key), 3) + beyond) % 3];
const total = (topic: string): Promise<unknown> => node.client.view(`${topic}-total`).get('all');

beforeAll(async () => {
  broker = await ScriptedBroker.start();
  scattered = broker.create('scattered', 3);
  [prices] = broker.create('prices', 1);
  for (const key of ['moved', 'gone', 'stays']) partitionFor(key, 1).append(record(key, 1, -60_000));
  partitionFor('moved', 0).append(record('moved', 10));
  partitionFor('gone', 0).append(record('gone', null));
  const options = { kafka: `127.0.0.1:${broker.address.port}`, 'kafka-topics': 'scattered,prices' };
  node = await startTestNode({ views: [totalOf('scattered'), totalOf('prices')], options });
});
afterAll(async () => {
  await node.stop();
  await broker.close();
});

test('of a key in several partitions the latest record counts, also a tombstone', async () => {
  expect(await total('scattered')).toEqual({ rows: 2, total: 11 });
  partitionFor('stays', 2).append(record('stays', null, 1));
  partitionFor('gone', 2).append(record('gone', 100, 1));
  broker.changed();
  expect(await total('scattered')).toEqual({ rows: 2, total: 110 });
});

test('after an unclean election the view loses the records that the log has lost', async () => {
  prices.append(record('tea', 1));
  const { end } = prices;
  prices.append(record('tea', 20), record('lost', 300));
  broker.changed();
  expect(await total('prices')).toEqual({ rows: 2, total: 320 });
  prices.electUncleanly(end);
  const source = (): Promise<unknown> => node.client.view('prices').get('tea');
  await untilTrue('the rebuilt source', async () => (await source().catch(() => null)) === 1);
  expect(await total('prices')).toEqual({ rows: 1, total: 1 });
});

test('a stream is rejected if its source or its target is in the other Kafka', async () => {
  const views = [
    events('prices').to('default', { name: 'in', version: 1 }),
    events('default').to('scattered', { name: 'out', version: 1 }),
  ];
  const options = {
    kafka: `127.0.0.1:${broker.address.port}`,
    'kafka-topics': 'scattered,prices',
    'log-level': 'fatal',
  };
  for (const view of views) await expect(startTestNode({ views: [view], options })).rejects.toThrow(/of another Kafka/);
});
