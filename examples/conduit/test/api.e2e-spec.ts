import { startTestNode, type TestNode } from 'tideline/testing';
import { Tokens } from '../src/auth/tokens.js';
import { COMMENTS_MAX } from '../src/comments/comments.service.js';
import * as views from '../src/views.js';
import { startConduit, store, storeUsers, type Conduit } from './conduit.js';

vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 });

type Agent = ReturnType<Conduit['withToken']>;
let node: TestNode;
let conduit: Conduit;
let guest: Conduit['guest'];
let ann: Agent, bob: Agent;
let bobId: string;
/** A list without its index passes with a test's few rows, so the node's warning has to fail the tests. */
const warnings: string[] = [];

beforeAll(async () => {
  node = await startTestNode({
    views: Object.values(views),
    operators: 'marked',
    onQueryWarning: (text) => warnings.push(text),
  });
  conduit = await startConduit(node.address);
  guest = conduit.guest;
  const ids = await storeUsers(node.client, ['ann', 'bob']);
  [ann, bob] = await Promise.all(ids.map(conduit.as));
  bobId = ids[1];
});
afterEach(() => expect(warnings.splice(0)).toEqual([]));
afterAll(() => conduit.app.close().then(node.stop));

const password = 'correct horse';
const draft = { title: 'Green tea', description: 'A guide', body: 'Let the water cool.' };
const statusesOf = async (answers: Promise<{ status: number }>[]) =>
  (await Promise.all(answers)).map(({ status }) => status).sort();

const publish = async (changes: object = {}) => {
  const { article } = (
    await ann
      .post('/articles')
      .send({ article: { ...draft, ...changes } })
      .expect(201)
  ).body;
  const { key } = (await node.client.topic(views.articles).first({ slug: article.slug }))!;
  return { article, id: key, path: `/articles/${encodeURIComponent(article.slug)}` };
};

const childrenOf = async (article: string) => ({
  comments: (await node.client.topic(views.comments).find({ where: { article }, limit: 0 })).total,
  favorites: (await node.client.topic(views.favorites).find({ where: { article }, limit: 0 })).total,
});

test('a user registers, changes the password and logs in with it, and only its hash is stored', async () => {
  const email = 'cy@example.com';
  const registered = await guest
    .post('/users')
    .send({ user: { email: 'Cy@Example.com', username: 'cy', password } })
    .expect(201);
  expect(registered.body.user).toEqual({ email, username: 'cy', bio: null, image: null, token: expect.any(String) });
  const cy = conduit.withToken(registered.body.user.token);
  await cy
    .put('/user')
    .send({ user: { bio: 'Tea', password: 'battery staple' } })
    .expect(200);

  await guest.post('/users/login').send({ user: { email, password } }).expect(401);
  await guest
    .post('/users/login')
    .send({ user: { email: 'nobody@example.com', password } })
    .expect(401);
  const { body } = await guest
    .post('/users/login')
    .send({ user: { email, password: 'battery staple' } })
    .expect(200);
  expect((await conduit.withToken(body.user.token).get('/user')).body.user).toMatchObject({
    username: 'cy',
    bio: 'Tea',
  });
  expect((await node.client.topic(views.users).first({ email }))!.value.password).toMatch(/^[\w+/]{64}$/);
});

test('one of the users who register a name at once gets it, and nobody takes the address of another', async () => {
  const racers = [1, 2, 3].map((n) =>
    guest.post('/users').send({ user: { email: `di${n}@example.com`, username: 'di', password } }),
  );
  expect(await statusesOf(racers)).toEqual([201, 422, 422]);
  await bob
    .put('/user')
    .send({ user: { email: 'ann@example.com' } })
    .expect(422, { errors: { body: ['email is taken'] } });
  await bob
    .put('/user')
    .send({ user: { email: 'bob@example.com' } })
    .expect(200);
});

test('a missing or foreign token gives 401, wrong input 422, and an unknown name 404', async () => {
  await guest.get('/articles/feed').expect(401, { errors: { body: ['Unauthorized'] } });
  await conduit
    .withToken(await new Tokens('x'.repeat(32)).sign(bobId))
    .get('/articles')
    .expect(401);
  expect(() => new Tokens(undefined)).toThrow('JWT_SECRET');

  await guest.post('/users').expect(422);
  await bob
    .put('/user')
    .send({ user: { image: 'ftp://example.com/bob.png' } })
    .expect(422);
  const { body } = await ann
    .post('/articles')
    .send({ article: { ...draft, title: ' ', body: 5 } })
    .expect(422);
  expect(body.errors.body).toEqual([expect.stringMatching(/^title: /), expect.stringMatching(/^body: /)]);
  for (const query of ['limit=101', 'offset=-1', 'tag=a&tag=b']) await guest.get(`/articles?${query}`).expect(422);

  for (const path of ['/profiles/nobody', '/articles/none', '/articles/none/comments'])
    await guest.get(path).expect(404);
  await ann.delete('/articles/none').expect(404);
});

