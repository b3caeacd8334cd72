import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { firstValueFrom } from 'rxjs';
import { z } from 'zod';
import { json, type TidelineClient } from '#client';
import { tryOnStoredData } from '#view-files';
import { fold, table, topic, type DeclaredTopic } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';

// The node does not check these topics, so that the tests can write what an earlier release of an application might have.
const check = 'client';
const users = topic('users', {
  check,
  value: z.object({ fullName: z.string(), visits: z.int() }),
  upgrade: ({ name, ...rest }) => ({ fullName: name, visits: 0, ...rest }),
});
const payments = topic('payments', {
  check,
  events: { paid: z.object({ cents: z.int() }) },
  upgrade: { paid: (stored) => ({ cents: stored.cents ?? stored.euros * 100 }) },
});
const totals = fold(payments, {
  name: 'totals',
  version: 1,
  initial: 0,
  on: { paid: (sum, { cents }) => sum + cents },
});
const names = table(users).view({ name: 'names', version: 1 });

let node: TestNode;
let client: TidelineClient;
beforeAll(async () => {
  node = await startTestNode({ topics: ['posts:2', 'clicks', 'notes'], views: [users, payments, totals, names] });
  ({ client } = node);
});
afterAll(() => node.stop());

const stored = async (view: string, key: string): Promise<unknown> => (await client.get(view, key))?.json() ?? null;

const firstConsumed = async (consume: (signal: AbortSignal, take: (record: object) => void) => Promise<void>) => {
  const stop = new AbortController();
  let first: object | undefined;
  await consume(stop.signal, (record) => {
    first ??= record;
    stop.abort();
  });
  return first;
};

describe('a topic with an upgrade', () => {
  test('gives every typed reader of values the present form, and untyped ones what is stored', async () => {
    await client.set('users', 'ann', json({ name: 'Ann' }));
    const handle = client.topic(users);
    const value = { fullName: 'Ann', visits: 0 };
    expect(await handle.get('ann')).toEqual(value);
    expect(await handle.page()).toMatchObject({ entries: [{ value }] });
    expect(await firstValueFrom(handle.watch())).toMatchObject({ entry: { value } });
    expect(await firstValueFrom(handle.tail({ from: 'earliest' }))).toMatchObject({ value });
    expect(await client.transaction((tx) => tx.get(users, 'ann'))).toEqual(value);
    expect(await client.view(names).get('ann')).toEqual(value);
    expect(await stored('users', 'ann')).toEqual({ name: 'Ann' });
  });

  test('lets update backfill, while writes need the present form', async () => {
    await client.set('users', 'bob', json({ name: 'Bob' }));
    await client.topic(users).update('bob', (old) => old);
    expect(await stored('users', 'bob')).toEqual({ fullName: 'Bob', visits: 0 });
    // @ts-expect-error That is the earlier form.
    await expect(client.topic(users).set('bob', { name: 'Bob' })).rejects.toThrow('field fullName');
  });

  test('serves a new consumer group and decide from old events', async () => {
    await client.append('payments', { key: 'ann', type: 'paid', value: json({ euros: 2 }) });
    const consumed = await firstConsumed((signal, take) =>
      client.topic(payments).consume({ group: 'new', from: 'earliest', signal }, take),
    );
    expect(consumed).toMatchObject({ value: { cents: 200 } });
    await client.view(totals).decide('ann', (sum) => ({ type: 'paid', value: { cents: sum / 2 } }));
    expect(await client.view(totals).get('ann')).toBe(300);
  });
});

test('an old instance keeps the fields of a later release in update and in a transaction, but not in set', async () => {
  const old = topic('notes', { value: z.object({ visits: z.int() }) });
  const visit = (note: { visits: number } | null) => ({ visits: note!.visits + 1 });
  await client.set('notes', 'ann', json({ visits: 0, isBanned: true }));
  await Promise.all(Array.from({ length: 20 }, () => client.topic(old).update('ann', visit)));
  await client.transaction(async (tx) => {
    tx.set(old, 'ann', visit(await tx.get(old, 'ann')));
    tx.set(old, 'ann', visit(await tx.get(old, 'ann')));
  });
  expect(await stored('notes', 'ann')).toEqual({ visits: 22, isBanned: true });
  await client.transaction(async (tx) => {
    const note = await tx.get(old, 'ann');
    tx.delete(old, 'ann');
    tx.set(old, 'ann', note!);
  });
  expect(await stored('notes', 'ann')).toEqual({ visits: 22 });
  await client.set('notes', 'ann', json({ visits: 0, isBanned: true }));
  await client.topic(old).set('ann', { visits: 1 });
  expect(await stored('notes', 'ann')).toEqual({ visits: 1 });
});

test('reads refuse the options that they would ignore, and take objects with other members', async () => {
  const view = client.view(names);
  await expect(firstValueFrom(view.watch({ index: { name: 'a', value: 1 } } as never))).rejects.toMatchObject({
    code: 'bad-request',
    message: expect.stringContaining('watch has no option index'),
  });
  await expect(view.page({ offset: 20 } as never)).rejects.toThrow('page has no option offset: ');
  await expect(view.entries({ skip: 1 } as never).next()).rejects.toThrow('has no option skip');
  const request = { prefix: 'nobody', offset: 0, tenant: 'acme' };
  expect(await view.page(request)).toEqual({ entries: [], cursor: null });
});

