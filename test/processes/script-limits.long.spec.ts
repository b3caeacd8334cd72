import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import type { Topic } from '#api';
import { RawRedis } from '../e2e/redis/support/raw-redis.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const RESP_PORT_OFFSET = 3;

let cluster: RealCluster;
const clients: RawRedis[] = [];

const clientOf = async ({ basePort }: LaunchedProcess): Promise<RawRedis> => {
  const client = await RawRedis.connect(basePort + RESP_PORT_OFFSET);
  clients.push(client);
  return client;
};

beforeAll(async () => {
  // The timeout is long enough for a busy machine, and shorter than the 5 s that a script may run.
  cluster = await startRealCluster({ killable: 'all', given: { 'election-timeout-ms': '2000' } });
  for (const node of cluster.launcher.gateways) {
    const client = await clientOf(node);
    await untilTrue('scripts', async () => (await client.command('EVAL', 'return 1', 0)) === ':1\r\n');
  }
});
afterAll(async () => {
  for (const client of clients) client.close();
  await cluster.stop();
});

const leadership = async ({ url }: LaunchedProcess): Promise<unknown> => {
  const { topics } = (await (await fetch(`${url}/v1/topics`)).json()) as { topics: Topic[] };
  const [{ leader, term }] = topics.find(({ name }) => name === 'default')!.partitions;
  return { leader, term };
};

const IN_PARTS =
  ". Do the work in parts: BullMQ's queue.clean(0, 0, state) removes all jobs of that state, in several scripts";
const stopped = (excess: string): string =>
  `-ERR the script ${excess} and was stopped; it has had no effect${/(keys|writes|bytes)$/.test(excess) ? IN_PARTS : ''}\r\n`;

test('during an endless script the leader keeps its term and answers, and then stops, logs and counts the script', async () => {
  const leader = await cluster.leader('default');
  const before = await leadership(leader);
  const [scripting, writing] = [await clientOf(leader), await clientOf(leader)];
  const text = "redis.call('set', 'lost', 1) while true do end";
  let reply: string | null = null;
  void scripting.command('EVAL', text, 0).then((answer) => (reply = answer));
  let writes = 0;
  while (reply === null) expect(await writing.command('INCR', 'n')).toBe(`:${++writes}\r\n`);

  expect(reply).toBe(stopped('ran for more than 5000 ms'));
  expect(writes).toBeGreaterThan(5);
  expect(await writing.command('EXISTS', 'lost')).toBe(':0\r\n');
  expect(await leadership(leader)).toEqual(before);
  const metrics = await (await fetch(`${leader.url}/metrics`)).text();
  expect(metrics).toMatch(/^tideline_scripts_stopped_total\{view="default",reason="time".*\} 1$/m);
  const digest = createHash('sha1').update(text).digest('hex');
  const line = `the script ${digest} on default ran for more than 5000 ms and was stopped`;
  await untilTrue('the log line', async () =>
    readFileSync(join(cluster.directory, `${leader.name}.log`), 'utf8').includes(line),
  );
});

test.each([
  ['ran for more than 5000 ms', 'while true do end'],
  ['ran for more than 250 ms within one pcall or library function', 'pcall(function() while true do end end)'],
  ['needed more than 256 MiB of memory', "local t, s = {}, ('x'):rep(1e6) for i = 1, 300 do t[i] = s .. i end"],
  ['needed more than 256 MiB of memory', "for i = 1, 300 do redis.call('setrange', 'k' .. i, 1e6, 'x') end"],
  [
    'used more than 100000 keys',
    "for i = 0, 100 do local t = {} for j = 1, 2000 do t[j] = i * 2000 + j end redis.call('mset', unpack(t)) end",
  ],
  [
    'made more than 200000 writes',
    "local t = {} for j = 1, 2000 do t[j] = j end for i = 0, 200 do redis.call('mset', unpack(t)) end",
  ],
  ['wrote more than 67108864 bytes', "local s = ('x'):rep(1e6) for i = 1, 70 do redis.call('set', 'k', s) end"],
])("a follower's client is told that its script %s, and the next script runs: %s", async (excess, text) => {
  const leader = await cluster.leader('default');
  const client = await clientOf(cluster.launcher.gateways.find((node) => node !== leader)!);
  expect(await client.command('EVAL', `redis.call('set', 'lost', 1) ${text}`, 0)).toBe(stopped(excess));
  expect(await client.command('EVAL', "return redis.call('exists', 'lost')", 0)).toBe(':0\r\n');
});
