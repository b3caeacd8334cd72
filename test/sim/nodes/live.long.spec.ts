import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { expect, jest, test } from '@jest/globals';
import { TidelineClient, json, topic, type FindOptions } from '#client';
import { gatewayServiceV1, type RowChangesItem } from '#wire';
import { firstValueFrom } from 'rxjs';
import { z } from 'zod';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

const viewsOf = (version = 1) => `
  import { z } from 'zod';
  import { Apply, View, table, topic } from 'tideline/views';
  const by = [['author', 'at'], ['tags', 'at']];
  const value = z.object({ author: z.string(), at: z.number(), tags: z.array(z.string()), state: z.string().default('new') });
  export const posts = topic('posts', { value, partitions: 2, by });
  export const cards = table(posts).map((post) => ({ ...post, version: ${version} })).view({ name: 'cards', version: ${version}, by });
  export const parts = table(posts).map((post) => post).view({ name: 'parts', version: 1, by, partitioned: true });
  @View({ topic: posts, name: 'latest', version: ${version}, by })
  export class Latest { @Apply() put(_state, { value }) { return value && { ...value, version: ${version} }; } }`;
const VIEWS = ['posts', 'cards', 'parts', 'latest'];
const LISTS = { author: ['ann', 'bob', 'zoë'], tags: ['a', 'b', 'c'], state: ['new', 'old'] };
const TTL_MS = 1500;

/** Simulated time in which every due run has ended. */
const QUIET_MS = 500;

const connect = (nodes: readonly SeededNode[], token?: string) =>
  TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress), ...(token && { token }) });

const watchesOf = async (node: SeededNode): Promise<number> =>
  Number(/tideline_tail_subscribers\{[^}]*kind="gateway"[^}]*\} (\d+)/.exec((await ask(node, '/metrics')).text)![1]);

const until = (what: string, condition: () => boolean) => untilTrue(what, async () => condition());

/** Subscribes, and keeps what the subscription has seen. */
const follow = <Result>(client: TidelineClient, read: () => Promise<Result>) => {
  const seen = { read, runs: 0, results: [] as Result[], end: undefined as unknown, stop: (): void => undefined };
  const subscription = client
    .live(() => (seen.runs++, read()))
    .subscribe({
      next: (result) => seen.results.push(result),
      error: (error: unknown) => (seen.end = error),
      complete: () => (seen.end = 'complete'),
    });
  seen.stop = () => subscription.unsubscribe();
  return seen;
};

