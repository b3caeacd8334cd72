import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { NestFactory } from '@nestjs/core';
import { Kafka, Partitioners, logLevel } from 'kafkajs';
import request from 'supertest';
import type { Cluster } from '#api';
import { StreamDefinition, isViewDeclaration } from '#views';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { runPage } from '../../recipes/page.js';
import { SQL, expectedOf, sorted, type Recipe } from '../../recipes/reference.js';
import { shopWrites } from '../../recipes/shop.js';
import { reservePorts, type ReservedPorts } from '../../support/free-ports.js';
import { KafkaBrokers, hasKafkaBroker } from '../../support/kafka-brokers.js';
import { SHORT_LIVED_JAVA } from '../../support/short-life-flags.js';
import { KafkaTopics } from '../../support/kafka-topics.js';
import { startTestNode, type TestNode, type TestNodeOptions } from '../../support/test-node.js';
import type { Sent, TimedWrite } from '../../support/timed-writes.js';
import { untilTrue } from '../../support/until-true.js';
import { shopModules } from './shop-application.js';

const HOUR_MS = 3_600_000;
const WAIT_MS_MAX = 60_000;
const KAFKA_PARTITIONS = 3;
const RECIPES = Object.keys(SQL) as Recipe[];
const SHOP_TOPICS = ['customers', 'orders', 'carts', 'abandoned-carts', 'reminders'];

let ports: ReservedPorts;
let brokers: KafkaBrokers;
let kafka: KafkaTopics;

const topicsAt = (addresses: string): KafkaTopics => {
  const topics = new KafkaTopics(addresses);
  cleanups.push(() => topics.close());
  return topics;
};

const startNode = async (options: TestNodeOptions): Promise<TestNode> => {
  const node = await startTestNode(options);
  cleanups.push(() => node.stop());
  return node;
};

/** Creates the followed topics, and returns the options of a node. */
const prepareKafka = async (
  followed: readonly string[],
  published: readonly string[],
): Promise<Record<string, string>> => {
  await kafka.create(followed, KAFKA_PARTITIONS);
  cleanups.push(() => kafka.delete([...followed, ...published]));
  return { kafka: brokers.addresses, 'kafka-follow': followed.join(), 'kafka-publish': published.join() };
};

/** Writes records as another team's producer would, without Tideline's header for the type. */
const produce = async (writes: readonly TimedWrite[]): Promise<void> => {
  const client = new Kafka({ brokers: [brokers.addresses], logLevel: logLevel.NOTHING });
  const producer = client.producer({ createPartitioner: Partitioners.LegacyPartitioner });
  cleanups.push(() => producer.disconnect());
  await producer.connect();
  for (const topic of new Set(writes.map((write) => write.topic))) {
    // This waits for the leaders of all partitions. Otherwise kafkajs might repeat records that some of them have taken.
    await kafka.take(topic);
    const messages = writes
      .filter((write) => write.topic === topic)
      .map(({ at, key, value }) => ({ key, value: JSON.stringify(value), timestamp: String(at) }));
    await producer.send({ topic, messages });
  }
};

/** Returns a topic's records, each key's in their order. If fewer than `count` arrive, the caller's comparison shows the missing ones. */
const recordsIn = async (topics: KafkaTopics, topic: string, count = 0): Promise<Sent[]> => {
  const found: Awaited<ReturnType<KafkaTopics['take']>> = [];
  const deadlineMs = performance.now() + WAIT_MS_MAX;
  await untilTrue(
    topic,
    async () => found.push(...(await topics.take(topic))) >= count || performance.now() > deadlineMs,
    Infinity,
  );
  return found
    .map(({ key, type, value }) => ({ key: String(key), type, value: JSON.parse(String(value)) }))
    .sort((a, b) => a.key.localeCompare(b.key));
};

