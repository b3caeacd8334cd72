import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { TidelineClient, json, type TidelineError } from '#client';
import type { Cluster, View } from '#api';
import { untilTrue } from '../../support/until-true.js';
import { articles, comments, forumViews, users } from './constrained-app.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';

const started = async (cluster: SeededCluster, nodes = 1) => {
  const all = await cluster.start({ nodes, views: forumViews() });
  const client = await TidelineClient.connect({ addresses: all.map(({ nativeAddress }) => nativeAddress) });
  const set = (topic: string, key: string, row: unknown, options = {}) => client.set(topic, key, json(row), options);
  const keysOf = async (topic: string) =>
    (await client.find(topic, { limit: 10_000 })).entries.map(({ key }) => String(key));
  return { node: all[0], all, client, set, keysOf };
};

/** Resolves with `ok`, or the error's code, for each call. */
const endsOf = (calls: readonly Promise<unknown>[]): Promise<string[]> =>
  Promise.all(
    calls.map((call) =>
      call.then(
        () => 'ok',
        ({ code }: TidelineError) => code,
      ),
    ),
  );

test(
  'unique refuses a second value as readers get it, in every kind of write, and judges a transaction by its end state',
  onSeededNodes(async (cluster) => {
    const { node, client, set, keysOf } = await started(cluster);
    const typed = client.topic(users);
    const { offset } = await set('users', 'ann', { email: 'a@x', name: 'Ann' });
    await set('users', 'bob', { email: 'b@x' });
    expect((await client.get('users', 'ann'))!.offset).toBe(offset);
    const taken = {
      code: 'not-unique',
      outcome: 'rejected',
      details: { topic: 'users', key: 'cy', field: 'email', otherKey: 'ann' },
    };
    const cy = { email: 'A@X' };
    await expect(set('users', 'cy', cy)).rejects.toMatchObject(taken);
    await expect(set('users', 'cy', cy, { ifAbsent: true })).rejects.toMatchObject(taken);
    await expect(client.append('users', { key: 'cy', value: json(cy) }, { idempotencyKey: 'k' })).rejects.toMatchObject(
      taken,
    );
    await expect(typed.transaction({ commands: [{ key: 'cy', value: cy }] })).rejects.toMatchObject(taken);
    let runs = 0;
    await expect(typed.update('cy', () => (runs++, cy))).rejects.toMatchObject(taken);
    await expect(client.transaction((tx) => (runs++, tx.set(users, 'cy', cy)))).rejects.toMatchObject(taken);
    expect(runs).toBe(2);
    const answer = await ask(node, '/v1/views/users/entries/cy', { method: 'PUT', body: cy });
    expect([answer.status, answer.json]).toMatchObject([409, taken]);
    await expect(set('users', 'cy', { team: 'none', name: 'Ann' })).rejects.toMatchObject({
      details: { field: 'team, name' },
    });
    await expect(set('users', 'bob', cy, { ifAbsent: true })).rejects.toMatchObject({ code: 'condition-failed' });
    await expect(set('users', 'bob', cy, { ifOffset: 99_999 })).rejects.toMatchObject({ code: 'condition-failed' });

    const shared = [
      { email: null },
      {},
      { email: 'n@x' },
      { email: 'b@x' },
      { email: 'n@x' },
      { team: 'red', name: 'Ann' },
    ];
    const ends = await endsOf(shared.map((row, i) => set('users', `u${i}`, row)));
    expect(ends.toSorted()).toEqual(['not-unique', 'not-unique', 'ok', 'ok', 'ok', 'ok']);
    expect(await keysOf('users')).toHaveLength(6);

    await client.transaction((tx) => {
      tx.set(users, 'ann', { email: 'b@x' });
      tx.set(users, 'bob', { email: 'a@x' });
    });
    await Promise.all(
      Array.from({ length: 20 }, () => typed.update('ann', (ann) => ({ ...ann, visits: (ann!['visits'] ?? 0) + 1 }))),
    );
    expect(await typed.get('ann')).toEqual({ email: 'b@x', visits: 20 });
    const once = () => typed.update('ann', (ann) => ({ ...ann, visits: 0 }), { idempotencyKey: 'once' });
    expect([(await once()).repeated, (await once()).repeated]).toEqual([false, true]);
  }),
);

