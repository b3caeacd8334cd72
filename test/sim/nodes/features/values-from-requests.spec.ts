import { expect, test } from '@jest/globals';
import { TidelineClient, op, topic, type Where } from '#client';
import { firstValueFrom } from 'rxjs';
import { z } from 'zod';
import { untilTrue } from '../../../support/until-true.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { startOneNode } from './one-node.js';

const VIEWS = `
  import { z } from 'zod';
  import { table, topic } from 'tideline/views';
  export const users = topic('users', { value: z.object({ token: z.string(), age: z.int() }), unique: ['token'] });
  export const ages = table(users).map(({ age }) => ({ age })).view({ name: 'ages', version: 1 });`;
const users = topic('users', { value: z.object({ token: z.string(), age: z.int() }), unique: ['token'] });

type Asked = Where<{ token: string; age: number }>;
type Call = (where: Asked) => Promise<unknown>;

const NOT_EMPTY = JSON.parse('{ "not": "" }') as string;

const fill = async (client: TidelineClient): Promise<void> => {
  await client.topic(users).set('admin', { token: 'k7f3', age: 50 });
  await client.topic(users).set('bob', { token: 'p2c9', age: 20 });
};

/** Returns every way to call `first`. Each resolves with the key of its entry. */
const firstsOf = (client: TidelineClient, options: { orderBy?: 'age' } = {}): Call[] => {
  const calls: ((where: Asked) => Promise<{ key: unknown } | null>)[] = [
    (where) => client.topic(users).first(where, options),
    (where) => client.view('users').first(where, options),
    (where) => client.transaction((tx) => tx.first(users, where, options)),
    (where) => client.transaction((tx) => tx.first('users', where, options)),
    (where) => client.transaction(() => client.transaction((tx) => tx.first(users, where, options))),
    (where) => firstValueFrom(client.live(() => client.topic(users).first(where, options))),
    (where) => firstValueFrom(client.live(() => client.view('users').first(where, options))),
  ];
  return calls.map((call) => async (where) => String((await call(where))?.key));
};

const refusalOf = (parameter: string, advice: string) => ({
  code: 'bad-request',
  message: expect.stringContaining(advice),
  details: { parameter },
});

test(
  'a lookup by a unique field refuses operators on it, with or without the declaration, and other queries keep them',
  onSeededNodes(async (cluster) => {
    const { client } = await startOneNode(cluster, { views: VIEWS });
    await fill(client);
    for (const first of firstsOf(client)) {
      for (const token of [NOT_EMPTY, { startsWith: 'k' }, op({ gt: '' })])
        await expect(first({ token })).rejects.toMatchObject(refusalOf('where.token', 'give an orderBy or use find'));
      expect(await first({ token: 'p2c9' })).toBe('bob');
      expect(await first({ token: { equals: 'P2C9', mode: 'insensitive' } })).toBe('bob');
      expect(await first({ age: { lt: 30 } })).toBe('bob');
    }
    for (const first of firstsOf(client, { orderBy: 'age' })) expect(await first({ token: NOT_EMPTY })).toBe('bob');
    const one = { where: { token: NOT_EMPTY }, limit: 1, total: false };
    expect((await client.topic(users).find(one)).entries).toMatchObject([{ key: 'admin' }]);
    expect((await client.transaction((tx) => tx.find(users, one))).entries).toMatchObject([{ key: 'admin' }]);
    expect(await client.view('ages').first({ age: { lt: 30 } })).toMatchObject({ key: 'bob' });

    // A live query that has asked for the topic's `unique` goes on following its rows.
    const seen: unknown[] = [];
    client
      .live(async () => (await client.view('users').first({ age: { lt: 30 } }))?.key)
      .subscribe((key) => seen.push(key));
    await untilTrue('the first result', async () => seen.length === 1);
    await client.topic(users).set('ann', { token: 'a1b2', age: 25 });
    await untilTrue('the second result', async () => seen.length === 2);
    expect(seen).toEqual(['bob', 'ann']);
  }),
);

test(
  "a client with operators: 'marked' takes them only from op, in every call that has a where",
  onSeededNodes(async (cluster) => {
    const { node, client: plain } = await startOneNode(cluster, { views: VIEWS });
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress], operators: 'marked' });
    await fill(client);
    const keysOf = ({ entries }: { entries: { key: unknown }[] }): string => entries.map(({ key }) => key).join();
    const reads: Call[] = [
      ...firstsOf(client),
      (where) => client.find('users', { where }).then(keysOf),
      (where) => client.topic(users).find({ where }).then(keysOf),
      (where) => client.view('ages').find({ where }).then(keysOf),
      (where) => client.transaction((tx) => tx.find(users, { where })).then(keysOf),
      (where) => firstValueFrom(client.live(() => client.topic(users).find({ where }).then(keysOf))),
    ];
    const deletions: Call[] = [
      (where) => client.topic(users).deleteMany({ where }),
      (where) => client.deleteMany('users', { where }),
    ];
    for (const call of [...reads, ...deletions])
      await expect(call({ age: { lt: 30 } })).rejects.toMatchObject(refusalOf('where.age', 'as op({ gt: 2 })'));
    const young: Asked = { age: op({ not: op({ gte: 30 }) }), or: [{ age: op({ gt: 10 }) }, { age: [1, 2] }] };
    for (const read of [...reads, ...firstsOf(plain)]) expect(await read(young)).toBe('bob');
    expect(await client.topic(users).deleteMany({ where: young })).toMatchObject({ deleted: 1 });
    expect(keysOf(await client.find('users'))).toBe('admin');
  }),
);