test('only its author changes an article, and a new title brings a new slug', async () => {
  const { article, path } = await publish({ tagList: ['tea', 'cups', 'tea'] });
  expect(article).toEqual({
    ...draft,
    slug: expect.stringMatching(/^green-tea-/),
    tagList: ['cups', 'tea'],
    createdAt: expect.any(String),
    updatedAt: article.createdAt,
    favorited: false,
    favoritesCount: 0,
    author: { username: 'ann', bio: null, image: null, following: false },
  });
  expect((await publish({ tagList: ['tea'] })).article.slug).not.toBe(article.slug);
  await guest.get('/tags').expect({ tags: ['tea', 'cups'] });

  await bob
    .put(path)
    .send({ article: { body: 'Boil it.' } })
    .expect(403);
  await bob.delete(path).expect(403);
  const { body } = await ann
    .put(path)
    .send({ article: { title: 'Thé vert' } })
    .expect(200);
  expect(body.article).toMatchObject({ title: 'Thé vert', body: draft.body, tagList: ['cups', 'tea'] });
  await guest.get(path).expect(404);
  await guest.get(`/articles/${encodeURIComponent(body.article.slug)}`).expect(200, body);
});

test('following and favoriting count once, and the next answer has them', async () => {
  const { article, path } = await publish();
  await bob.get('/articles/feed').expect({ articles: [], articlesCount: 0 });
  for (let i = 0; i < 2; i++) {
    expect((await bob.post('/profiles/ann/follow').expect(200)).body.profile.following).toBe(true);
    expect((await bob.post(`${path}/favorite`).expect(200)).body.article).toMatchObject({
      favorited: true,
      favoritesCount: 1,
    });
  }
  const { body: _, ...card } = article;
  const seenByBob = { ...card, favorited: true, favoritesCount: 1, author: { ...card.author, following: true } };
  expect((await bob.get('/articles/feed?limit=1')).body.articles).toEqual([seenByBob]);
  await guest.get('/articles?favorited=bob').expect({ articles: [{ ...card, favoritesCount: 1 }], articlesCount: 1 });

  expect((await bob.delete('/profiles/ann/follow').expect(200)).body.profile.following).toBe(false);
  await bob.delete(`${path}/favorite`).expect(200, { article });
  await bob.get('/articles/feed').expect({ articles: [], articlesCount: 0 });
});

test('only its author deletes a comment', async () => {
  const { path } = await publish();
  const { comment } = (
    await bob
      .post(`${path}/comments`)
      .send({ comment: { body: 'Thanks' } })
      .expect(200)
  ).body;
  expect(comment).toMatchObject({ id: expect.any(Number), body: 'Thanks', author: { username: 'bob' } });
  await ann.delete(`${path}/comments/${comment.id}`).expect(403);
  await guest.get(`${path}/comments`).expect({ comments: [comment] });
  await bob.delete(`${path}/comments/${comment.id}`).expect(204);
  await bob.delete(`${path}/comments/${comment.id}`).expect(404);
  await guest.get(`${path}/comments`).expect({ comments: [] });
});

test('comments and favorites that race with the deletion of their article leave no orphan', async () => {
  const { id, path } = await publish();
  const react = () => [bob.post(`${path}/comments`).send({ comment: { body: 'Hm' } }), bob.post(`${path}/favorite`)];
  await Promise.all(react());
  expect(await childrenOf(id)).toEqual({ comments: 1, favorites: 1 });
  const statuses = await statusesOf([...react(), ann.delete(path), ...react(), ...react()]);
  expect(statuses.filter((status) => status !== 200 && status !== 404)).toEqual([204]);
  expect(await childrenOf(id)).toEqual({ comments: 0, favorites: 0 });
});

test('racing comments stop at the limit, and an article with more rows than one cascade takes is deleted', async () => {
  const { article, id, path } = await publish();
  const { createdAt, updatedAt } = article;
  const comment = { article: id, author: bobId, body: 'Hm', createdAt, updatedAt };
  await store(
    node.client,
    views.comments,
    Array.from({ length: COMMENTS_MAX - 2 }, (_, n) => [`${id}/${n}`, { ...comment, id: n }]),
  );
  const racers = [1, 2, 3, 4, 5].map(() => bob.post(`${path}/comments`).send({ comment: { body: 'Me too' } }));
  expect(await statusesOf(racers)).toEqual([200, 200, 409, 409, 409]);
  expect((await guest.get(`${path}/comments`)).body.comments).toHaveLength(COMMENTS_MAX);

  const fans = await storeUsers(
    node.client,
    Array.from({ length: 3200 }, (_, n) => `fan${n}`),
  );
  await store(
    node.client,
    views.favorites,
    fans.map((user) => [`${user}/${id}`, { user, article: id }]),
  );
  await ann.delete(path).expect(204);
  expect(await childrenOf(id)).toEqual({ comments: 0, favorites: 0 });
});
