import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { TidelineClient, type FindOptions } from '#client';
import { SqliteDatabase } from '#sqlite';
import { onSeededNodes } from './seeded-cluster.js';

const viewsWith = (by: string) => `
  import { z } from 'zod';
  import { Apply, View, table, topic } from 'tideline/views';
  const by = ${by};
  const value = z.object({ author: z.string(), at: z.number(), tags: z.array(z.string()), state: z.string().default('new') });
  export const posts = topic('posts', { value, partitions: 2, by });
  export const cards = table(posts).map((post) => post).view({ name: 'cards', version: 1, by });
  export const parts = table(posts).map((post) => post).view({ name: 'parts', version: 1, by, partitioned: true });
  @View({ topic: posts, name: 'latest', version: 1, by })
  export class Latest { @Apply() put(_state, { value, ttlMs }) { return ttlMs === null ? value : null; } }`;
const BY = "[['at'], ['author', 'at'], ['tags', 'at'], ['state', 'author']]";
const TTL_MS = 2000;

const LISTS = { author: ['ann', 'bob', 'cy', 'zoë'], tags: ['a', 'b', 'c', 'd'], state: ['new', 'old'] };

/** The rows in SQLite, which answers each query too. */
class Oracle {
  private readonly database = new SqliteDatabase(':memory:');

  constructor() {
    this.database.exec('CREATE TABLE posts (key TEXT PRIMARY KEY, author, at, tags, state, expires)');
  }

  run(sql: string, ...values: unknown[]): void {
    this.database.prepare(sql).run(...values);
  }

  find({ where = {}, orderBy = 'key', order = 'asc', from, to, offset = 0, limit }: FindOptions, view: string) {
    const conditions = Object.keys(where).map((field) =>
      field === 'tags'
        ? '(SELECT count(*) FROM json_each(tags) WHERE value IN (SELECT value FROM json_each(?))) > 0'
        : `posts.${field.replace('$', '')} IN (SELECT value FROM json_each(?))`,
    );
    if (from !== undefined) conditions.push(`at >= ${Number(from)}`);
    if (to !== undefined) conditions.push(`at < ${Number(to)}`);
    if (view === 'latest') conditions.push('NOT expires');
    const values = Object.values(where).map((wanted) => JSON.stringify(wanted));
    const matches = `FROM posts WHERE ${[1, ...conditions].join(' AND ')}`;
    const all = (sql: string) => this.database.prepare(sql).all(...values) as { key: string; total: number }[];
    return {
      keys: all(`SELECT key ${matches} ORDER BY ${orderBy} ${order}, key ${order} LIMIT ${limit} OFFSET ${offset}`).map(
        ({ key }) => key,
      ),
      total: all(`SELECT count(*) AS total ${matches}`)[0].total,
    };
  }

  close(): void {
    this.database.close();
  }
}

test(
  'random queries agree with SQLite in topics, projections and derived views, through expiry, a split and a release that adds indexes',
  onSeededNodes(async (cluster) => {
    const { simulation } = cluster;
    const pick = <T>(all: readonly T[]): T => simulation.pick(all);
    const below = (count: number) => pick(Array.from({ length: count }, (_, n) => n));
    const some = <T>(all: readonly T[], max: number) => Array.from({ length: below(max + 1) }, () => pick(all));
    const keys = Array.from({ length: 60 }, (_, n) => `p${n}`);
    const args = ['--snapshot-interval-ms=1000'];
    const nodes = await cluster.start({ args, views: viewsWith("[['at']]") });
    const client = await TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress) });
    const oracle = new Oracle();
    let found = 0;

    const write = async (key: string, ttlMs?: number) => {
      const post = {
        author: pick(LISTS.author),
        at: below(20),
        tags: some(LISTS.tags, 3),
        state: pick(['old', undefined]),
      };
      const row = [key, post.author, post.at, JSON.stringify(post.tags), post.state ?? 'new', ttlMs ?? 0];
      const isDeleted = below(8) === 0;
      if (isDeleted) oracle.run('DELETE FROM posts WHERE key = ?', key);
      else oracle.run('REPLACE INTO posts VALUES (?, ?, ?, ?, ?, ?)', ...row);
      await (isDeleted
        ? client.del('posts', key)
        : client.set('posts', key, JSON.stringify(post), ttlMs ? { ttlMs } : {}));
    };
    const compare = async (view: string) => {
      const fields = some([...Object.entries(LISTS), ['$key', keys] as const], 2);
      const where = Object.fromEntries(
        fields.map(([field, values]) => [field, some(values, field === '$key' ? 20 : 3)]),
      );
      const orderBy = pick([undefined, 'at', 'at', 'author']);
      const [from, to] = [0, 0].map(() => (orderBy === 'at' && below(4) === 0 ? below(20) : undefined));
      const limit = pick([1, 3, 20]);
      const query = {
        where,
        orderBy,
        order: pick(['asc', 'desc'] as const),
        from,
        to,
        offset: pick([0, 0, 2, 7]),
        limit,
      };
      const { entries, total, cursor } = await client.view(view).find(query);
      expect({ view, query, keys: entries.map(({ key }) => key), total }).toEqual({
        view,
        query,
        ...oracle.find(query, view),
      });
      found += entries.length;
      const next =
        cursor && (await client.view(view).find({ ...query, offset: 0, cursor })).entries.map(({ key }) => key);
      expect([view, query, next ?? []]).toEqual([
        view,
        query,
        oracle.find({ ...query, offset: query.offset + limit }, view).keys,
      ]);
    };
    const work = async () => {
      for (let round = 0; round < 4; round++) {
        await Promise.all([...new Set(some(keys, 20))].map((key) => write(key)));
        await Promise.all(['posts', 'cards', 'parts', 'latest'].flatMap((view) => [compare(view), compare(view)]));
      }
    };

    await Promise.all(keys.map((key) => write(key)));
    await work();
    await Promise.all(keys.slice(0, 20).map((key) => write(key, TTL_MS)));
    await Promise.all(['posts', 'cards'].map(compare));
    await sleep(TTL_MS + 10);
    oracle.run('DELETE FROM posts WHERE expires');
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
