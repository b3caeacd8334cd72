import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { TidelineClient, type FindOptions, type Found } from '#client';
import { LEVEL_OF, THIS_PROGRAM } from '#kernel';
import { topic } from '#views';
import { RandomQueries } from '../../queries/random-queries.js';
import { SqliteOracle } from '../../queries/sqlite-oracle.js';
import { untilTrue } from '../../support/until-true.js';
import { onSeededNodes } from './seeded-cluster.js';

const viewsWith = (by: string) => `
  import { z } from 'zod';
  import { Apply, View, table, topic } from 'tideline/views';
  const by = ${by};
  const value = z.object({ author: z.string(), at: z.number().nullable(), tags: z.array(z.string()), state: z.string().default('new') });
  export const posts = topic('posts', { value, partitions: 2, by });
  export const cards = table(posts).map((post) => post).view({ name: 'cards', version: 1, by });
  export const parts = table(posts).map((post) => post).view({ name: 'parts', version: 1, by, partitioned: true });
  @View({ topic: posts, name: 'latest', version: 1, by })
  export class Latest { @Apply() put(_state, { value, ttlMs }) { return ttlMs === null ? value : null; } }`;
const BY = "[['at'], ['author', 'at'], ['tags', 'at'], ['state', 'author', 'at']]";
const TTL_MS = 2000;

const LISTS = {
  author: ['ann', 'Anna', 'bob', 'zoë', 'ZOË'],
  at: [null, 0, 1, 2, 3, 5, 8, 13],
  tags: ['a', 'b', 'bc', 'D'],
  state: ['new', 'old'],
  $key: Array.from({ length: 60 }, (_, n) => `p${n}`),
};
const SORTABLE = ['$key', 'at', 'at', 'author', 'state'];

test(
  'random queries agree with SQLite through find, tx.find and live, in topics, projections and derived views, through expiry, a split and a release that adds indexes',
  onSeededNodes(async (cluster) => {
    const { simulation } = cluster;
    const random = new RandomQueries((count) => simulation.pick(Array.from({ length: count }, (_, n) => n)), ['tags']);
    const { pick, below, some } = random;
    const keys = LISTS.$key;
    const args = ['--snapshot-interval-ms=1000'];
    const nodes = await cluster.start({ args, views: viewsWith("[['at']]") });
    const client = await TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress) });
    const posts = topic('posts', { value: z.looseObject({ state: z.string().default('new') }) });
    const oracle = new SqliteOracle(['author', 'at', 'tags', 'state']);
    let found = 0;

    /** Changes the oracle's row, and returns the post to write, or null for a deletion. */
    const change = (key: string) => {
      const post = { author: pick(LISTS.author), at: pick(LISTS.at), tags: some(LISTS.tags, 3) };
      const written = below(8) === 0 ? null : { ...post, ...(below(2) === 0 && { state: 'old' }) };
      oracle.set(key, written && { state: 'new', ...written });
      return written;
    };
    const write = async (key: string, ttlMs?: number) => {
      const post = change(key);
      await (post ? client.set('posts', key, JSON.stringify(post), ttlMs ? { ttlMs } : {}) : client.del('posts', key));
    };
    const newQuery = () => ({ ...random.query(LISTS, SORTABLE), offset: pick([0, 0, 2, 7]), limit: pick([1, 3, 20]) });
    type Query = ReturnType<typeof newQuery>;
    type Find = (query: FindOptions) => Promise<Found<{ key: unknown }>>;
    const pageOf = ({ entries, total }: Found<{ key: unknown }>) => ({ keys: entries.map(({ key }) => key), total });
    const expected = (query: Query, offset = query.offset) => {
      const all = oracle.keysOf(query);
      return { keys: all.slice(offset, offset + query.limit), total: all.length };
    };
    const compare = async (through: string, find: Find) => {
      const query = newQuery();
      const page = await find(query);
      expect({ through, query, ...pageOf(page) }).toEqual({ through, query, ...expected(query) });
      found += page.entries.length;
      const next = page.cursor && pageOf(await find({ ...query, offset: 0, cursor: page.cursor })).keys;
      expect([through, query, next ?? []]).toEqual([through, query, expected(query, query.offset + query.limit).keys]);
    };
    const compareIn = (view: string) => compare(view, (query) => client.view(view).find(query));
    const compareBehindOwnWrites = () => {
      const changes = [...new Set(some(keys, 6))].map((key) => [key, change(key)] as const);
      return client.transaction(async (tx) => {
        for (const [key, post] of changes)
          if (post === null) tx.delete(posts, key);
          else tx.set(posts, key, post);
        for (let n = 0; n < 2; n++) await compare('tx.find', (query) => tx.find(posts, query));
      });
    };
    const work = async () => {
      const pages = ['posts', 'posts', 'posts', 'cards', 'parts', 'latest'].map((view) => {
        const page = { view, query: newQuery(), shown: undefined as unknown };
        const live = client.live(async () => pageOf(await client.view(view).find(page.query)));
        const show = (shown: unknown) => (page.shown = shown);
        return Object.assign(page, { subscription: live.subscribe({ next: show, error: show }) });
      });
      for (let round = 0; round < 4; round++) {
        // A live query that has missed a change would be put right by the next one, so some rounds change only one row.
        await Promise.all([...new Set(round % 2 === 0 ? some(keys, 20) : [pick(keys)])].map((key) => write(key)));
        if (round % 2 === 0) await compareBehindOwnWrites();
        await Promise.all(['posts', 'cards', 'parts', 'latest'].map(compareIn));
        for (const page of pages) {
          const wanted = expected(page.query);
          await untilTrue(`the live page ${JSON.stringify([page.view, page.query, wanted])}`, async () =>
            isDeepStrictEqual(page.shown, wanted),
          );
        }
      }
      for (const { subscription } of pages) subscription.unsubscribe();
    };

    await Promise.all(keys.map((key) => write(key)));
    await work();
    await Promise.all(keys.slice(0, 20).map((key) => write(key, TTL_MS)));
    await Promise.all(['posts', 'cards'].map(compareIn));
    await sleep(TTL_MS + 10);
    for (const key of keys.slice(0, 20)) oracle.set(key, null);
    await work();
    for (const [place, node] of nodes.entries()) {
      await node.stop(pick(['SIGTERM', 'SIGKILL'] as const));
      const restarted = cluster.launch(node.name, place, args, viewsWith(BY));
      await work();
      await cluster.ready([restarted]);
    }
    const splitting = cluster.tideline(nodes[0], 'topic', 'alter', 'posts', '--partitions', '4', '--yes');
    await work();
    expect(await splitting).toMatchObject({ code: 0 });
    await work();
    oracle.close();
    expect(found).toBeGreaterThan(300);
  }),
);