test(
  'belongsTo refuses a row without its parent, and deletes rows with their parent through all levels',
  onSeededNodes(async (cluster) => {
    const { node, client, set, keysOf } = await started(cluster);
    const missing = { code: 'missing-parent', details: { topic: 'articles', key: 'a', field: 'author' } };
    await expect(set('articles', 'a', { author: 'ann' })).rejects.toMatchObject(missing);
    await client.transaction((tx) => {
      tx.set(comments, 'c1', { article: 'a' });
      tx.set(articles, 'a', { author: 'ann' });
      tx.set(users, 'ann', {});
    });
    await Promise.all([set('users', 'bob', {}), set('tags', '7', 'seven')]);
    await Promise.all([set('articles', 'b', { author: 'bob' }), set('articles', 'n', { author: 'bob', tag: 7 })]);
    await expect(set('articles', 'x', { author: 'bob', tag: ['7'] })).rejects.toMatchObject({
      code: 'invalid-value',
      details: { field: 'tag' },
    });
    await set('comments', 'c2', { article: 'b', replyTo: 'c1' });
    await set('comments', 'c3', { article: 'b', replyTo: 'c2' });
    await set('comments', 'kept', { article: 'b' });
    await set('comments', 'moved', { article: 'a' });

    await expect(client.del('users', 'ann', { ifOffset: 1 })).rejects.toMatchObject({ code: 'condition-failed' });
    await client.transaction((tx) => {
      tx.delete(users, 'ann');
      tx.set(users, 'ann', {});
    });
    expect(await keysOf('comments')).toHaveLength(5);
    const late = client.transaction((tx) => {
      tx.delete(users, 'ann');
      tx.set(comments, 'late', { article: 'a' });
    });
    await expect(late).rejects.toMatchObject({ code: 'missing-parent' });
    await client.transaction((tx) => {
      tx.set(comments, 'early', { article: 'a' });
      tx.delete(users, 'ann');
      tx.set(comments, 'moved', { article: 'b' });
    });
    expect([await keysOf('articles'), await keysOf('comments')]).toEqual([
      ['b', 'n'],
      ['kept', 'moved'],
    ]);

    await Promise.all([client.del('tags', '7'), set('tags', '7', 'again')]);
    expect([await keysOf('articles'), await keysOf('tags')]).toEqual([['b'], ['7']]);

    const remove = () =>
      fetch(`http://${node.httpAddress}/v1/views/articles/entries/b`, {
        method: 'DELETE',
        headers: { 'idempotency-key': 'k' },
      }).then((response) => response.json());
    const first = await remove();
    expect(await keysOf('comments')).toEqual([]);
    await set('articles', 'b', { author: 'bob' });
    expect(await remove()).toEqual(first);
    expect(await keysOf('articles')).toEqual(['b']);
    expect(await cluster.tideline(node, 'erase', 'bob', 'users', '--yes')).toMatchObject({ code: 0 });
    expect(await keysOf('articles')).toEqual([]);
  }),
);

test(
  'a refusal leaves no key on disk, and a repeat of its request stays refused',
  onSeededNodes(async (cluster) => {
    const { node, client, set } = await started(cluster);
    const write = () =>
      client.append('articles', { key: 'own-key', value: json({ author: 'gone-user' }) }, { idempotencyKey: 'k' });
    const whole = {
      code: 'missing-parent',
      message: expect.stringContaining('gone-user'),
      details: { key: 'own-key' },
    };
    await expect(write()).rejects.toMatchObject(whole);
    await expect(write()).rejects.toMatchObject(whole);
    await expect(set('articles', 'own-key', { author: 'gone-user' })).rejects.toMatchObject(whole);
    expect(node.disk.files().filter((path) => /gone-user|own-key/.test(String(node.disk.contents(path))))).toEqual([]);
    await set('users', 'gone-user', {});
    await expect(write()).rejects.toMatchObject({ code: 'missing-parent', details: { field: 'author' } });
  }),
);

