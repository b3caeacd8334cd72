import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { Kafka, logLevel } from 'kafkajs';
import type { Cluster } from '#api';
import type { TailRecord, TidelineClient } from '#client';
import { SERVERS } from '../../apps/cli/src/cluster-launcher.js';
import { cleanups } from '../../libs/kernel/src/testing/index.js';
import { SILENT, groupCallsAt, refuse, startConsumer } from '../e2e/groups/group-node.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const RELEASE = process.env['TIDELINE_TEST_RELEASE_040'];
const KAFKA_PORT_OFFSET = 5;
const LETTERS = 1_000;

const start = async (options: Parameters<typeof startRealCluster>[0]): Promise<[RealCluster, TidelineClient]> => {
  const cluster = await startRealCluster({ topics: 'default,orders:4,dead:2', ...options });
  cleanups.push(() => cluster.stop());
  const client = await cluster.connect();
  cleanups.push(() => client.close());
  return [cluster, client];
};

test('with separate programs, every gateway shows the stuck groups, and a failure and a replay outlast a restart of all', async () => {
  const [{ launcher }, client] = await start({
    nodes: 1,
    split: true,
    gateways: 2,
    given: { 'group-stuck-after': '3s' },
  });
  const [one, two] = launcher.gateways.map(({ url }) => groupCallsAt(url));
  await client.append(
    'orders',
    Array.from({ length: LETTERS }, (_, n) => ({ key: `k${n % 50}`, value: String(n) })),
  );
  const stop = startConsumer(client, 'orders', { group: 'billing', deadLetterTopic: 'dead' }, refuse);
  await one.until(
    'the dead letters',
    'billing',
    ({ partitions }) => partitions.filter(({ lag }) => lag === 0).length === 4,
  );
  await stop();
  await expect(client.consume('orders', { group: 'mailer', logger: SILENT }, refuse)).rejects.toThrow('no address');

  const brokers = [`127.0.0.1:${launcher.gateways[0].basePort + KAFKA_PORT_OFFSET}`];
  // The consumer crashes at its first record, so it never commits, and joins again.
  const retry = { retries: 0, initialRetryTime: 300, restartOnFailure: async () => !isOver };
  const stock = new Kafka({ brokers, logLevel: logLevel.NOTHING }).consumer({
    groupId: 'stock',
    maxWaitTimeInMs: 100,
    retry,
  });
  let isOver = false;
  await stock.subscribe({ topic: 'orders', fromBeginning: true });
  await stock.run({ eachMessage: async () => refuse() });
  try {
    for (const each of [one, two]) await untilTrue('both problems', async () => (await each.problems()).length === 2);
  } finally {
    isOver = true;
    await stock.disconnect();
  }

  let replayed = 0;
  for (let query: string | null = ''; query !== null;) {
    const page = (await two.replay('billing', query)) as { replayed: number; cursor: string | null };
    replayed += page.replayed;
    query = page.cursor && `?cursor=${encodeURIComponent(page.cursor)}`;
  }
  expect(replayed).toBe(LETTERS);
  await launcher.stop();
  await launcher.start();
  await untilTrue('the failure', async () => (await one.problems()).some((detail) => detail.includes('group mailer')));
  const got = new Map<string, number[]>();
  const note = ({ key, value }: TailRecord): void =>
    void got.set(String(key), [...(got.get(String(key)) ?? []), Number(value)]);
  for (let n = 0; n < 2; n++) startConsumer(client, 'orders', { group: 'billing', deadLetterTopic: 'dead' }, note);
  await untilTrue('the replay', async () => (await one.describe('billing')).deadLetters?.[0].waiting === 0).catch(
    async (cause: unknown) => {
      const group = JSON.stringify(await one.describe('billing'));
      throw new Error(`${[...got.values()].flat().length} letters were handled, and the group is ${group}`, { cause });
    },
  );
  expect(got.size).toBe(50);
  for (const [key, values] of got)
    expect(values).toEqual(Array.from({ length: LETTERS / 50 }, (_, i) => Number(key.slice(1)) + 50 * i));
});

(RELEASE === undefined ? test.skip : test)(
  '[versions] a consumer works beside a node of 0.4.0 (built in TIDELINE_TEST_RELEASE_040), and gets the dead letters of that time once the node is upgraded',
  async () => {
    const [{ launcher }, client] = await start({ releaseOfLast: join(RELEASE!, 'dist/image') });
    const rest = groupCallsAt(launcher.gateways[0].url);
    const lines: string[] = [];
    let calls = 0;
    await client.set('default', 'k', 'v');
    const options = {
      group: 'g',
      deadLetterTopic: 'dead',
      retries: 1,
      backoffMs: 1,
      logger: { error: (line: string) => lines.push(line) },
    };
    startConsumer(client, 'default', options, () => ++calls > 2 || refuse());
    await rest.until('the dead letter', 'g', ({ partitions }) => partitions[0]?.lag === 0);
    expect(await rest.replay('g')).toMatchObject({ code: 'unsupported-version' });
    const old = launcher.processes.at(-1)!;
    await old.stop();
    old.dist = SERVERS;
    old.start();
    await untilTrue(
      'the level to rise',
      async () => ((await (await rest.call('GET', '/v1/cluster')).json()) as Cluster).level > 6,
    );
    await rest.until('the dead-letter topic to be known', 'g', ({ deadLetters }) => deadLetters);
    expect(await rest.replay('g')).toEqual({ replayed: 1, cursor: null });
    await untilTrue('the letter', async () => calls === 3);
    expect(lines).toHaveLength(2);
  },
);
