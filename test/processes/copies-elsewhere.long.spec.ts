import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { firstValueFrom, take, toArray } from 'rxjs';
import type { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { EventReader } from '../e2e/support/event-source.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const KEYS = Array.from({ length: 20 }, (_, n) => `key-${String(n).padStart(2, '0')}`);

interface Answer {
  readonly status: number;
  readonly body: string;
  readonly json: () => Record<string, unknown>;
}

const ask = async (node: LaunchedProcess, path: string, init: RequestInit = {}): Promise<Answer> => {
  const response = await fetch(`http://${node.httpAddress}${path}`, init);
  const body = await response.text();
  return { status: response.status, body, json: () => JSON.parse(body) as Record<string, unknown> };
};

const post = (node: LaunchedProcess, path: string, body: object): Promise<Answer> =>
  ask(node, path, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });

/** Topic `alone` has one copy. Topic `wide` has three copies of each of its five partitions. */
describe('five nodes, none of which has all partitions', () => {
  let cluster: RealCluster;
  /** The node that has the copy of `alone`. */
  let owner: LaunchedProcess;
  let others: readonly LaunchedProcess[];

  beforeAll(async () => {
    cluster = await startRealCluster({ killable: 'all', nodes: 5 });
    const nodes = cluster.launcher.logNodes;
    const view = { archive: true };
    expect((await post(nodes[0], '/v1/topics', { name: 'alone', copies: 1, view })).status).toBe(200);
    expect((await post(nodes[1], '/v1/topics', { name: 'wide', copies: 3, partitions: 5, view })).status).toBe(200);
    const { partitions } = (await ask(nodes[0], '/v1/topics/alone')).json() as { partitions: { hosts: number[] }[] };
    expect(partitions[0].hosts).toHaveLength(1);
    owner = nodes[partitions[0].hosts[0] - 1];
    others = nodes.filter((node) => node !== owner);
  });

  afterAll(async () => {
    await cluster?.stop();
  });

  test('every node serves requests for a view that another node hosts', async () => {
    for (const [n, node] of others.entries()) {
      const entry = `/v1/views/alone/entries/from-${n}`;
      expect((await ask(node, entry, { method: 'PUT', body: `value ${n}` })).status).toBe(200);
      expect((await ask(others[(n + 1) % others.length], entry)).body).toBe(`value ${n}`);
      const counter = await post(node, '/v1/views/alone/entries/counter/commands', { op: 'incrby', args: [1] });
      expect(counter.json()).toMatchObject({ result: n + 1 });
      const page = (await ask(node, '/v1/views/alone/entries?prefix=from-')).json();
      expect(page['entries']).toHaveLength(n + 1);
      expect((await ask(node, '/readyz')).status).toBe(200);
    }
    const [node] = others;
    expect((await ask(node, '/v1/views/alone')).json()).toMatchObject({ entries: others.length + 1 });
    expect((await ask(node, '/v1/views/alone/snapshots', { method: 'POST' })).status).toBe(201);
    expect((await ask(node, '/v1/views/alone/snapshots')).json()['snapshots']).toHaveLength(1);
    expect((await ask(node, '/v1/views/alone/snapshots/restore', { method: 'POST' })).status).toBe(202);
    expect((await ask(node, '/v1/views/alone/export')).body).toContain('value 0');
    expect((await ask(node, '/v1/topics/alone/records?from=1&limit=1')).json()['records']).toHaveLength(1);
    const watch = new EventReader(`http://${node.httpAddress}/v1/views/alone/watch`);
    const tail = new EventReader(`http://${node.httpAddress}/v1/topics/alone/tail?from=earliest`);
    await untilTrue('the watch', async () => watch.events.some(({ event }) => event === 'live'));
    await untilTrue('the tail', async () => tail.events.length >= 2 * others.length);
    watch.close();
    tail.close();
    expect((await ask(node, '/v1/views/alone/entries/from-0', { method: 'DELETE' })).status).toBe(200);
    expect((await ask(node, '/v1/views/alone/entries/from-0')).status).toBe(404);
  });

  test('expired entries are listed from the archive through any node, in order and paginated', async () => {
    const [first, second] = others;
    const puts = KEYS.map((key) => ask(first, `/v1/views/wide/entries/${key}?ttl=100ms`, { method: 'PUT', body: key }));
    await Promise.all(puts);
    const archived = async (node: LaunchedProcess): Promise<string[]> => {
      const keys: string[] = [];
      for (let cursor: string | null = ''; cursor !== null;) {
        const page = (await ask(node, `/v1/views/wide/archive?limit=7&cursor=${cursor}`)).json();
        const entries = page['entries'] as { key: string; expiresAt: string }[];
        expect(entries.map(({ expiresAt }) => expiresAt)).toEqual(entries.map(({ expiresAt }) => expiresAt).sort());
        keys.push(...entries.map(({ key }) => key));
        cursor = page['cursor'] as string | null;
      }
      return keys;
    };
    // The two nodes may ask different hosts, each of which fills an archive of its own.
    for (const node of [first, second])
      await untilTrue('all to be archived', async () => (await archived(node)).length === KEYS.length);
    expect((await archived(second)).sort()).toEqual(KEYS);
    expect((await ask(second, `/v1/views/wide/archive?key=${KEYS[3]}`)).json()['entries']).toHaveLength(1);
  });

  test('the SDK reads, scans and tails through any node, also when one is killed', async () => {
    const client = await TidelineClient.connect({ addresses: [others[0].nativeAddress] });
    try {
      await Promise.all(KEYS.map((key) => client.set('wide', key, `${key} is here`)));
      const readAll = async (): Promise<(string | undefined)[]> =>
        (await Promise.all(KEYS.map((key) => client.get('wide', key)))).map((entry) => entry?.text());
      const expected = KEYS.map((key) => `${key} is here`);
      expect(await readAll()).toEqual(expected);
      const [, , killed] = others;
      killed.kill('SIGKILL');
      expect(await readAll()).toEqual(expected);
      const rest = cluster.launcher.logNodes.filter((node) => node !== killed);
      for (const node of rest) {
        for (const key of KEYS) expect((await ask(node, `/v1/views/wide/entries/${key}`)).body).toBe(`${key} is here`);
        expect((await ask(node, '/v1/views/wide')).json()).toMatchObject({ entries: KEYS.length });
      }
      const { entries } = await client.scan('wide', { prefix: 'key-' });
      expect(entries.map(({ key }) => String(key))).toEqual(KEYS);
      const records = client.tail('wide', { from: 'earliest' });
      expect(await firstValueFrom(records.pipe(take(2 * KEYS.length), toArray()))).toHaveLength(2 * KEYS.length);
    } finally {
      await client.close();
    }
  });
});