test(
  'after writes stop, every live result equals a new evaluation, also after expiry, kills, new versions and a split',
  onSeededNodes(async (cluster) => {
    const pick = <T>(all: readonly T[]): T => cluster.simulation.pick(all);
    const below = (count: number) => pick(Array.from({ length: count }, (_, n) => n));
    const some = <T>(all: readonly T[], max: number) => Array.from({ length: below(max + 1) }, () => pick(all));
    const keys = Array.from({ length: 20 }, (_, n) => `p${n}`);
    const nodes = await cluster.start({ views: viewsOf() });
    const [writer, reader] = [await connect(nodes), await connect(nodes)];

    const write = async (key: string, ttlMs?: number) => {
      const post = {
        author: pick(LISTS.author),
        at: below(9),
        tags: some(LISTS.tags, 2),
        state: pick(['old', undefined]),
      };
      await (below(6) === 0
        ? writer.del('posts', key)
        : writer.set('posts', key, JSON.stringify(post), ttlMs ? { ttlMs } : {}));
    };
    const readsOf = (name: string): (() => Promise<unknown>)[] => {
      const view = reader.view<{ at: number }>(name);
      const finds = Array.from({ length: 4 }, () => {
        const query: FindOptions = {
          where: Object.fromEntries(some(Object.entries(LISTS), 2).map(([field, values]) => [field, pick(values)])),
          orderBy: pick(['$key', 'at']),
          order: pick(['asc', 'desc'] as const),
          offset: below(2),
          limit: below(4),
          total: pick([true, false]),
        };
        return () => reader.view(name).find(query);
      });
      const key = pick(keys);
      return [...finds, async () => view.get(`p${(await view.get(key))?.at ?? 0}`), () => view.page({ prefix: 'p1' })];
    };
    const followed = VIEWS.flatMap(readsOf).map((read) => follow(reader, read));
    const work = async () => {
      for (let round = 0; round < 3; round++) await Promise.all(some(keys, 6).map((key) => write(key)));
    };
    const settle = async (after: string) => {
      await untilTrue(
        `the live results after ${after}`,
        async () => {
          expect(followed.filter(({ end }) => end !== undefined)).toEqual([]);
          const now = await Promise.all(followed.map(({ read }) => read()));
          return followed.every(({ results }, i) => results.length > 0 && isDeepStrictEqual(results.at(-1), now[i]));
        },
        20_000,
      );
    };

    await Promise.all(keys.map((key) => write(key)));
    await work();
    await settle('writes');
    await Promise.all(keys.slice(0, 8).map((key) => write(key, TTL_MS)));
    await sleep(TTL_MS + 10);
    await settle('expiry');
    for (const node of nodes) {
      await Promise.all([work(), node.stop('SIGKILL')]);
      await settle(`the end of ${node.name}`);
      node.start();
      await cluster.ready([node]);
    }
    // Until all nodes serve the new versions, two evaluations may differ without any write.
    for (const [place, node] of nodes.entries()) {
      await Promise.all([work(), node.stop()]);
      await cluster.ready([cluster.launch(node.name, place, [], viewsOf(2))]);
    }
    await untilTrue('the new versions', async () =>
      (await writer.views()).every(({ view, projection }) => view === 'parts' || (projection?.version ?? 2) === 2),
    );
    await settle('new versions');
    await Promise.all([work(), cluster.tideline(nodes[0], 'topic', 'alter', 'posts', '--partitions', '4', '--yes')]);
    await work();
    await settle('a split');

    for (const { results } of followed)
      expect(results.filter((result, i) => i > 0 && isDeepStrictEqual(result, results[i - 1]))).toEqual([]);
    expect(followed.flatMap(({ results }) => results).length).toBeGreaterThan(4 * followed.length);
    await reader.close();
    expect(new Set(followed.map(({ end }) => end))).toEqual(new Set(['complete']));
  }),
);

test(
  '10,000 live queries use one watch of each view, a write reruns only those that it concerns, and a restart paces them',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, views: viewsOf() });
    const client = await connect([node]);
    const posts = client.view('posts');
    let [running, runningMax] = [0, 0];
    const followed = Array.from({ length: 10_000 }, (_, n) =>
      follow(client, async () => {
        runningMax = Math.max(runningMax, ++running);
        const where = { state: 'new', author: `a${n}` };
        const reading =
          n < 100
            ? client.view(n < 50 ? 'posts' : 'cards').find({ where, orderBy: 'at', limit: 1 })
            : client.get('default', `k${n}`);
        return reading.finally(() => running--);
      }),
    );
    const rerunBy = async (write: Promise<unknown>): Promise<number[]> => {
      const before = followed.map(({ runs }) => runs);
      await write;
      await sleep(QUIET_MS);
      return followed.flatMap(({ runs }, n) => (runs > before[n] ? n : []));
    };
    await until('the first results', () => followed.every(({ results }) => results.length > 0));
    expect([await watchesOf(node), followed.filter(({ runs }) => runs !== 1)]).toEqual([3, []]);

    expect(await rerunBy(client.set('default', 'k777', 'v'))).toEqual([777]);
    expect(await rerunBy(posts.set('p', { author: 'nobody', at: 1, tags: [] }))).toEqual([]);
    expect(await rerunBy(posts.set('p', { author: 'a7', at: 1, tags: [] }))).toEqual([7]);
    expect(await rerunBy(posts.set('p', { author: 'a70', at: 1, tags: [] }))).toEqual([7, 70]);
    expect(await rerunBy(posts.set('q', { author: 'a70', at: 2, tags: [] }))).toEqual([70]);
    expect(await rerunBy(posts.set('q', { author: 'a70', at: 2, tags: ['behind the page'] }))).toEqual([]);

    const runs = followed.map((each) => each.runs);
    await node.stop('SIGKILL');
    runningMax = 0;
    node.start();
    await until('the runs after the restart', () => running === 0 && followed.every((each, n) => each.runs > runs[n]));
    expect(runningMax).toBeLessThanOrEqual(200);
    expect(followed.filter(({ end }) => end !== undefined)).toEqual([]);
    expect(followed.flatMap(({ results }, n) => (results.length > 1 ? n : []))).toEqual([7, 70, 777]);

    for (const { stop } of followed) stop();
    await untilTrue('the end of the watches', async () => (await watchesOf(node)) === 0);
  }),
);

