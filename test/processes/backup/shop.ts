/** The data that the tests of backups write, and the answers that every door gives about it. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ClientProxyFactory, Transport } from '@nestjs/microservices';
import { Kafka, logLevel } from 'kafkajs';
import { firstValueFrom } from 'rxjs';
import { TidelineClient } from '#client';
import { asNodeId, type GroupId } from '#kernel';
import { groupDirectoryName } from '#storage';
import { GrpcClient } from '../../e2e/grpc/grpc-client.js';
import { RespClient } from '../../support/resp-client.js';
import { untilTrue } from '../../support/until-true.js';

const VIEWS = `
import { Apply, View, count, events, sum, table } from 'tideline/views';

@View({ topic: 'orders', name: 'order-totals', version: 1 })
export class OrderTotals {
  @Apply('item-added')
  itemAdded(total, { value }) {
    if (!Number.isSafeInteger(value.cents)) throw new RangeError('no price');
    return { cents: (total?.cents ?? 0) + value.cents };
  }
}

export const revenue = table('orders')
  .groupBy((order) => ({ customer: order.customer }))
  .aggregate({ cents: sum((order) => Number(order.cents) || 0) })
  .view({ name: 'revenue', version: 1 });

// The padding of trimAway has no customer, and as dead letters its 16 MiB would halt the view.
export const itemsSold = events('orders')
  .filter((order) => order.customer !== undefined)
  .groupBy((order) => ({ customer: order.customer }))
  .aggregate({ items: count() })
  .view({ name: 'items-sold', version: 1 });
`;

/** Returns the options of a node with the shop's views, whose logs are trimmed soon. */
export const shopOptions = (folder: string): Record<string, string> => {
  writeFileSync(join(folder, 'views.ts'), VIEWS);
  const topics = 'default,orders:3';
  return {
    topics,
    views: join(folder, 'views.ts'),
    'segment-bytes': '2MiB',
    'request-bytes-max': '1536KiB',
    'snapshot-interval-ms': '1000',
  };
};

export const argsOf = (options: Readonly<Record<string, string>>): string[] =>
  Object.entries(options).map(([name, value]) => `--${name}=${value}`);

export const range = (count: number): number[] => Array.from({ length: count }, (_, n) => n);

// oxlint-disable-next-line typescript/no-explicit-any
export type Json = any;

export const rest = async (port: number, method: string, path: string, body?: unknown): Promise<Json> => {
  const json = body !== undefined && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const response = await fetch(`http://127.0.0.1:${port}/v1${path}`, { method, ...json });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
  return text === '' ? null : JSON.parse(text);
};

export const withClient = async <T>(port: number, use: (client: TidelineClient) => Promise<T>): Promise<T> => {
  const client = await TidelineClient.connect({ addresses: [`127.0.0.1:${port + 1}`], timeoutMs: 30_000 });
  return use(client).finally(() => client.close());
};

/** Returns all records of a topic, partition after partition. */
export const recordsOf = (port: number, topic: string) =>
  withClient(port, async (client) => {
    const all: { partition: number; offset: number; key: string; value: string; timestamp: number }[] = [];
    for (const { partition } of (await client.describeTopic(topic)).partitions) {
      const { lastOffset } = await client.extent(topic, partition);
      for (let from = 0; from <= lastOffset;) {
        const { records, nextOffset } = await client.fetch(topic, { partition, from });
        for (const { offset, key, value, timestamp } of records)
          all.push({ partition, offset, key: String(key), value: String(value), timestamp });
        from = nextOffset;
      }
    }
    return all;
  });

/** Whether the logs of these partitions have lost their first segments in a data directory. */
export const areTrimmed = (dataDir: string, partitions: readonly { readonly group: GroupId }[]): boolean =>
  partitions.every(({ group }) => !existsSync(join(dataDir, groupDirectoryName(group, asNodeId(1)), FIRST_SEGMENT)));

const FIRST_SEGMENT = '00000000000000000001.log';
const PADDING = 'x'.repeat(100_000);

/** Writes padding under the retention `state` until the logs are trimmed, so that the topic's views depend on snapshots. */
export const trimAway = async (port: number, topic: string, isGone: () => boolean): Promise<void> => {
  await rest(port, 'PATCH', `/topics/${topic}`, { retention: 'state' });
  await untilTrue(
    `${topic} to be trimmed`,
    async () => {
      await rest(port, 'POST', `/topics/${topic}/records`, {
        records: range(8).map((n) => ({ key: `pad${n}`, value: PADDING })),
      });
      return isGone();
    },
    90_000,
  );
  await rest(port, 'PATCH', `/topics/${topic}`, { retention: { ms: null, bytes: null } });
};

const order = (n: number) => ({
  key: `o${n % 20}`,
  type: 'item-added',
  value: { customer: `c${n % 3}`, cents: 100 + n },
});

export const appendOrders = (port: number, from: number, count: number): Promise<unknown> =>
  rest(port, 'POST', '/topics/orders/records', { records: range(count).map((n) => order(from + n)) });

