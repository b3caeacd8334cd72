import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Queue } from 'bullmq';
import { Redis } from 'ioredis';
import { json } from '#client';
import { createPartitions } from '#kafka';
import { Apply, View, count, events, table, type ViewEvent } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests } from '../kafka/requests.js';
import { NumbersByKey, callRest, during, keysOf, placeOf } from './split-node.js';

const KEYS = keysOf(12);

let acceptsNegatives = false;

@View<{ total: number }>({ topic: 'orders', name: 'totals', version: 1, indexes: { total: ({ total }) => total } })
class Totals {
  @Apply()
  add(state: { total: number } | null, { value }: ViewEvent<number>): { total: number } {
    if (value < 0 && !acceptsNegatives) throw new RangeError('a negative amount');
    return { total: (state?.total ?? 0) + value };
  }
}

@View({ topic: 'rekeyed', name: 'all', version: 1, key: () => 'all' })
class All {
  @Apply()
  add(state: number | null): number {
    return (state ?? 0) + 1;
  }
}

const rows = table('stock').aggregate({ rows: count() }).view({ name: 'rows', version: 1 });
const doubled = table<number>('stock')
  .map((value) => 2 * value)
  .view({ name: 'doubled', version: 1, partitioned: true });
const writes = events('stock').aggregate({ writes: count() }).view({ name: 'writes', version: 1 });
const published = table<number>('meters').view({ name: 'published', version: 1, partitioned: true, publishTo: 'copy' });

let node: TestNode;
beforeAll(async () => {
  const topics = ['orders', 'rekeyed', 'stock:2', 'meters', 'copy', 'cache', 'queues', 'lists'];
  const options = { 'resp-databases': 'cache,queues,lists' };
  node = await startTestNode({ topics, views: [Totals, All, rows, doubled, writes, published], options });
});
afterAll(() => node.stop());

const grow = (name: string, partitions: number) => node.client.alterTopic(name, { partitions });

const entriesOf = async (view: string, prefix = ''): Promise<unknown[]> => {
  const entries = [];
  for await (const { key, value, offset, expiresAt, contentType } of node.client.entries(view, { prefix }))
    entries.push([String(key), value.toString('latin1'), offset, expiresAt, contentType]);
  return entries;
};

test.concurrent('entries keep value, TTL and ETag, and commands, conditions and reads go on', async () => {
  const { client } = node;
  await client.createTopic('map');
  await client.append(
    'map',
    keysOf(500, 'still').map((key, i) => ({ key, value: json({ i }), ...(i % 2 === 0 && { ttlMs: 3_600_000 }) })),
  );
  await client.command('map', 'still-hash', 'hset', keysOf(4000, 'member'.padEnd(40)));
  const before = await entriesOf('map', 'still');
  const offsets = new Map<string, number>();
  await during(
    () => grow('map', 8),
    (round) =>
      Promise.all(
        KEYS.map(async (key) => {
          expect((await client.command('map', key, 'incr')).result).toBe(round);
          expect((await client.get('map', key))?.value.toString()).toBe(`${round}`);
        }),
      ),
    async (round) => {
      const key = `swapped-${round % 6}`;
      const condition = offsets.has(key) ? { ifOffset: offsets.get(key)! } : { ifAbsent: true };
      offsets.set(key, (await client.set('map', key, json(round), condition)).offset);
    },
    async (round) => {
      const path = `/views/map/entries/once-${round % 6}/commands`;
      const send = () => callRest(node, 'POST', path, { op: 'incr' }, { 'idempotency-key': `${round}` });
      expect([(await send()).body.result, (await send()).body.result]).toEqual(Array(2).fill(Math.ceil(round / 6)));
    },
    async () =>
      expect((await client.scan('map', { prefix: 'still', limit: 1000, values: false })).entries).toHaveLength(501),
  );
  expect(await entriesOf('map', 'still')).toEqual(before);
  const commands = KEYS.map((key) => ({ key, value: '0' }));
  await expect(client.transaction('map', { commands })).rejects.toMatchObject({ code: 'cross-partition' });
  await untilTrue(
    'the split to settle',
    async () =>
      !(await callRest(node, 'GET', '/cluster')).body.splits?.some(({ topic }: { topic: string }) => topic === 'map'),
  );
});