test(
  'a parent takes no expiry, while a row may expire and then frees its value',
  onSeededNodes(async (cluster) => {
    const { client, set } = await started(cluster);
    await set('users', 'ann', {});
    await set('articles', 'a', { author: 'ann' });
    const calls = [
      set('users', 'ann', {}, { ttlMs: 5 }),
      client.command('users', 'ann', 'expire', [5]),
      client.command('users', 'ann', 'del'),
      client.command('likes', 'l', 'setnx', ['{}']),
      set('tags', 't', 1),
    ];
    expect(await endsOf(calls)).toEqual(['invalid-value', 'invalid-value', 'ok', 'invalid-value', 'ok']);
    await set('users', 'ann', {});
    await set('articles', 'a', { author: 'ann' }, { ifAbsent: true });
    await set('likes', 'l1', { article: 'a', code: 'x' }, { ttlMs: 1000 });
    await expect(set('likes', 'l2', { article: 'a', code: 'x' })).rejects.toMatchObject({ code: 'not-unique' });
    await sleep(1001);
    await set('likes', 'l2', { article: 'a', code: 'x' });
  }),
);

test(
  'all writers of a busy parent make progress, and its deletion gets through while they go on',
  onSeededNodes(async (cluster) => {
    const { all, client, set, keysOf } = await started(cluster, 3);
    await set('users', 'ann', {});
    await set('articles', 'a', { author: 'ann' });
    let written = 0;
    const comment = async (writer: number): Promise<unknown> => {
      for (let n = 0; ; n++) {
        const answer = await ask(all[writer % 3], `/v1/views/comments/entries/${writer}-${n}`, {
          method: 'PUT',
          body: { article: 'a' },
        });
        if (answer.status !== 200) return [n > 2, answer.json.code];
        written++;
      }
    };
    const writers = Promise.all(Array.from({ length: 9 }, (_, writer) => comment(writer)));
    for (let at = 0; at < 5; at++) await set('articles', 'a', { author: 'ann', at });
    await untilTrue('the comments', async () => written > 60);
    await client.del('users', 'ann');
    expect(await writers).toEqual(Array.from({ length: 9 }, () => [true, 'missing-parent']));
    expect(written).toBeLessThan(150);
    expect(await keysOf('comments')).toEqual([]);
  }),
);

test(
  'a cascade above the limit is refused whole and names its topic, and changes of topics that would break constraints are refused',
  onSeededNodes(async (cluster) => {
    const { node, client, set, keysOf } = await started(cluster);
    await Promise.all([set('users', 'ann', {}), set('users', 'bob', {}), set('tags', 't', 1)]);
    await set('articles', 'a', { author: 'ann' });
    const likes = Array.from({ length: 4095 }, (_, n) => ({ key: `l${n}`, value: json({ article: 'a' }) }));
    await expect(client.append('likes', [...likes, ...likes])).rejects.toMatchObject({ code: 'request-too-large' });
    await client.append('likes', likes);
    await expect(client.del('users', 'ann')).rejects.toMatchObject({
      code: 'request-too-large',
      outcome: 'rejected',
      details: { topic: 'likes', limit: 4096 },
    });
    expect((await client.find('likes', { limit: 0 })).total).toBe(4095);
    await client.del('likes', 'l0');
    await client.del('users', 'ann');
    expect([await keysOf('users'), await keysOf('likes')]).toEqual([['bob'], []]);

    await expect(client.alterTopic('users', { partitions: 128, force: true })).rejects.toThrow(
      'give users fewer partitions',
    );
    await expect(client.alterTopic('likes', { partitions: 64 })).rejects.toThrow('fewer partitions');
    await expect(client.createTopic('old', { expiredTo: 'users' })).rejects.toThrow(
      'expiredTo of topic old writes to topic users',
    );
    await expect(client.deleteTopic('tags')).rejects.toThrow('delete those topics first');
    for (const name of ['likes', 'comments', 'articles', 'tags']) await client.deleteTopic(name);
    await expect(client.createTopic('tags', { view: { maxEntries: 9 } })).rejects.toThrow('topic tags is a parent');
    expect((await ask(node, '/v1/views/users/entries/bob', { method: 'DELETE' })).status).toBe(200);
  }),
);