test(
  'a live query leaves a node that is cut off from the others, and sees changes of a topic whose reads are stale',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start();
    const client = await connect(nodes);
    await client.createTopic('notes', { reads: { consistency: 'stale', maxLagMs: null } });
    const seen = follow(client, () => client.view('notes').get('k', { consistency: 'stale' }));
    await until('the first result', () => seen.results.length === 1);
    const counts = await Promise.all(nodes.map(watchesOf));
    const [cut, others] = [nodes[counts.indexOf(1)], nodes.filter((_, i) => counts[i] === 0)];
    cluster.simulation.network.partition(
      [cut.process!.name],
      others.map(({ process }) => process!.name),
    );
    const writer = await connect(others);
    for (const n of [1, 2, 3]) {
      await writer.view('notes').set('k', n);
      await until(`result ${n}`, () => seen.results.at(-1) === n);
    }
    expect([seen.results, seen.end]).toEqual([[null, 1, 2, 3], undefined]);
  }),
);

test(
  'a user with rights to a prefix follows those keys and hears of no others, until the right is revoked',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1 });
    const userWith = (name: string, allow: string[], token?: string) =>
      call<{ token: string }>(node, '/v1/users', { body: { name, allow, token: true }, ...(token && { token }) });
    const { token } = await userWith('root', ['admin']);
    const root = await connect([node], token);
    const ann = await connect([node], (await userWith('ann', ['read default/ann:*', 'read default/all'], token)).token);
    const heard = jest.spyOn(gatewayServiceV1.changes, 'decodeItem');
    const own = follow(ann, async () => (await ann.find('default', { prefix: 'ann:', where: { n: 1 } })).total);
    const shared = follow(ann, () => ann.view('default').get('all'));
    const foreign = follow(ann, () => ann.find('default', { where: { n: 1 } }));
    await sleep(QUIET_MS);
    expect(foreign.end).toMatchObject({ code: 'forbidden' });

    heard.mockClear();
    for (const key of ['bob:1', 'ann:1', 'all!']) await root.set('default', key, json({ n: 1, secret: 'x' }));
    await sleep(QUIET_MS);
    const items = heard.mock.results.flatMap(({ value }) => (value as RowChangesItem).changes);
    heard.mockRestore();
    expect(items).toEqual([{ key: Buffer.from('ann:1'), before: null, after: '{"n":1}' }]);
    expect(own.results).toEqual([0, 1]);

    await call(node, '/v1/users/ann', { method: 'PUT', body: { allow: ['read default/all'] }, token });
    await until('the end of the revoked query', () => own.end !== undefined);
    await root.set('default', 'all', '2');
    await until('the other query', () => shared.results.length === 2);
    await call(node, '/v1/users/ann', { method: 'PUT', body: { allow: ['read other'] }, token });
    await until('the end of the other query', () => shared.end !== undefined);
    expect([own.end, shared.end]).toMatchObject([{ code: 'forbidden' }, { code: 'forbidden' }]);
  }),
);