test.concurrent('history, rejected writes and the effects of commands are found through the parent', async () => {
  const { client } = node;
  await client.createTopic('past');
  const key = KEYS.find((each) => placeOf(each, 2) === 1)!;
  const first = await client.command('past', key, 'incr');
  await client.command('past', key, 'incr');
  await expect(client.set('past', key, 'rejected', { ifAbsent: true })).rejects.toMatchObject({
    code: 'condition-failed',
  });
  await grow('past', 2);
  const raw = await RawKafka.connect(node.kafkaPort);
  expect((await new TopicRequests(raw, 'past').read(1, { maxWaitMs: 30_000 })).values).toEqual(['2']);
  raw.close();
  await client.command('past', key, 'incr');
  const { versions } = (await callRest(node, 'GET', `/views/past/entries/${key}/history`)).body;
  expect(versions.map(({ offset }: { offset: number }) => offset)).toEqual([
    expect.any(Number),
    first.offset + 2,
    first.offset + 1,
    first.offset,
  ]);
  expect((await callRest(node, 'GET', `/views/past/entries/${key}?at=${first.offset}`)).body).toBe(1);
});

test.concurrent('a projection keeps its states and indexes, and dead letters follow their keys', async () => {
  const { client } = node;
  const add = (value: number) =>
    client.append(
      'orders',
      KEYS.map((key) => ({ key, value: json(value) })),
    );
  await add(-1);
  const [rounds] = await during(
    () => grow('orders', 4),
    async (round) => {
      await add(1);
      expect(await client.view('totals').get(KEYS[round % KEYS.length])).toEqual({ total: round });
    },
  );
  const { events: deadLetters } = (await callRest(node, 'GET', '/views/totals/dead-letters')).body;
  expect(
    deadLetters.map(({ key, partition }: { key: string; partition: number }) => placeOf(key, 4) === partition),
  ).toEqual(KEYS.map(() => true));
  acceptsNegatives = true;
  await callRest(node, 'POST', '/views/totals/dead-letters/replay');
  expect((await client.scan('totals', { index: { name: 'total', value: rounds - 1 } })).entries).toHaveLength(
    KEYS.length,
  );
});

test.concurrent('derived views of a table and of its events have every write', async () => {
  const { client } = node;
  await during(
    () => grow('stock', 6),
    async (round) => {
      await client.set('stock', `item-${round}`, json(round));
      const read = await Promise.all([
        client.view('rows').get('all'),
        client.view('writes').get('all'),
        client.view('doubled').get(`item-${round}`),
      ]);
      expect(read).toEqual([{ rows: round }, { writes: round }, 2 * round]);
    },
  );
});

test.concurrent('each expired entry is archived and goes to expiredTo once', async () => {
  const { client } = node;
  await client.createTopic('gone', { view: { kind: 'none' } });
  await client.createTopic('brief', { view: { archive: true }, expiredTo: 'gone' });
  const [rounds] = await during(
    () => grow('brief', 4),
    (round) => client.set('brief', `brief-${round}`, json(round), { ttlMs: 20 + (round % 10) * 30 }),
  );
  const forwarded = new NumbersByKey();
  const tail = client.tail('gone', { from: 'earliest' }).subscribe(({ key }) => forwarded.add(key, 1));
  const archived = async (): Promise<number> =>
    (await callRest(node, 'GET', '/views/brief/archive?limit=1000')).body.entries.length;
  await untilTrue(
    'all expiries',
    async () => forwarded.count >= rounds && (await archived()) >= Math.min(rounds, 1000),
  );
  tail.unsubscribe();
  expect([forwarded.count, forwarded.disordered]).toEqual([rounds, []]);
  const early = keysOf(8, 'brief')
    .slice(1)
    .find((key) => placeOf(key, 4) > 0)!;
  expect((await callRest(node, 'GET', `/views/brief/archive?key=${early}`)).body.entries).toHaveLength(1);
});

test.concurrent('a partitioned view publishes no row twice while its target and then its source gain partitions', async () => {
  const { client } = node;
  await expect(grow('meters', 2)).rejects.toThrow('first run tideline topic alter copy --partitions 2');
  const last = new Map<string, number>();
  const repeated: string[] = [];
  const tail = client.tail('copy', { from: 'earliest' }).subscribe(({ key, value }) => {
    if (!(Number(String(value)) > (last.get(String(key)) ?? 0))) repeated.push(`${String(key)}=${String(value)}`);
    last.set(String(key), Number(String(value)));
  });
  const [rounds] = await during(
    () => grow('copy', 4).then(() => grow('meters', 2)),
    (round) =>
      client.append(
        'meters',
        KEYS.map((key) => ({ key, value: json(round) })),
      ),
  );
  await untilTrue('the last rows', async () => KEYS.every((key) => last.get(key) === rounds));
  tail.unsubscribe();
  expect(repeated).toEqual([]);
});

