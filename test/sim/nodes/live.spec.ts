import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { expect, test } from '@jest/globals';
import { TidelineClient, type FindOptions } from '#client';
import { untilTrue } from '../../support/until-true.js';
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

const connect = (nodes: readonly SeededNode[]) =>
  TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress) });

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
    for (const [place, node] of nodes.entries()) {
      await Promise.all([work(), node.stop(pick(['SIGTERM', 'SIGKILL', 'SIGKILL'] as const))]);
      await settle(`the end of ${node.name}`);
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
