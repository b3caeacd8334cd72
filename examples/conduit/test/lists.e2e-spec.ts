import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server } from 'node:net';
import { TidelineClient } from 'tideline';
import { startTestNode, type TestNode } from 'tideline/testing';
import { newId, slugOf } from '../src/ids.js';
import * as views from '../src/views.js';
import { startConduit, store, storeUsers, type Conduit } from './conduit.js';

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

const ARTICLES = Number(process.env.ARTICLES ?? 2000);
const BODY_BYTES = Number(process.env.BODY_BYTES ?? 1500);
const USERS = 1000;
const topics = [views.users, views.follows, views.articles, views.comments, views.favorites];
const derived = [views.cards, views.favoriteCards, views.tags];

let seed = 1;
const random = () => (seed = (seed * 48_271) % 2_147_483_647) / 2_147_483_647;
/** Low numbers are the likeliest, so that some tags and authors are popular. */
const skewed = (bound: number) => Math.floor(random() ** 3 * bound);

// `user0` has written, and favorited, more than half of the articles, and most articles have `tag0`.
const written = Array.from({ length: ARTICLES }, (_, n) => ({
  id: newId(),
  title: `The title of article number ${n}`,
  author: random() < 0.55 ? 0 : skewed(USERS),
  tagList: [...new Set([random() < 0.95 ? 0 : 1, skewed(200), skewed(200)])].map((tag) => `tag${tag}`),
  createdAt: new Date(Date.UTC(2026, 0, 1, 0, n)).toISOString(),
  fans: new Set([random() < 0.95 ? 0 : 1, 2 + skewed(USERS - 2)]),
})).reverse();
type Written = (typeof written)[number];

let node: TestNode;
let conduit: Conduit;
let ids: string[];
/** Passes on the application's connections to the node, and counts their bytes in both directions. */
let relay: Server;
let relayedBytes = 0;

beforeAll(async () => {
  node = await startTestNode({ views: Object.values(views), operators: 'marked' });
  relay = createServer((near) => {
    const far = connect(Number(node.address.split(':')[1]), '127.0.0.1');
    for (const [from, to] of [
      [near, far],
      [far, near],
    ])
      from
        .on('data', ({ length }) => (relayedBytes += length))
        .on('error', () => to.destroy())
        .pipe(to);
  }).listen(0, '127.0.0.1');
  await once(relay, 'listening');
  conduit = await startConduit(`127.0.0.1:${(relay.address() as AddressInfo).port}`);

  ids = await storeUsers(
    node.client,
    Array.from({ length: USERS }, (_, n) => `user${n}`),
  );
  const texts = { description: 'One sentence that tells what the article is about.', body: 'x'.repeat(BODY_BYTES) };
  const articleOf = ({ id, title, author, tagList, createdAt }: Written) => ({
    ...texts,
    slug: slugOf(title, id),
    title,
    author: ids[author],
    tagList,
    createdAt,
    updatedAt: createdAt,
  });
  await store(
    node.client,
    views.articles,
    written.map((article) => [article.id, articleOf(article)]),
  );
  const favorites = written.flatMap(({ id, fans }) => [...fans].map((fan) => ({ user: ids[fan], article: id })));
  await store(
    node.client,
    views.favorites,
    favorites.map((row) => [`${row.user}/${row.article}`, row]),
  );
  // After such an import, the derived views may need longer than a request waits.
  for (const { name } of derived) await node.client.find(name, { limit: 0, timeoutMs: 240_000 });
});
afterAll(async () => {
  await conduit.app.close();
  relay.close();
  await node.stop();
});

const pageOf = (matches: Written[], offset: number) => ({
  articlesCount: matches.length,
  articles: matches.slice(offset, offset + 20).map(({ title, author, fans }) => ({
    title,
    favoritesCount: fans.size,
    author: { username: `user${author}` },
  })),
});

test('every combination of tag, author and favorited gives the right pages and count', async () => {
  for (const tag of [undefined, 'tag0', 'tag1', 'unused'])
    for (const author of [undefined, 'user0', 'user1', 'nobody'])
      for (const favorited of [undefined, 'user0', 'user2', 'nobody']) {
        const matches = written.filter(
          (article) =>
            (!tag || article.tagList.includes(tag)) &&
            (!author || author === `user${article.author}`) &&
            (!favorited || article.fans.has(Number(favorited.slice('user'.length)))),
        );
        for (const offset of new Set([0, matches.length >> 1, Math.max(0, matches.length - 5)])) {
          const query = { tag, author, favorited, offset };
          const { body } = await conduit.guest.get('/articles').query(query);
          expect(body, JSON.stringify(query)).toMatchObject(pageOf(matches, offset));
        }
      }
});

test("the feed's page of 200 authors is one find, and all its reads take less than 20 kB", async () => {
  await node.client.topic(views.follows).set(ids[0], ids.slice(1, 201));
  const reader = await conduit.as(ids[0]);
  const matches = written.filter(({ author }) => author >= 1 && author <= 200);
  expect((await reader.get('/articles/feed?offset=40')).body).toMatchObject(pageOf(matches, 40));

  const find = vi.spyOn(conduit.app.get(TidelineClient), 'find');
  relayedBytes = 0;
  expect((await reader.get('/articles/feed')).body).toMatchObject(pageOf(matches, 0));
  console.log(`The feed's page took ${relayedBytes} bytes.`);
  expect(find).toHaveBeenCalledTimes(1);
  expect(relayedBytes).toBeLessThan(20_000);
});

test('all views and indexes take at most five times the memory of the entries', async () => {
  const memory: Record<string, { entries: number; indexes: number; workingState: number }> = {};
  for (const { name } of [...topics, ...derived])
    memory[name] = ((await (await fetch(`${node.url}/v1/views/${name}`)).json()) as { memory: never }).memory;
  const entries = topics.reduce((sum, { name }) => sum + memory[name].entries, 0);
  const all = Object.values(memory).reduce((sum, view) => sum + view.entries + view.indexes + view.workingState, 0);
  console.table(memory);
  console.log(`The topics' entries take ${entries} bytes, and all views ${all} bytes with them.`);
  expect(entries).toBeGreaterThan(ARTICLES * BODY_BYTES);
  expect(all).toBeLessThanOrEqual(5 * entries);
});
