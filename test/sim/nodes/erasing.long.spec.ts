import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import type { DeadLetterPage, ErasedKey } from '#api';
import { TidelineClient, json } from '#client';
import { viewOfStream } from '#kernel';
import { blocksOf } from '../../packages/page-steps.js';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

const BLOCKS = blocksOf('docs/erasing.md');
const [ERASE, SHORTEN, RESTORE] = BLOCKS.filter(({ language }) => language === 'sh').map(({ code }) =>
  code.trim().split('\n'),
);

/** The page's declarations, and every other way in which a value reaches a file. */
const VIEWS = `${BLOCKS[0].code}
  import { count, events, table } from 'tideline/views';
  export const carts = topic('carts', { value: z.object({ email: z.string() }), view: { archive: true }, expiredTo: 'lapsed' });
  export const lapsed = topic('lapsed', { value: z.object({ email: z.string() }) });
  export const copies = topic('copies', { value: z.object({ email: z.string() }), partitions: 2 });
  export const notices = topic('notices', { value: z.object({ last: z.string() }) });
  export const listed = table(users).view({ name: 'listed', version: 1, publishTo: 'copies' });
  export const perKey = table(addresses).groupBy((to) => ({ to })).aggregate({ n: count() }).view({ name: 'per-address', version: 1 });
  export const picky = fold(orders, { name: 'picky', version: 1, initial: 0, on: { placed: (_, { to }) => { throw new Error(to); } } });
  export const leases = fold(orders, { name: 'leases', version: 1, initial: '', ttlMs: 500, archive: true, on: { placed: (_, { to }) => to } });
  export const noticed = events(orders).fold({ initial: '', on: (_, { to }, { emit }) => (emit({ last: to }), to) }).to(notices, { name: 'noticed', version: 1 });`;
const OTHER_TOPICS = ['carts', 'lapsed', 'copies', 'notices', 'cache', 'failed'];

const filesWith = ({ disk }: SeededNode, text: string): string[] =>
  disk.files().filter((path) => disk.contents(path).includes(text));

