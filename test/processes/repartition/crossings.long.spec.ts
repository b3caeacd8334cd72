import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, test } from '@jest/globals';
import { Redis } from 'ioredis';
import { TidelineClient, json } from '#client';
import { NumbersByKey, during, keysOf } from '../../e2e/repartition/split-node.js';
import { startReleaseNode } from '../../releases/release-node.js';
import { TIDELINE, askTideline } from '../../support/command-line.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import { argsOf, rest } from '../backup/shop.js';

const KEYS = keysOf(8);
const WAIT_MS = 120_000;
/** One page of the archive holds this many entries. */
const BRIEF_ENTRIES_MAX = 1000;
const VIEWS = `
import { Apply, View, count, events, sum, table } from 'tideline/views';
@View({ topic: 'orders', name: 'writes', version: 1 })
export class Writes { @Apply() any(writes) { return (writes ?? 0) + 1; } }
export const total = table('orders').aggregate({ sum: sum((value) => value) }).view({ name: 'total', version: 1 });
export const all = events('orders').aggregate({ writes: count() }).view({ name: 'all', version: 1 });`;

const folder = mkdtempSync(join(tmpdir(), 'tideline-split-'));
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});
afterAll(() => rmSync(folder, { recursive: true }));

const startNode = async (name: string, options: Record<string, string>): Promise<number> => {
  const node = await startReleaseNode([TIDELINE, 'start', ...argsOf({ 'data-dir': join(folder, name), ...options })]);
  cleanups.push(() => node.stop());
  return node.basePort;
};

const connect = async (...ports: number[]): Promise<TidelineClient> => {
  const addresses = ports.map((port) => `127.0.0.1:${port + 1}`);
  const client = await TidelineClient.connect({ addresses, timeoutMs: WAIT_MS });
  cleanups.push(() => client.close());
  return client;
};

/** Repeats a call until it succeeds, and resolves with its answer. */
const answerOf = async <T>(what: string, call: () => Promise<T>): Promise<T> => {
  const answers: T[] = [];
  let cause: unknown;
  const succeeds = async (): Promise<boolean> => {
    try {
      answers.push(await call());
    } catch (error) {
      cause = error;
    }
    return answers.length > 0;
  };
  await untilTrue(what, succeeds, WAIT_MS).catch(() => Promise.reject(new Error(`no answer: ${what}`, { cause })));
  return answers[0];
};

/** Checks that the projection and the derived views at a node agree with the entries, and returns the entries' values. */
const agreedValues = async (port: number): Promise<number[]> => {
  const read = (view: string, key: string) =>
    answerOf(`${view} at port ${port}`, () => rest(port, 'GET', `/views/${view}/entries/${key}`));
  const values: number[] = await Promise.all(KEYS.map((key) => read('orders', key)));
  const sum = values.reduce((total, value) => total + value);
  expect(await Promise.all(KEYS.map((key) => read('writes', key)))).toEqual(values);
  expect([await read('total', 'all'), await read('all', 'all')]).toEqual([{ sum }, { writes: sum }]);
  return values;
};