/** Runs a day of the shop's own Nest application, and returns its node. */
const runShop = async (options: Readonly<Record<string, string>>): Promise<TestNode> => {
  const env = { TIDELINE_ADDRESS: '' };
  const load = shopModules(env);
  const views = load('./views.js');
  const node = await startNode({ views: Object.values(views), options });
  env.TIDELINE_ADDRESS = node.address;
  const app = await NestFactory.create(load('./app.module.js').AppModule, { logger: ['error'], abortOnError: false });
  cleanups.push(() => app.close());
  const shop = request(await app.listen(0, '127.0.0.1'));
  const lines = [{ product: 'tea', quantity: 2 }];
  for (const customer of ['ann', 'bob', 'cy']) await shop.put(`/carts/${customer}`).send({ lines }).expect(200);
  for (const [n, customer] of ['ann', 'cy', 'ann', 'dag', 'ann'].entries()) {
    await shop.post(`/orders/o${n}`).send({ customer, lines }).expect(201);
    await shop.post(`/orders/o${n}`).send({ customer, lines }).expect(409);
    const payments = await Promise.all([1, 2, 3].map(() => shop.post(`/orders/o${n}/payment`)));
    expect(payments.map(({ status }) => status).sort()).toEqual([201, 409, 409]);
    const name = `${customer} ${n}`;
    await shop.put(`/customers/${customer}`).send({ name }).expect(200);
    await shop.get(`/orders/o${n}`).expect({ customer, name, lines, cents: 900, status: 'paid' });
  }
  expect(await node.client.view(views.revenue).get('ann')).toEqual({ customer: 'ann', orders: 3, cents: 2_700 });
  expect(await node.client.view(views.topProducts).get('all')).toEqual({ best: [{ product: 'tea', sold: 10 }] });
  await node.advance('30m');
  await node.caughtUp('reminders');
  return node;
};

if (hasKafkaBroker) {
  beforeAll(async () => {
    ports = await reservePorts(1);
    brokers = await KafkaBrokers.start(ports.basePort, {
      extra: { 'offsets.topic.num.partitions': 1 },
      javaOptions: SHORT_LIVED_JAVA,
    });
  });
  beforeEach(() => {
    kafka = topicsAt(brokers.addresses);
  });
  afterAll(async () => {
    await brokers?.remove();
    ports.release();
  });

  test('the shop gives the same answers and records on Kafka as on topics of its own', async () => {
    const own = topicsAt(`127.0.0.1:${(await runShop({})).kafkaPort}`);
    await runShop({ ...(await prepareKafka(SHOP_TOPICS.slice(0, 1), SHOP_TOPICS.slice(1))), 'kafka-write': 'true' });
    for (const topic of SHOP_TOPICS) {
      const expected = await recordsIn(own, topic);
      expect(expected).not.toEqual([]);
      expect({ [topic]: await recordsIn(kafka, topic, expected.length) }).toEqual({ [topic]: expected });
    }
  });

  // test/recipes holds the streams to the same records on Tideline's own topics.
  test.each([{}, { partitions: 4 }])(
    'every stream of the manual sends the records that SQLite finds, from Kafka to Kafka: %j',
    async (settings) => {
      const opening = (Math.floor(Date.now() / HOUR_MS) - 4) * HOUR_MS;
      const writes = shopWrites(Number(process.env['SIM_SEED'] ?? 1), opening, opening + 2 * HOUR_MS);
      const page = runPage(settings);
      const targetOf = (recipe: Recipe): string => new StreamDefinition(page[recipe].stream).target;
      const targets = new Map(RECIPES.map((recipe) => [targetOf(recipe), expectedOf(recipe, writes)]));
      const options = await prepareKafka([...new Set(writes.map(({ topic }) => topic))], [...targets.keys()]);
      await produce(writes);
      const topics = [...targets.keys()].filter((name) => name !== 'visits' && name !== 'all-orders');
      const node = await startNode({ views: Object.values(page).filter(isViewDeclaration), topics, options });
      for (const [topic, expected] of targets)
        expect({ [topic]: sorted(await recordsIn(kafka, topic, expected.length)) }).toEqual({ [topic]: expected });
      const { problems } = (await (await fetch(`${node.url}/v1/cluster`)).json()) as Cluster;
      expect(problems).toEqual([]);
      for (const topic of targets.keys()) expect(await recordsIn(kafka, topic)).toEqual([]);
    },
  );
} else test.skip('a real Kafka needs Java, and its libraries in the local Maven repository', () => undefined);