test(
  'after the recipe of docs/erasing.md no node has the value, and other users have lost nothing',
  onSeededNodes(
    async (cluster) => {
      const nodes = await cluster.start({ args: ['--topics=cache:1,failed:1'], views: VIEWS });
      const [first, , third] = nodes;
      const run = async (line: string): Promise<string> => {
        const ended = await cluster.tideline(first, ...line.split(' ').slice(1));
        expect(ended.code === 0 || `${line}: ${ended.stderr}`).toBe(true);
        return ended.stdout + ended.stderr;
      };
      const client = await TidelineClient.connect({ addresses: [first.nativeAddress] });
      for (const [key, email] of [
        ['u17', 'ann@example.com'],
        ['u18', 'bob@example.com'],
      ]) {
        await call(first, `/v1/views/users/entries/${key}`, { method: 'PUT', body: { email } });
        await call(first, '/v1/topics/orders/records', {
          body: { records: [{ key, type: 'placed', value: { to: email } }] },
        });
        await call(first, '/v1/topics/carts/records', { body: { records: [{ key, value: { email }, ttlMs: 500 }] } });
        await client.set('comments', `by-${email[0]}`, json({ author: key, editor: 'u17', text: email }));
        await client.set('cache', key, email);
        await client.command('cache', key, 'getdel');
      }
      let deliveries = 0;
      const stop = new AbortController();
      const consuming = client.consume(
        'orders',
        { group: 'billing', retries: 0, deadLetterTopic: 'failed', signal: stop.signal },
        ({ value }) => {
          deliveries++;
          throw new Error(String(value));
        },
      );
      await untilTrue('both deliveries', async () => deliveries === 2);
      await pause(2000);
      stop.abort();
      await consuming;
      // A node that stops writes snapshots of all its views.
      await cluster.stop();
      for (const node of nodes) node.start();
      await cluster.ready();
      const archived = async (node: SeededNode): Promise<string> =>
        (await ask(node, '/v1/views/carts/archive')).text + (await ask(node, '/v1/views/leases/archive')).text;
      for (const node of nodes) {
        expect(filesWith(node, 'ann@').filter((path) => path.includes('/snapshots/')).length).toBeGreaterThanOrEqual(6);
        expect((await archived(node)).match(/ann@/g)).toHaveLength(2);
      }

      // One node misses the erasure, and follows when it returns.
      await third.stop('SIGKILL');
      expect(await run(ERASE[0])).toContain(BLOCKS.find(({ language }) => language === 'text')!.code);
      expect(await run(`tideline erase u17 ${OTHER_TOPICS.join(' ')} --yes`)).toContain(
        'the log of topic copies has no limit in time',
      );
      expect(await run('tideline history u17 --view users')).not.toContain('ann@');
      const skipped = await call<DeadLetterPage>(first, '/v1/views/picky/dead-letters');
      expect(skipped.events).toMatchObject([{ key: 'u18', error: expect.stringContaining('bob@') }]);
      third.start();
      await cluster.ready();
      for (const line of SHORTEN) await run(line);
      for (const topic of OTHER_TOPICS) await run(`tideline topic alter ${topic} --compact --retention 10s`);
      await pause(60_000);
      // A snapshot that the returning node has fetched is kept for ten minutes, as with SIM_SEED=1.
      if (nodes.some((node) => filesWith(node, 'ann@').length > 0)) await pause(10 * 60_000);

      for (const node of nodes) {
        expect(filesWith(node, 'ann@')).toEqual([]);
        expect((await archived(node)).match(/\w+@/g)).toEqual(['bob@', 'bob@']);
        for (const view of [
          'users',
          'comments',
          'addresses',
          'listed',
          'copies',
          'per-address',
          viewOfStream('noticed'),
          'notices',
          'lapsed',
        ]) {
          const { text } = await ask(node, `/v1/views/${view}/entries?values=true`);
          expect([view, ...new Set(text.match(/\w+@/g))]).toEqual([view, 'bob@']);
        }
      }
      for (const line of RESTORE) await run(line);
      const lines = nodes.map(({ process }) => process!.output.stderr).join('');
      expect(lines).toContain('view picky leaves out');
      expect(lines).not.toMatch(/@example|u17/);
    },
    Number(process.env['SIM_SEED'] ?? 3),
  ),
);

test(
  'an erasure holds across a split and for a later version, and only an administrator can append one',
  onSeededNodes(async (cluster) => {
    const viewsAt = (version: number): string => `import { Apply, View, count, events } from 'tideline/views';
      @View({ topic: 'sales', name: 'totals', version: ${version}, indexes: { n: (n) => n } })
      export class Totals { @Apply() add(total) { return (total ?? 0) + 1; } }
      export const all = events('sales').aggregate({ n: count() }).view({ name: 'all', version: ${version} });`;
    const args = ['--topics=sales:1,other:1'];
    const [node] = await cluster.start({ nodes: 1, args, views: viewsAt(1) });
    const append = (topic: string, ...records: object[]) =>
      ask(node, `/v1/topics/${topic}/records`, { body: { records } });
    const erase = (key: string, token?: string) => ask(node, '/v1/topics/sales/erase', { body: { key }, token });
    const expectTotals = async (): Promise<void> => {
      for (const query of ['', '&index=n&value=1']) {
        const { entries } = await call<{ entries: object[] }>(node, `/v1/views/totals/entries?values=true${query}`);
        expect(entries).toMatchObject([
          { key: 'b', value: 1 },
          { key: 'c', value: 1 },
        ]);
      }
      expect(await call(node, '/v1/views/all/entries/all')).toEqual({ n: 5 });
    };
    await append('sales', ...['a', 'b', 'c', 'd'].map((key) => ({ key, value: 1 })));
    expect((await erase('a')).json).toMatchObject({ topic: 'sales', partition: 0, retentionMs: null, hadEntry: true });
    expect(JSON.stringify(await cluster.tideline(node, 'erase', 'typo', 'sales', '--yes'))).toContain('had no entry');
    expect(await cluster.tideline(node, 'topic', 'alter', 'sales', '--partitions=4', '--yes')).toMatchObject({
      code: 0,
    });
    for (const key of ['c', 'd', 'd', 'nobody']) expect((await erase(key)).status).toBe(200);
    await append('sales', { key: 'c', value: 1 });
    await expectTotals();
    await cluster.stop();
    await cluster.start({ nodes: 1, args, views: viewsAt(2) });
    await expectTotals();

    const forged = { key: 'b', value: null, type: 'tideline.erase', headers: { 'tideline-erases': 'sales' } };
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    expect((await append('sales', forged)).text).toContain('only tideline erase');
    await expect(client.append('sales', [forged])).rejects.toThrow('only tideline erase');
    expect((await append('other', forged)).status).toBeLessThan(300);
    expect((await cluster.tideline(node, 'erase', 'b', 'sales', 'misspelt', '--yes')).code).toBe(1);
    expect((await erase('k'.repeat(100_000))).status).toBe(413);
    await expectTotals();
    const add = async (name: string, rule: string, token?: string): Promise<string> =>
      (await call<{ token: string }>(node, '/v1/users', { body: { name, allow: [rule], token: true }, token })).token;
    expect((await erase('b', await add('writer', 'read,write *', await add('root', 'admin')))).status).toBe(403);
  }),
);