test('outcomes, views, expiries, Redis, a backup and a trim are right across splits in which a leader is killed', async () => {
  const views = join(folder, 'views.ts');
  writeFileSync(views, VIEWS);
  const given = { views, 'resp-databases': 'cache', 'memory-max': '256MiB', durability: 'os' };
  const cluster = await startRealCluster({ killable: 'all', topics: 'orders,cache', given });
  cleanups.push(cluster.stop);
  const { processes } = cluster.launcher;
  const victim = await cluster.leader('orders');
  const { basePort: port } = processes.find((process) => process !== victim)!;
  const client = await connect(...processes.map(({ basePort }) => basePort));
  await client.createTopic('gone', { view: { kind: 'none' } });
  await client.createTopic('brief', { view: { archive: true }, expiredTo: 'gone' });
  const redis = new Redis(port + 3, '127.0.0.1');
  cleanups.push(() => redis.disconnect());
  const [tailed, forwarded] = [new NumbersByKey(), new NumbersByKey()];
  const tails = [
    client.tail('orders', { from: 'earliest' }).subscribe(({ key, value }) => tailed.add(key, value)),
    client.tail('gone', { from: 'earliest' }).subscribe(({ key }) => forwarded.add(key, 1)),
  ];
  cleanups.push(() => tails.forEach((tail) => tail.unsubscribe()));

  const offsets = new Map<string, number>();
  const increments = KEYS.map(() => ({ sent: 0, acknowledged: 0 }));
  let [roundsDone, roundsInBackup] = [0, 0];
  const splitAndKill = async (): Promise<void> => {
    await untilTrue('some writes', async () => roundsDone >= 3, WAIT_MS);
    const grow = (topic: string) => answerOf(`${topic} to grow`, () => client.alterTopic(topic, { partitions: 4 }));
    const kill = async (): Promise<void> => {
      const hasBegun = async (): Promise<boolean> => {
        const { partitions, nextPartitions } = await client.describeTopic('orders');
        return (nextPartitions ?? partitions.length) === 4;
      };
      await untilTrue('the split to begin', hasBegun, WAIT_MS);
      await victim.stop('SIGKILL');
    };
    await Promise.all([...['orders', 'cache', 'brief'].map(grow), kill()]);
    roundsInBackup = roundsDone;
    await askTideline(['backup', join(folder, 'backup'), '-a', `127.0.0.1:${port + 1}`]);
  };
  const [rounds, briefRounds] = await during(
    splitAndKill,
    async (round) => {
      const swap = async (key: string): Promise<void> => {
        const condition = round === 1 ? { ifAbsent: true } : { ifOffset: offsets.get(key)! };
        offsets.set(key, (await client.set('orders', key, json(round), condition)).offset);
        const stale = client.set('orders', key, json(-1), condition);
        await expect(stale).rejects.toMatchObject({ code: 'condition-failed' });
      };
      await Promise.all(KEYS.map(swap));
      roundsDone = round;
    },
    async (round) =>
      round <= BRIEF_ENTRIES_MAX &&
      client.set('brief', `brief-${round}`, json(round), { ttlMs: 20 + (round % 10) * 50 }),
    // A Redis command that fails while its leader is replaced may have taken effect.
    () =>
      Promise.all(
        increments.map(async (counts, i) => {
          counts.sent++;
          const value = await redis.incr(KEYS[i]).catch(() => null);
          if (value === null) return;
          expect(value).toBeGreaterThan(counts.acknowledged);
          expect(value).toBeLessThanOrEqual(counts.sent);
          counts.acknowledged = value;
        }),
      ),
  );

  const expiries = Math.min(briefRounds, BRIEF_ENTRIES_MAX);
  const hasAll = async (): Promise<boolean> => tailed.count >= rounds * KEYS.length && forwarded.count >= expiries;
  await untilTrue('the tails to have all records', hasAll, WAIT_MS);
  expect([tailed.count, tailed.disordered]).toEqual([rounds * KEYS.length, []]);
  await answerOf('a retention', () => client.alterTopic('orders', { retention: { ms: 3_600_000, bytes: null } }));
  await answerOf('a trim', () => rest(port, 'POST', '/topics/orders/trim', { before: 'latest' }));
  victim.start();
  await cluster.launcher.ready(WAIT_MS);
  for (const { basePort } of processes) {
    expect(await agreedValues(basePort)).toEqual(KEYS.map(() => rounds));
    const archived = async (): Promise<number> =>
      (await answerOf('the archive', () => rest(basePort, 'GET', `/views/brief/archive?limit=${BRIEF_ENTRIES_MAX}`)))
        .entries.length;
    await untilTrue('the archive to have all entries', async () => (await archived()) >= expiries, WAIT_MS);
    expect(await archived()).toBe(expiries);
  }
  expect([forwarded.count, forwarded.disordered]).toEqual([expiries, []]);
  for (const [i, { acknowledged }] of increments.entries())
    expect(Number(await answerOf('Redis', () => redis.get(KEYS[i])))).toBeGreaterThanOrEqual(Math.max(1, acknowledged));

  await askTideline(['restore', join(folder, 'backup'), '--data-dir', join(folder, 'restored')]);
  const restored = await startNode('restored', given);
  expect(Math.min(...(await agreedValues(restored)))).toBeGreaterThanOrEqual(roundsInBackup);
  expect((await rest(restored, 'GET', '/topics/orders')).partitions).toHaveLength(4);
});

test('a topic with replicas in another region gains partitions, and that region serves them', async () => {
  const home = await startNode('home', { region: 'eu', durability: 'os' });
  const far = await startNode('far', { region: 'au', join: `127.0.0.1:${home + 10}`, durability: 'os' });
  const client = await connect(home);
  const hasFarCopies = async (): Promise<boolean> =>
    (await client.describeTopic('default')).partitions.every(({ learners }) => learners.length > 0);
  await untilTrue('a far replica', hasFarCopies, WAIT_MS);
  await Promise.all(KEYS.map((key) => client.set('default', key, json(1))));
  expect((await client.alterTopic('default', { partitions: 2 })).partitions).toHaveLength(2);
  await untilTrue('far replicas of both partitions', hasFarCopies, WAIT_MS);
  for (const key of KEYS)
    expect(await answerOf('the far node', () => rest(far, 'GET', `/views/default/entries/${key}`))).toBe(1);
});