test(
  'runs take turns in the context of their subscriber, and a busy key or a slow loop gets the latest result',
  onSeededNodes(async (cluster) => {
    const client = await connect(await cluster.start({ nodes: 1 }));
    const storage = new AsyncLocalStorage<string>();
    const [contexts, results, looped] = [new Set<unknown>(), [] as unknown[], [] as unknown[]];
    let [runs, running, runningMax] = [0, 0, 0];
    const count = async () => Number((await client.command('default', 'n', 'get')).result ?? 0);
    const read = async () => {
      runs++;
      runningMax = Math.max(runningMax, ++running);
      const data = await count();
      running--;
      contexts.add(storage.getStore());
      return { data: Math.floor(data / 10) };
    };
    storage.run('ann', () =>
      client.live(read, { pauseMs: 200 }).subscribe((message) => {
        contexts.add(storage.getStore());
        // Nest gives each message an id in this way.
        results.push(Object.assign(message, { id: results.length }).data);
      }),
    );
    const loop = (async () => {
      for await (const n of client.live(count)) {
        if (looped.push(n) === 2) return;
        await until('the last write', () => results.at(-1) === 5);
      }
    })();
    await sleep(QUIET_MS);
    const beganMs = performance.now();
    for (let n = 0; n < 50; n++) await client.command('default', 'n', 'incrby', [1]);
    const pauses = (performance.now() - beganMs) / 200;
    await loop;
    expect(runs).toBeLessThanOrEqual(pauses + 4);
    await client.command('default', 'n', 'incrby', [1]);
    await sleep(QUIET_MS);
    storage.disable();
    expect([runningMax, [...contexts], looped]).toEqual([1, ['ann'], [0, 50]]);
    expect(results).toEqual([...new Set(results)]);
  }),
);

test(
  'a throw, a call that cannot be followed and a deleted topic each end their own subscription',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1 });
    const [client, other] = [await connect([node]), await connect([node])];
    await client.createTopic('gone');
    const declared = client.topic(topic('default', { value: z.number() }));
    const own = new Error('no such page');
    const throwing = follow(client, async () => {
      if (await declared.get('k')) throw own;
    });
    const refused = [
      () => client.set('default', 'w', '1'),
      () => client.command('default', 'w', 'incrby', [1]),
      () => declared.update('w', () => 1),
      () => client.transaction(async (tx) => tx.set('default', 'w', '1')),
      () => client.fetch('default', { from: 0 }),
      () => firstValueFrom(client.live(() => 1)),
    ].map((read) => follow<unknown>(client, read));
    const ofDeleted = follow(client, () => client.get('gone', 'k').catch(() => 'caught'));
    const ofOther = follow(client, () => other.view('default').get('k'));
    await sleep(QUIET_MS);
    await declared.set('k', 1);
    await client.deleteTopic('gone');
    await until('the end of the deleted topic', () => ofDeleted.end !== undefined);

    expect(throwing.end).toBe(own);
    for (const { end } of refused) expect(String(end)).toMatch(/the function of live cannot \w+/);
    expect(await client.get('default', 'w')).toBeNull();
    expect(ofDeleted.end).toMatchObject({ code: 'unknown-view' });
    expect([ofOther.results, ofOther.end]).toEqual([[null, 1], undefined]);
    await other.close();
    await until('the end of the other client', () => ofOther.end === 'complete');
  }),
);

test(
  'a query with a new field replaces the watch, and one with too many or too long fields is still followed',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start();
    const client = await connect(nodes);
    // Any gateway watches two of the partitions on other nodes.
    await client.createTopic('rows', { partitions: 3, copies: 1 });
    const rows = client.view('rows');
    const totalOf = (where: Record<string, string>) => follow(client, async () => (await rows.find({ where })).total);
    const followed: ReturnType<typeof totalOf>[] = [];
    for (let n = 0; n < 3; n++) {
      followed.push(totalOf(Object.fromEntries(Array.from({ length: 30 }, (_, i) => [`f${30 * n + i}`, 'x']))));
      await sleep(QUIET_MS);
    }
    const row = Object.fromEntries(Array.from({ length: 90 }, (_, i) => [`f${i}`, 'x']));
    const totals: string[] = [];
    for (const value of [row, { ...row, f0: 'x'.repeat(20_000) }, {}]) {
      await Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map((key) => rows.set(key, value)));
      await sleep(QUIET_MS);
      totals.push(followed.map(({ results }) => results.at(-1)).join());
    }
    expect(totals).toEqual(['6,6,6', '0,6,6', '0,0,0']);
    expect((await Promise.all(nodes.map(watchesOf))).sort((a, b) => a - b)).toEqual([0, 0, 1]);
  }),
);