test('operators are refused until the last node knows them, and plain queries go on', async () => {
  const { level } = THIS_PROGRAM;
  await onSeededNodes(async (cluster) => {
    let isUpgraded = false;
    const isOld = () => !isUpgraded && cluster.simulation.current.name.startsWith('node-3');
    Object.defineProperty(THIS_PROGRAM, 'level', { get: () => (isOld() ? LEVEL_OF.queryOperators - 1 : level) });
    const nodes = await cluster.start({ views: viewsWith(BY) });
    const client = await TidelineClient.connect({ addresses: [nodes[0].nativeAddress] });
    await client.view('posts').set('p', { author: 'ann', at: 1, tags: [] });
    const totalOf = (query: FindOptions) => client.find('posts', query).then(({ total }) => total, String);
    expect(await totalOf({ where: { author: 'ann' }, orderBy: ['at'], nulls: 'first' })).toBe(1);
    const newer: FindOptions[] = [{ where: { at: { gt: 0 } } }, { orderBy: 'at', nulls: 'last' }];
    for (const query of newer) expect(await totalOf(query)).toMatch(/queries with operators.*upgrade node 3/);
    await nodes[2].stop();
    isUpgraded = true;
    await cluster.ready([cluster.launch('node-3', 2, [], viewsWith(BY))]);
    for (const query of newer) await untilTrue('the new level', async () => (await totalOf(query)) === 1);
  })().finally(() => Object.defineProperty(THIS_PROGRAM, 'level', { value: level }));
});

test('isEmpty and endsWith are refused until the last node knows them, and then serve deleteMany too', async () => {
  const { level } = THIS_PROGRAM;
  await onSeededNodes(async (cluster) => {
    let isUpgraded = false;
    const isOld = () => !isUpgraded && cluster.simulation.current.name.startsWith('node-3');
    Object.defineProperty(THIS_PROGRAM, 'level', { get: () => (isOld() ? LEVEL_OF.queryOperators : level) });
    const nodes = await cluster.start({ views: viewsWith(BY) });
    const client = await TidelineClient.connect({ addresses: [nodes[0].nativeAddress] });
    const posts = client.topic(topic('posts', { value: z.any() }));
    await posts.set('p', { author: 'ann', at: 1, tags: [] });
    await posts.set('q', { author: 'bob', at: 1, tags: ['a'] });
    const totalOf = (where: FindOptions['where']) => client.find('posts', { where }).then(({ total }) => total, String);
    expect(await totalOf({ author: { contains: 'nn' } })).toBe(1);
    const newer = [{ tags: { isEmpty: true } }, { or: [{ author: { not: { endsWith: 'nn' } } }] }];
    const refusal = /queries with isEmpty or endsWith.*upgrade node 3/;
    for (const where of newer) {
      expect(await totalOf(where)).toMatch(refusal);
      await expect(posts.deleteMany({ where })).rejects.toThrow(refusal);
      await expect(client.transaction((tx) => tx.find('posts', { where }))).rejects.toThrow(refusal);
    }
    await nodes[2].stop();
    isUpgraded = true;
    await cluster.ready([cluster.launch('node-3', 2, [], viewsWith(BY))]);
    for (const where of newer) await untilTrue('the new level', async () => (await totalOf(where)) === 1);
    expect(await posts.deleteMany({ where: newer[0] })).toMatchObject({ deleted: 1 });
    expect((await posts.find()).entries.map(({ key }) => key)).toEqual(['q']);
  })().finally(() => Object.defineProperty(THIS_PROGRAM, 'level', { value: level }));
});
