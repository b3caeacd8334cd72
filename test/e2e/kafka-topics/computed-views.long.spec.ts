import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { KafkaCommandLog } from '#kafka-log';
import { DeclaredTopics, count, events, fold } from '#views';
import { ScriptedPartition } from '../../../libs/kafka-log/src/testing/index.js';
import { untilTrue } from '../../support/until-true.js';
import {
  broker,
  closeAll,
  counted,
  first,
  openBroker,
  pay,
  payments,
  release,
  second,
  trim,
  viewless,
} from './counting-nodes.js';

beforeEach(openBroker);
afterEach(closeAll);

test('after Kafka has trimmed, a new node takes the states of another, and a new version is rejected', async () => {
  trim(await counted());
  await second.start(release(1));
  await second.counts(3);
  await second.start(release(2));
  await second.refuses(/version 2 would forget/);
  expect(second.problems).toEqual(['view-rejected count', 'view-rejected totals']);
});

test('an added partition is read, and a key that has moved there is reported', async () => {
  await counted();
  const added = new ScriptedPartition();
  broker.topics.get('payments')!.partitions.push(added);
  pay(added);
  await first.app!.get(KafkaCommandLog).barrier({ topic: 'payments', partition: 1 });
  await first.until('views/count/entries/all', /^{"n":4}$/);
  await untilTrue('the report', async () => first.problems.length > 0);
  expect(first.problems).toEqual(['view-keys-moved totals']);
});

test('a moved key is reported even if its event stores nothing for lack of the state', async () => {
  const partitions = broker.create('payments', 2);
  const paid = (n: number, { cents }: { cents: number }): number | undefined => (n + cents < 0 ? undefined : n + cents);
  pay(partitions[0], 1, { cents: -1 });
  await first.start([fold(payments, { name: 'totals', version: 1, initial: 0, on: { paid } })]);
  await first.until('views/totals/entries/ann', /unknown-entry/);
  pay(partitions[1]);
  await first.until('views/totals/entries/ann', /^1$/);
  expect(first.problems).toEqual(['view-keys-moved totals']);
});

test("typed readers give a record without a type the topic's only event, and a view without a declaration lists it", async () => {
  pay(broker.create('payments', 1)[0]);
  await first.start([events('payments', 'paid').aggregate({ n: count() }).view({ name: 'count', version: 1 })]);
  await first.until('views/count/dead-letters', /tideline-type/);
  const client = await TidelineClient.connect({ addresses: [`127.0.0.1:${first.port + 1}`] });
  const record = await new Promise((resolve, reject) => {
    client
      .topic(payments)
      .consume({ group: 'mailer', types: ['paid'] }, resolve)
      .catch(reject);
  });
  await client.close();
  expect(record).toMatchObject({ type: 'paid', value: { cents: 1 } });
});

test('a topic of ours that hides one of Kafka is reported, with the way out', async () => {
  broker.create('payments', 1);
  await first.start([payments], { kafka: null, 'kafka-topics': null });
  await first.until('topics', /"payments"/);
  await first.start([payments]);
  await first.until('cluster', /kafka-topic-hidden.*--kafka-follow payments:earliest/);
});

test.each(['retention.ms', 'retention.bytes'])("Debezium's rows under %s are reported", async (limit) => {
  const [partition] = broker.create('payments', 1, { 'cleanup.policy': 'delete', [limit]: '8000' });
  pay(partition, 1, { before: null, after: { id: 1 }, source: { connector: 'postgresql' }, op: 'c' });
  await first.start([]);
  await first.until('cluster', /kafka-rows-expire.*cleanup.policy=compact/);
});

test('without a view of the topic, ten times the keys and tombstones take no more memory', async () => {
  const partitions = broker.create('payments', 2);
  await first.start([release(1, {}, viewless)[1]], { 'kafka-write': 'true' });
  const bytesAfter = async (from: number, to: number): Promise<number> => {
    const keys = Array.from({ length: to - from }, (_, n) => Buffer.from(`k${from + n}`));
    partitions[0].append(...keys.map((key) => ({ key, value: Buffer.from('{"cents":1}') })));
    partitions[1].append(...keys.map((key) => ({ key })));
    broker.changed();
    await first.until('views/count/entries/all', new RegExp(`^{"n":${to}}$`));
    return first.host.viewBytes;
  };
  const bytes = await bytesAfter(0, 1_000);
  expect(await bytesAfter(1_000, 10_000)).toBeLessThan(bytes + 9_000);
  const hosted = [...first.host.hosted.values()].flatMap((view) => view.partitions);
  expect(hosted.filter((each) => each?.origin?.deletions.size)).toHaveLength(0);
  const body = JSON.stringify({ records: [{ key: 'k1', type: 'paid', value: { cents: 1 } }] });
  await first.ask('topics/payments/records', { method: 'POST', headers: { 'content-type': 'application/json' }, body });
  expect(await first.ask('views/count/entries/all')).toBe('{"n":10001}');
});

test("a later declaration drops the topic's view, and its removal brings the view back", async () => {
  await counted();
  const declared = first.app!.get(DeclaredTopics);
  declared.byName = new Map([['payments', viewless]]);
  expect(first.host.hosted.has('payments')).toBe(false);
  await first.counts(3);
  declared.byName = new Map();
  await first.until('views/payments/entries/ann', /^{"cents":1}$/);
});

test('an aggregate that waits for memory is reported by its name, and a read gets the cause', async () => {
  const partition = await counted();
  const { derived, memory, hosted } = first.host;
  derived['feedMemory'].bytes = 2 ** 40;
  await untilTrue('full memory', async () => memory.error !== null);
  pay(partition);
  await untilTrue('the stall', async () => first.problems.includes('view-stalled count'));
  pay(partition);
  expect(await first.ask('views/count/entries/all')).toContain('--memory allows');
  expect(
    [...hosted.problems.map(({ detail }) => detail), ...hosted.health.map(({ problem }) => problem)].join(),
  ).not.toContain('__tideline');
});