/** Writes through several doors: orders with a dead letter, a rejected write, Redis types in two databases, and a group's offsets. */
export const fillShop = async (port: number): Promise<void> => {
  await appendOrders(port, 0, 60);
  await rest(port, 'POST', '/topics/orders/records', {
    records: [{ ...order(1), value: { customer: 'c1', cents: 'free' } }],
  });
  await rest(port, 'POST', '/topics', {
    name: 'clicks',
    partitions: 2,
    retention: { ms: 604_800_000 },
    view: { kind: 'none' },
  });
  const producer = kafkaAt(port).producer({ idempotent: true, maxInFlightRequests: 1 });
  await producer.connect();
  const messages = range(10).map((n) => ({ partition: n % 2, value: `click ${n}`, headers: { trace: `t${n}` } }));
  await producer.send({ topic: 'clicks', messages });
  await rest(port, 'PUT', '/groups/audit/offsets', { topic: 'clicks', to: 'latest' });
  await producer.send({ topic: 'clicks', messages });
  await producer.disconnect();
  const redis = await RespClient.connect(port + 3);
  for (const command of ['SET seat ann EX 3600', 'HSET cart tea 2', 'XADD feed 5-1 a b', 'SELECT 3', 'RPUSH jobs a b'])
    await redis.ask(command.split(' '));
  redis.close();
  const rejected = { conditions: [{ key: 'seat', ifNoneMatch: '*' }], commands: [{ key: 'seat', value: 'bob' }] };
  await rest(port, 'POST', '/views/default/transactions', rejected).catch((error: Error) => {
    if (!error.message.includes('412')) throw error;
  });
};

const kafkaAt = (port: number): Kafka => new Kafka({ brokers: [`127.0.0.1:${port + 5}`], logLevel: logLevel.NOTHING });

const kafkaAnswers = async (port: number): Promise<unknown> => {
  const kafka = kafkaAt(port);
  const admin = kafka.admin();
  const sorted = <T extends { partition: number }>(all: T[]): T[] => all.toSorted((a, b) => a.partition - b.partition);
  const [{ partitions }] = await admin.fetchOffsets({ groupId: 'audit', topics: ['clicks'] });
  const ends = await admin.fetchTopicOffsets('clicks');
  await admin.disconnect();
  const consumer = kafka.consumer({ groupId: `reader-${port}-${Date.now()}`, maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic: 'clicks', fromBeginning: true });
  const read: string[] = [];
  await consumer.run({
    autoCommit: false,
    eachMessage: async ({ partition, message: { offset, value, timestamp, headers } }) =>
      void read.push(`${partition}/${offset} ${String(value)} ${timestamp} ${String(headers?.['trace'])}`),
  });
  await untilTrue('the clicks', async () => read.length >= 20).finally(() => consumer.disconnect());
  return { committed: sorted(partitions), ends: sorted(ends), read: read.sort() };
};

const redisAnswers = async (port: number): Promise<unknown> => {
  const redis = await RespClient.connect(port + 3);
  const commands = ['GET seat', 'PEXPIRETIME seat', 'HGETALL cart', 'XRANGE feed - +', 'SELECT 3', 'LRANGE jobs 0 -1'];
  return Promise.all(commands.map((command) => redis.ask(command.split(' ')))).finally(() => redis.close());
};

const restAnswers = async (port: number): Promise<unknown> => {
  const entries = async (view: string): Promise<unknown> =>
    (await rest(port, 'GET', `/views/${view}/entries?values=true&prefix=${view === 'orders' ? 'o' : ''}`)).entries;
  const rows = async (view: string): Promise<unknown> =>
    ((await entries(view)) as Json[]).map(({ key, value }) => ({ key, value }));
  const { partitions, ...settings } = await rest(port, 'GET', '/topics/clicks');
  const { events: deadLetters } = await rest(port, 'GET', '/views/order-totals/dead-letters');
  return {
    etag: (await fetch(`http://127.0.0.1:${port}/v1/views/orders/entries/o7`)).headers.get('etag'),
    entries: await entries('orders'),
    projection: await entries('order-totals'),
    derived: [await rows('revenue'), await rows('items-sold')],
    deadLetters,
    records: (await rest(port, 'GET', '/topics/default/records?partition=0&from=earliest')).records,
    settings: { ...settings, partitions: partitions.length },
  };
};

/** Returns what each door answers about the shop, without what tells clusters apart: leaders, and the ends of logs. */
export const shopAnswers = async (port: number): Promise<Json> => {
  const grpc = new GrpcClient(port + 4);
  const nest = ClientProxyFactory.create({ transport: Transport.TCP, options: { port: port + 2 } });
  const pick = ({ key, value, offset, logTime }: Json): unknown => ({ key, value, offset, logTime });
  try {
    return {
      rest: await restAnswers(port),
      // Each replica has trimmed its own share of the padding.
      native: (await recordsOf(port, 'orders')).filter(({ key }) => !key.startsWith('pad')),
      nest: pick(await firstValueFrom(nest.send({ cmd: 'get' }, { view: 'orders', key: 'o7' }))),
      grpc: pick(await grpc.call('Get', { view: 'order-totals', key: Buffer.from('o7') })),
      redis: await redisAnswers(port),
      kafka: await kafkaAnswers(port),
    };
  } finally {
    grpc.close();
    await nest.close();
  }
};

/** Waits until every partition has this many voters, and nothing moves. */
export const untilCopies = (port: number, count: number): Promise<void> =>
  untilTrue(
    `${count} copies of everything`,
    async () => {
      const { topics, moves } = await rest(port, 'GET', '/cluster');
      const partitions = topics.flatMap((topic: Json) => topic.partitions);
      return (
        moves.length === 0 && partitions.every(({ replicas, leader }: Json) => replicas.length === count && leader > 0)
      );
    },
    120_000,
  );