test(
  'the right to delete a parent covers its rows, and a violation names no key that its writer may not read',
  onSeededNodes(async (cluster) => {
    const { node, client, set } = await started(cluster);
    await Promise.all([set('users', 'secret', { email: 'a@x' }), set('users', 'mine:1', {})]);
    await set('articles', 'a', { author: 'mine:1' });
    await client.close();
    const password = 'a long password';
    await call(node, '/v1/users/root', { method: 'PUT', body: { password, allow: ['admin'] } });
    const as = (user: string, method: string, path: string, body?: unknown) =>
      fetch(`http://${node.httpAddress}/v1${path}`, {
        method,
        headers: {
          authorization: `Basic ${btoa(`${user}:${password}`)}`,
          ...(body !== undefined && { 'content-type': 'application/json' }),
        },
        body: JSON.stringify(body),
      });
    await as('root', 'PUT', '/users/ada', { password, allow: ['read,write users/mine:*'] });
    const refusal = await (await as('ada', 'PUT', '/views/users/entries/mine:2', { email: 'a@x' })).text();
    expect(refusal).toContain('not-unique');
    expect(refusal).not.toContain('secret');
    expect((await as('ada', 'DELETE', '/views/users/entries/mine:1')).status).toBe(200);
    expect((await as('root', 'GET', '/views/articles/entries/a')).status).toBe(404);
  }),
);

test(
  'a tenant names only its own parents or keeps a stored one, and learns neither whether other keys exist nor their number',
  onSeededNodes(async (cluster) => {
    const { node, client, set } = await started(cluster);
    await Promise.all(['acme/ann', 'globex/gus', 'globex/gil'].map((key) => set('users', key, {})));
    await set('articles', 'acme/shared', { author: 'globex/gus' });
    await set('articles', 'globex/a', { author: 'globex/gus' });
    await set('tags', 'open', 1);
    await client.close();
    const add = async (name: string, allow: string[], token?: string): Promise<string> =>
      (await call<{ token: string }>(node, '/v1/users', { body: { name, allow, token: true }, token })).token;
    const root = await add('root', ['admin']);
    const token = await add('acme', ['read,write users/acme/*', 'read,write articles/acme/*'], root);
    const acme = await TidelineClient.connect({ addresses: [node.nativeAddress], token });
    const put = (key: string, body: unknown, as = token) =>
      ask<{ detail: string }>(node, `/v1/views/articles/entries/${encodeURIComponent(key)}`, {
        method: 'PUT',
        body,
        token: as,
      });
    const errorOf = (write: Promise<unknown>): Promise<unknown> =>
      write.catch(({ code, message, details }: TidelineError) => ({ code, message, details }));
    const answersFor = async (author: string): Promise<string> => {
      const answers = [
        (await put('acme/new', { author })).json.detail,
        (await put('acme/shared', { author })).json.detail,
        await errorOf(acme.set('articles', 'acme/new', json({ author }))),
        await errorOf(acme.transaction((tx) => tx.set(articles, 'acme/new', { author }))),
      ];
      return JSON.stringify(answers).replaceAll(author, 'KEY');
    };
    const refusals = await answersFor('globex/gil');
    expect(refusals.match(/"missing-parent"/g)!.length).toBeGreaterThanOrEqual(2);
    expect(refusals).toContain('user acme may name only those keys of topic users that it may read or write');
    expect(await answersFor('globex/xyz')).toBe(refusals);
    const batch = ['acme/ann', 'globex/gil', 'acme/ann'].map((author, i) =>
      acme.set('articles', `acme/${i}`, json({ author })),
    );
    expect(await endsOf(batch)).toEqual(['ok', 'missing-parent', 'ok']);

    // The tenant has no right to tags, and so may name any.
    expect((await put('acme/shared', { author: 'globex/gus', at: 1, tag: 'open' })).status).toBe(200);
    const blind = await add('blind', ['read users/acme/*', 'write articles/acme/*'], root);
    expect((await put('acme/shared', { author: 'globex/gus' }, blind)).json.code).toBe('missing-parent');

    const described = await call<View>(node, '/v1/views/users', { token });
    expect(described).toMatchObject({ isWithheld: true, partitions: [{ partition: 0 }, { partition: 1 }] });
    expect((await ask(node, '/v1/views', { token })).text).not.toMatch(/"(entries|bytes|slots|memory|digest)"/);
    expect(await acme.views()).toMatchObject([{ stats: null }, { stats: null }]);
    expect(await call<View>(node, '/v1/views/users', { token: root })).toMatchObject({ entries: 3 });
  }),
);