const FAMILY = `
  import { z } from 'zod';
  import { Apply, View, topic } from 'tideline/views';
  const row = z.record(z.string(), z.string().nullable());
  export const users = topic('users', { value: row });
  export const devices = topic('devices', { value: row, belongsTo: { user: users, via: 'devices' } });
  export const lapsed = topic('lapsed', { value: row });
  export const sessions = topic('sessions', { value: row, partitions: 2, belongsTo: { device: devices }, view: { archive: true }, expiredTo: 'lapsed' });
  export const notes = topic('notes', { value: row, belongsTo: { device: devices } });
  export const debts = topic('debts', { value: row, belongsTo: { user: { topic: users, onDelete: 'refuse' } } });
  @View({ topic: notes, name: 'texts', version: 1 })
  export class Texts { @Apply() add(all, { value }) { return value === null ? undefined : [...(all ?? []), value.text]; } }`;

const startedFamily = async (cluster: SeededCluster, nodes: number) => {
  const all = await cluster.start({ nodes, args: ['--topics=failed:1'], views: FAMILY });
  const client = await TidelineClient.connect({ addresses: all.map(({ nativeAddress }) => nativeAddress) });
  const set = (topic: string, key: string, row: object, options = {}) => client.set(topic, key, json(row), options);
  for (const user of ['ann', 'bob']) {
    await set('users', user, {});
    await set('devices', `${user}-phone`, { user });
    await set('devices', `${user}-watch`, { via: `${user}-phone` });
  }
  const erase = (node = all[0], token?: string) =>
    ask<ErasedKey>(node, '/v1/topics/users/erase', { body: { key: 'ann' }, token });
  return { all, client, set, erase };
};