test('a value that a codec has given can be written again', async () => {
  const at = z.codec(z.iso.datetime(), z.date(), { decode: (text) => new Date(text), encode: (date) => date.toJSON() });
  const handle = client.topic(topic('notes', { value: z.object({ at, text: z.string() }) }));
  await handle.set('dated', { at: new Date(0).toJSON(), text: 'a' });
  await handle.update('dated', (old) => old);
  const { value } = await handle.update('dated', (old) => old && { ...old, at: new Date(1000) });
  expect(value).toEqual({ at: new Date(1000), text: 'a' });
  await expect(handle.set('dated', { at: new Date(NaN), text: 'a' })).rejects.toThrow('field at');
  await expect(handle.set('dated', { at: new Date(), text: new Date() as never })).rejects.toMatchObject({
    code: 'invalid-value',
  });
});

describe('the trial of a release on the stored data', () => {
  const post = z.object({ title: z.string(), language: z.string() });
  const tried = (declared: DeclaredTopic, scope: 'all' | 'entries' = 'all') =>
    tryOnStoredData(client, [declared], { scope });

  beforeAll(async () => {
    const padded = (i: number) => json({ title: 'x'.repeat(1000), ...(i % 100 > 0 && { language: 'en' }) });
    await client.append(
      'posts',
      Array.from({ length: 2500 }, (_, i) => ({ key: `p${i}`, value: padded(i) })),
    );
    await client.set('posts', 'p0', padded(1));
    await client.del('posts', 'p100');
    await client.command('posts', 'p1', 'expire', [600_000]);
  });

  test('counts the entries and the earlier records that do not fit, over all pages and partitions', async () => {
    const unfit = { topic: 'posts', action: 'do not fit' };
    expect((await tried(topic('posts', { value: post }))).findings).toMatchObject([
      { ...unfit, stored: 'entries', count: 23, of: 2499, note: expect.stringMatching(/^key "p1000", field language/) },
      { ...unfit, stored: 'records', count: 25, note: expect.stringMatching(/^partition 0, offset \d+, key "p\d+"/) },
    ]);
  });

  test('passes with an upgrade, and hands on each parsed value', async () => {
    const posts = topic('posts', { value: post, upgrade: (old) => ({ language: 'de', ...old }) });
    let german = 0;
    const trial = await tryOnStoredData(client, [posts], {
      scope: 'entries',
      visit: (_, value) => {
        if (value.outcome === 'parsed' && post.parse(value.reading.output).language === 'de') german++;
      },
    });
    expect([trial, german]).toEqual([{ findings: [], entries: 2499, records: 0 }, 23]);
  });

  test('passes over the entries that postgres.where will delete, and counts those on which it fails', async () => {
    const filtered = (where: (row: { language?: string | undefined }) => boolean) =>
      tried(topic('posts', { value: post.partial(), postgres: { table: 'posts', where } }), 'entries');
    expect(await filtered(({ language }) => language === undefined)).toMatchObject({ findings: [], entries: 23 });
    expect((await filtered(({ language }) => language!.length > 0)).findings).toMatchObject([
      { action: 'fail in postgres.where', count: 23, note: expect.stringMatching(/TypeError.*for key "p1000"/) },
    ]);
  });

  test('finds an upgrade that spoils the values which it has made', async () => {
    const value = z.object({ heading: z.string() });
    const posts = topic('posts', { value, upgrade: ({ title, ...rest }) => ({ ...rest, heading: title }) });
    expect((await tried(posts, 'entries')).findings).toMatchObject([
      { action: 'cannot be written back', count: 2499, note: expect.stringContaining('must return them as they are') },
    ]);
  });

  test('finds values that lack a generated field', async () => {
    const value = z.object({ language: z.string().default(() => randomUUID()) });
    expect((await tried(topic('posts', { value }), 'entries')).findings).toMatchObject([
      { action: 'differ at each read', count: 23, note: expect.stringContaining('field language') },
    ]);
  });

  test('tells events that do not fit from those of undeclared types, and finds nothing in a new or empty topic', async () => {
    const events = { clicked: z.object({ x: z.int() }) };
    const nothing = { findings: [], entries: 0, records: 0 };
    for (const name of ['absent', 'clicks']) expect(await tried(topic(name, { events }))).toEqual(nothing);
    await client.append('clicks', [
      { type: 'clicked', value: '{"x":1}' },
      { type: 'clicked', value: 'text' },
      { type: 'moved', value: '{}' },
    ]);
    expect((await tried(topic('clicks', { events }))).findings).toMatchObject([
      { action: 'do not fit', count: 1, of: 3, note: expect.stringContaining('is not JSON') },
      { action: 'are skipped', count: 1, note: expect.stringContaining('event "moved"') },
    ]);
  });
});