test(
  'the status has a problem from the first node with new constraints until all have them and the stored entries are mended',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start({ views: forumViews({ hasConstraints: false }) });
    const client = await TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress) });
    const put = (node: number, path: string, body: unknown) =>
      ask(nodes[node], `/v1/views/${path}`, { method: 'PUT', body });
    const problems = async (): Promise<string> =>
      (await call<Cluster>(nodes[0], '/v1/cluster')).problems
        .filter(({ code }) => code.startsWith('constraint'))
        .map(({ code, detail }) => `${code} ${detail}`)
        .join('\n');
    const release = async (place: number): Promise<void> => {
      await nodes[place].stop('SIGTERM');
      await cluster.ready([cluster.launch(nodes[place].name, place, [], forumViews())]);
    };
    await client.set('users', 'ann', json({ email: 'a@x' }));
    await client.set('articles', 'lost', json({ author: 'gone' }));
    await release(0);
    await untilTrue('the problem', async () =>
      /constraints-pending .*node 2, node 3 lack .*unique email of topic users/.test(await problems()),
    );
    expect((await put(0, 'users/entries/bob', { email: 'a@x' })).status).toBe(409);
    expect((await put(1, 'users/entries/bob', { email: 'A@x' })).status).toBe(200);
    await release(1);
    await release(2);
    await untilTrue('the audit', async () => {
      const now = await problems();
      expect(now).not.toBe('');
      return !now.includes('pending') && now.split('\n').every((line) => line.includes('nodes 1, 2, 3'));
    });
    expect(await problems()).toMatch(/1 of 2 entries of topic users break unique email: keys "ann" and "bob"/);
    expect(await problems()).toMatch(/topic articles break belongsTo author: key "lost" belongs to "gone"/);

    await client.set('users', 'bob', json({ email: 'a@x', visits: 1 }));
    await expect(client.set('users', 'cy', json({ email: 'a@x' }))).rejects.toMatchObject({ code: 'not-unique' });
    await client.set('users', 'bob', json({ email: 'b@x' }));
    await untilTrue('one problem', async () => !(await problems()).includes('unique email'));
    expect(await problems()).toContain('belongsTo author');
    await client.del('articles', 'lost');
    await untilTrue('no problem', async () => (await problems()) === '');
  }),
);

test(
  'conditional writes take effect once and get their own offsets, through a split and the loss of a node',
  onSeededNodes(async (cluster) => {
    const { all, client, set } = await started(cluster, 3);
    const offsets = new Map<string, number>();
    let isOver = false;
    const write = async (writer: number): Promise<void> => {
      for (let n = 0; ; n++) {
        const key = `u${writer}-${n}`;
        offsets.set(key, (await set('users', key, { email: key }, { ifAbsent: true })).offset);
        if (isOver) return;
        await sleep(cluster.simulation.upTo(100));
      }
    };
    const operate = async (): Promise<void> => {
      await client.alterTopic('users', { partitions: 4 });
      await cluster.simulation.pick(all).stop('SIGKILL');
      await sleep(200);
      isOver = true;
    };
    await Promise.all([operate(), ...[0, 1, 2, 3].map(write)]);
    const { entries } = await client.find('users', { limit: 10_000 });
    expect(new Map(entries.map(({ key, offset }) => [String(key), offset]))).toEqual(offsets);
  }),
);