test(
  "an erasure reaches the history, states, archive and dead letters of rows at any depth, and leaves other owners' data",
  onSeededNodes(async (cluster) => {
    const { all, client, set, erase } = await startedFamily(cluster, 1);
    const [node] = all;
    const [ofAnn, ofBob] = ['ann', 'bob'].map((user) => ({ device: `${user}-watch`, text: `${user}@` }));
    await set('notes', 'n1', ofAnn);
    await set('notes', 'n2', ofBob);
    const stop = new AbortController();
    const options = { group: 'mail', retries: 0, deadLetterTopic: 'failed', signal: stop.signal };
    const consuming = client.consume('notes', options, () => Promise.reject(new Error('no')));
    await untilTrue('the dead letters', async () => (await client.get('failed', 'n2')) !== null);
    stop.abort();
    await consuming;
    await set('sessions', 'live', ofAnn);
    await set('sessions', 'other', ofBob, { ttlMs: 1 });
    await set('sessions', 'reused', { ...ofAnn, text: 'shared' }, { ttlMs: 0 });
    await set('sessions', 'reused', ofBob);
    const textAt = async (...paths: string[]): Promise<string> =>
      (await Promise.all(paths.map(async (path) => (await ask(node, `/v1/views/${path}`)).text))).join();
    const PLACES = ['notes/entries/n1/history', 'texts/entries?values=true', 'failed/entries?values=true'];

    await set('debts', 'd', { user: 'ann' });
    expect((await erase()).json).toMatchObject({ code: 'missing-parent', outcome: 'rejected' });
    for (const place of PLACES) expect(await textAt(place)).toContain('ann@');
    await client.del('debts', 'd');

    // This row has expired, and is not yet in the archive when the erasure begins.
    await set('sessions', 'expired', ofAnn, { ttlMs: 0 });
    const { dependents, remains } = (await erase()).json;
    expect(dependents!.toSorted((a, b) => a.topic.localeCompare(b.topic))).toMatchObject([
      { topic: 'devices', rows: 2 },
      { topic: 'failed', deadLetters: 1 },
      { topic: 'notes', rows: 1 },
      { topic: 'sessions', rows: 1, archived: 1 },
    ]);
    expect(remains!.join('\n')).toMatch(/topic lapsed keeps what it has got from topic sessions/);
    expect(remains!.join('\n')).toMatch(/topic sessions keeps archived rows under the keys "reused"/);
    await untilTrue('the archive', async () => !(await textAt('sessions/archive')).includes('ann@'));
    expect(await textAt(...PLACES, 'sessions/entries/live/history')).not.toContain('ann@');
    for (const place of [...PLACES.slice(1), 'sessions/archive', 'sessions/entries/reused'])
      expect(await textAt(place)).toContain('bob@');

    // A client's record of the same type is a plain deletion, also for the rows below it.
    await client.append('users', [{ key: 'bob', value: null, type: 'tideline.erase' }]);
    expect(await textAt('notes/entries/n2/history')).toContain('bob@');
  }),
);

test(
  'an erasure of more rows than a transaction has is finished by its repetition after the loss of its node',
  onSeededNodes(async (cluster) => {
    const { all, client, erase } = await startedFamily(cluster, 3);
    const value = json({ device: 'ann-watch', text: 'ann@' });
    for (const part of ['a', 'b'])
      await client.append(
        'notes',
        Array.from({ length: 2100 }, (_, n) => ({ key: part + n, value })),
      );
    const left = async (view: string): Promise<number | null> => (await client.find(view, { limit: 0 })).total;
    const first = erase().catch(() => 'lost');
    while ((await left('notes')) === 4200);
    await all[0].stop('SIGKILL');
    expect(await first).toBe('lost');
    expect(await left('notes')).toBeGreaterThan(0);
    await cluster.ready(all.slice(1));
    expect((await erase(all[1])).json).toMatchObject({ topic: 'users' });
    expect([await left('notes'), await left('texts'), await left('devices')]).toEqual([0, 0, 2]);
    expect((await ask(all[2], '/v1/views/notes/entries/a0/history')).text).not.toContain('ann@');
  }),
);

test(
  "an administrator of only the parent's topic erases its rows, and learns no name of their topics",
  onSeededNodes(async (cluster) => {
    const { all, set, erase } = await startedFamily(cluster, 1);
    await set('notes', 'n1', { device: 'ann-phone', text: 'ann@' });
    const add = async (name: string, rule: string, token?: string): Promise<string> =>
      (await call<{ token: string }>(all[0], '/v1/users', { body: { name, allow: [rule], token: true }, token })).token;
    const root = await add('root', 'admin');
    const { text, json: answer } = await erase(all[0], await add('clerk', 'admin users', root));
    expect(answer.dependents).toEqual([]);
    expect(text).not.toMatch(/devices|notes|sessions|lapsed/);
    expect((await ask(all[0], '/v1/views/notes/entries/n1/history', { token: root })).text).not.toContain('ann@');
  }),
);