test.concurrent('a size limit is divided by the new count', async () => {
  const { client } = node;
  await client.createTopic('small', { view: { maxEntries: 40 } });
  await client.append(
    'small',
    keysOf(100).map((key) => ({ key, value: '1' })),
  );
  await grow('small', 4);
  expect(await entriesOf('small')).toHaveLength(40);
  await client.append(
    'small',
    keysOf(400, 'later').map((key) => ({ key, value: '1' })),
  );
  expect([(await entriesOf('small')).length, (await entriesOf('small', 'key')).length]).toEqual([40, 0]);
});

test.concurrent('Redis pipelines, scripts and blocked clients go on', async () => {
  const [redis, scripts, blocked] = Array.from({ length: 3 }, () => new Redis(node.redisPort, '127.0.0.1'));
  const list = keysOf(8, 'list').find((key) => placeOf(key, 4) > 0)!;
  const popped = blocked.blpop(list, 0);
  await during(
    () => grow('cache', 4),
    async (round) => {
      const replies = await redis
        .pipeline([...KEYS.map((key) => ['incr', key]), ...KEYS.map((key) => ['get', key])])
        .exec();
      expect(replies).toEqual([...KEYS.map(() => [null, round]), ...KEYS.map(() => [null, `${round}`])]);
    },
    async (round) => {
      const run = (key: string) => scripts.eval('return redis.call("incr", KEYS[1])', 1, `script-${key}`);
      expect(await Promise.all(KEYS.map(run))).toEqual(KEYS.map(() => round));
    },
  );
  await expect(scripts.eval('return 1', KEYS.length, ...KEYS)).rejects.toThrow(/^CROSSSLOT /);
  await redis.rpush(list, 'element');
  expect(await popped).toEqual([list, 'element']);
  await redis.flushdb();
  expect(await redis.dbsize()).toBe(0);
  for (const each of [redis, scripts, blocked]) each.disconnect();
});

test.concurrent('a split that would end job queues is refused by every protocol, unless it is forced', async () => {
  const connection = { host: '127.0.0.1', port: node.redisPort };
  const queue = new Queue('letters', { connection: { ...connection, db: 1 }, prefix: '{bull}' });
  const redis = new Redis({ ...connection, db: 2 });
  const kafka = await RawKafka.connect(node.kafkaPort);
  await queue.add('letter', {});
  await redis.multi().hset('job:1', 'name', 'letter').rpush('waiting', 'job:1').exec();
  const reason = /as job queues do.*hash tags.*--force/;
  await expect(grow('queues', 2)).rejects.toThrow(reason);
  await expect(grow('lists', 2)).rejects.toThrow(reason);
  expect((await callRest(node, 'PATCH', '/topics/queues', { partitions: 2 })).body.detail).toMatch(reason);
  const topics = [{ name: 'queues', count: 2, assignments: null }];
  const { results } = await kafka.ask(createPartitions, { topics, timeoutMs: 0, validateOnly: true });
  expect(results[0].errorMessage).toMatch(reason);
  expect((await queue.add('letter', {})).id).toBe('2');

  const [byClient, byRest] = await Promise.all([
    node.client.alterTopic('queues', { partitions: 2, force: true }),
    callRest(node, 'PATCH', '/topics/lists', { partitions: 2, force: true }),
  ]);
  expect([byClient.partitions.length, byRest.status]).toEqual([2, 200]);
  await queue.close();
  redis.disconnect();
  kafka.close();
});

test.concurrent('a consumer applies each effect once while the view of its effects is split', async () => {
  const { client } = node;
  await Promise.all([client.createTopic('clicks', { view: { kind: 'none' } }), client.createTopic('counts')]);
  const ending = new AbortController();
  const consuming = client.consume('clicks', { group: 'counting', signal: ending.signal }, ({ key }, { transaction }) =>
    transaction('counts', { commands: [{ key: key!, op: { name: 'incr', args: [] } }] }),
  );
  const [rounds] = await during(
    () => grow('counts', 4),
    (round) => client.append('clicks', { key: KEYS[round % 4], value: '' }),
  );
  await node.caughtUp('counting', { timeoutMs: 60_000 });
  ending.abort();
  await consuming;
  const counts = await Promise.all(KEYS.slice(0, 4).map((key) => client.view<number>('counts').get(key)));
  expect(counts.reduce((sum: number, each) => sum + Number(each), 0)).toBe(rounds);
});

test.concurrent('what cannot cross a split is refused with the reason', async () => {
  await expect(grow('rekeyed', 2)).rejects.toThrow('projection all has its own `key`');
});
