import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { TidelineClient } from '#client';
import { asc, collect, count, desc, events, max, median, percentile, sum, table, testViews, top, topic } from '#views';
import { TIDELINE, askTideline, runTideline } from '../../support/command-line.js';
import { untilTrue } from '../../support/until-true.js';
import { startReleaseNode, type ReleaseNode } from '../release-node.js';
import { DAY_MS, writeViews } from './contents.js';
import { Shop } from './shop.js';

const EXPORTS = { index: 'inTraceOf recordInput', views: 'asc collect desc median percentile' };

const users = topic('users', {
  value: z.object({ email: z.string(), isDeleted: z.boolean() }),
  partitions: 2,
  unique: [{ fields: ['email'], where: { isDeleted: false } }],
});
const projects = topic('projects', { value: z.object({ state: z.string() }) });
const issues = topic('issues', {
  value: z.object({
    title: z.string(),
    project: z.string(),
    author: z.string(),
    assignee: z.string().nullable(),
    priority: z.int(),
  }),
  belongsTo: {
    project: { topic: projects, onDelete: 'delete' },
    author: { topic: users, onDelete: 'refuse' },
    assignee: { topic: users, onDelete: 'null' },
  },
  by: [['project', 'priority']],
});

/**
 * What programs written against release 0.6.0 do, beyond those of earlier releases. These tests passed there as they are; a change of the
 * product never changes them, unless what 0.6.0 answered was wrong. Each test goes on from the one before it.
 */
describe('a program written against release 0.6.0', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-surface-'));
  let node: ReleaseNode;
  let shop: Shop;
  let client: TidelineClient;

  beforeAll(async () => {
    const options = ['--data-dir', join(folder, 'data'), '--views', writeViews(folder, 'short')];
    node = await startReleaseNode([TIDELINE, 'start', ...options, '--journal=false', '--view-cache=false']);
    shop = new Shop(node.basePort);
    client = await TidelineClient.connect({ addresses: [`127.0.0.1:${node.basePort + 1}`] });
  });
  afterAll(async () => {
    await client?.close();
    await node?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  const tideline = (...args: string[]) => askTideline([...args, '--address', `127.0.0.1:${node.basePort + 1}`]);
  const keysOf = ({ entries }: { readonly entries: readonly { readonly key: string }[] }) =>
    entries.map(({ key }) => key);

  test.each(Object.entries(EXPORTS))('imports its names from the entry point %s', async (entryPoint, names) => {
    const exported = Object.keys(await import(`../../../apps/package/src/${entryPoint}.js`));
    expect(exported).toEqual(expect.arrayContaining(names.split(' ')));
  });

  test.each([
    ['start', ['--kafka-skip-refused ', '--kafka-avro ']],
    ['declare', ['[tables...]', '--postgres ', '--postgres-slot ']],
    ['outlet', ['skipped ']],
  ])('finds what the command %s takes for its PostgreSQL and its Kafka', async (command, names) => {
    const { stdout } = await runTideline([command, '--help']);
    for (const name of names) expect(stdout).toContain(name);
  });

  test('finds the page on troubleshooting, and the metrics of the journal', async () => {
    const textAt = async (path: string) => (await fetch(node.url + path)).text();
    expect(await textAt('/troubleshooting')).toContain('node-away');
    expect(await textAt('/metrics')).toContain('tideline_journal_syncs_total');
  });

  test('frees a unique value by a soft deletion', async () => {
    const email = 'ann@example.com';
    await client.topic(users).set('old-ann', { email, isDeleted: true });
    for (const key of ['ann', 'bob', 'eve']) await shop.signUp(key);
    await expect(client.topic(users).set('old-ann', { email, isDeleted: false })).rejects.toMatchObject({
      code: 'not-unique',
    });
    expect(await client.topic(users).first({ email: { equals: email }, isDeleted: false })).toMatchObject({
      key: 'ann',
    });
  });

  test('reads the constraints, asks what they need of a record, and appends records atomically', async () => {
    expect((await client.declaration('issues'))?.constraints?.belongsTo).toEqual([
      { field: 'project', topic: 'projects', onDelete: 'delete' },
      { field: 'author', topic: 'users', onDelete: 'refuse' },
      { field: 'assignee', topic: 'users', onDelete: 'null' },
    ]);
    const userOf = (key: string, name: string) => ({
      key,
      value: JSON.stringify({ email: `${name}@example.com`, isDeleted: false }),
    });
    expect(await client.needsOf('users', [userOf('bob', 'eve')])).toMatchObject([
      { effect: 'put', claims: [{ field: 'email' }] },
    ]);
    await client.appendAtomically('users', [userOf('bob', 'eve'), userOf('eve', 'bob')], { idempotencyKey: 'swap' });
    expect(await client.topic(users).get('bob')).toMatchObject({ email: 'eve@example.com' });
  });

  test('queries with operators, alternatives and several sort keys', async () => {
    for (const key of ['app', 'old', 'web'])
      await client.topic(projects).set(key, { state: key === 'old' ? 'closed' : 'open' });
    await shop.report('i1', { title: 'Slow login', priority: 3, assignee: 'eve' });
    await shop.report('i2', { title: 'Broken link', priority: 1, assignee: 'bob' });
    await shop.report('i3', { title: 'Slow start', priority: 3, project: 'app', author: 'bob' });
    await shop.report('i4', { title: 'Typo', priority: 2, project: 'old' });
    const rows = client.topic(issues);
    expect(keysOf(await rows.find({ where: { priority: { gt: 1, lte: 3 }, project: { not: 'old' } } }))).toEqual([
      'i1',
      'i3',
    ]);
    expect(keysOf(await rows.find({ where: { priority: { gte: 2, lt: 3 } } }))).toEqual(['i4']);
    expect(keysOf(await rows.find({ where: { title: { startsWith: 'slow', mode: 'insensitive' } } }))).toEqual([
      'i1',
      'i3',
    ]);
    const where = { or: [{ title: { contains: 'link' } }, { $key: { equals: 'i4' } }] };
    expect(keysOf(await rows.find({ where }))).toEqual(['i2', 'i4']);
    expect(await shop.keys('issues', { where })).toEqual(['i2', 'i4']);
    expect(keysOf(await rows.find({ orderBy: [['priority', 'desc'], 'project'] }))).toEqual(['i3', 'i1', 'i4', 'i2']);
    expect(keysOf(await rows.find({ orderBy: 'assignee', nulls: 'last' }))).toEqual(['i2', 'i1', 'i3', 'i4']);
    expect(await rows.first({ priority: { lt: 2 } })).toMatchObject({ key: 'i2' });
    const filter = encodeURIComponent('title^=Slow title*=login');
    expect(await node.ask('GET', `/v1/views/issues/entries?where=${filter}`)).toMatchObject({
      entries: [{ key: 'i1' }],
    });
    expect(await node.ask('POST', '/v1/views/issues/find?adHoc=true', { where })).toMatchObject({ total: 2 });
  });

  test('sets apart the entries that do not fit its schema', async () => {
    const openProjects = topic('projects', { value: z.object({ state: z.literal('open') }) });
    expect(await client.topic(openProjects).find({ skipInvalid: true })).toMatchObject({
      entries: [{ key: 'app' }, { key: 'web' }],
      invalid: [{ key: 'old', error: { code: 'invalid-value' } }],
    });
  });

  test('counts what a deletion would reach, and sees it within a transaction', async () => {
    expect(await node.ask('GET', '/v1/views/users/entries/eve/dependents')).toEqual({
      dependents: [{ topic: 'issues', field: 'assignee', onDelete: 'null', rows: 1 }],
      complete: true,
    });
    await expect(client.topic(users).del('bob')).rejects.toMatchObject({
      code: 'missing-parent',
      details: { topic: 'issues', key: 'i3' },
    });
    const issue = await client.transaction((tx) => {
      tx.delete(users, 'eve');
      return tx.get(issues, 'i1');
    });
    expect(issue).toMatchObject({ assignee: null });
  });

  test('deletes many entries, beside a live query that may mix moments', async () => {
    let total: number | undefined;
    const live = client
      .live(() => client.topic(issues).find(), { atOneMoment: false })
      .subscribe((page) => (total = page.total));
    const deleted = { deleted: 1, dependents: [{ topic: 'issues', field: 'project', onDelete: 'delete', rows: 1 }] };
    expect(await client.topic(projects).deleteMany({ where: { state: 'closed' } })).toEqual(deleted);
    expect(await node.ask('POST', '/v1/views/projects/delete-many', { where: { $key: 'app' } })).toEqual(deleted);
    await untilTrue('the total', async () => total === 2);
    live.unsubscribe();
    expect(await client.deleteMany('issues', { all: true, prefix: 'i2' })).toEqual({ deleted: 1, dependents: [] });
  });

  test('learns what an erasure has reached, and whether a derived view is whole', async () => {
    expect(await node.ask('POST', '/v1/topics/projects/erase', { key: 'web' })).toMatchObject({
      hadEntry: true,
      dependents: [{ topic: 'issues' }],
    });
    expect(await shop.find('workload')).toEqual([]);
    expect(await node.ask('GET', '/v1/views/workload')).toMatchObject({
      derived: { isWhole: true, waitsFor: '', start: expect.stringContaining('built') },
    });
  });

  test('imports the only event of a topic without naming its type, and gets late events', async () => {
    const file = join(folder, 'sales.csv');
    writeFileSync(file, 'customer,item,price\nann,tea,4.1\n');
    expect(await tideline('import', file, '--topic', 'sales', '--key', 'customer')).toMatchObject({ appended: 1 });
    await untilTrue('the window to open', async () => (await shop.keys('stream.daily')).length > 0);
    await shop.awaitWaitingSales(0);
    const timestamp = Date.now() - 2 * DAY_MS;
    await shop.sell('lid', 1, timestamp);
    expect(await shop.awaitValues('late-sales', 'ann', 1)).toEqual([{ item: 'lid', price: 1 }]);

    const late = { type: 'sold', timestamp, lateMs: expect.any(Number) };
    expect(await client.lateEvents('stream.daily', { limit: 10 })).toMatchObject([late]);
    expect(await node.ask('GET', '/v1/views/stream.daily/late-events')).toMatchObject({
      events: [{ ...late, key: 'ann' }],
    });
    expect(await tideline('view', 'late-events', 'stream.daily', '--limit', '10')).toMatchObject([late]);
    expect(await node.ask('GET', '/v1/views/stream.daily')).toMatchObject({
      stream: { delayMs: 100, lateTo: 'late-sales' },
    });
  });

  test("computes SQL's joins and aggregates without a node", () => {
    const offers = topic('offers', { value: z.object({ item: z.string(), price: z.string() }) });
    const wishes = topic('wishes', { value: z.object({ item: z.string() }) });
    const itemOf = ({ item }: { readonly item: string }) => item;
    const priceOf = ({ price }: { readonly price: string }) => price;
    const wished = table(wishes);
    const offered = table(offers);
    const views = {
      pairs: wished
        .joinMany(offered, itemOf, itemOf, (_, { price }) => ({ price }))
        .view({ name: 'pairs', version: 1 }),
      all: wished
        .leftJoinMany(offered, itemOf, itemOf, (_, offer) => ({ isMet: offer !== null }))
        .view({ name: 'all', version: 1 }),
      both: wished
        .whereExists(offered, itemOf, itemOf)
        .union(wished.whereNotExists(offered, itemOf, itemOf))
        .view({ name: 'both', version: 1 }),
      figures: offered
        .aggregate({
          total: sum(priceOf, { scale: 2 }),
          dearest: max(priceOf, { numeric: true }),
          prices: collect(priceOf, desc(priceOf, { numeric: true })),
          first: top(1, [asc(({ item }) => item), asc(priceOf, { numeric: true })]),
          median: median(({ price }) => Number(price)),
          quartile: percentile(0.25, ({ price }) => Number(price)),
        })
        .view({ name: 'figures', version: 1 }),
    };
    const site = testViews(Object.values(views));
    site.put(offers, 'o1', { item: 'tea', price: '9.50' });
    site.put(offers, 'o2', { item: 'tea', price: '10.50' });
    site.put(wishes, 'ann', { item: 'tea' });
    site.put(wishes, 'bob', { item: 'mug' });
    expect(site.rows(views.pairs)).toEqual({ 'ann/o1': { price: '9.50' }, 'ann/o2': { price: '10.50' } });
    expect(site.rows(views.all)).toEqual({
      'ann/o1': { isMet: true },
      'ann/o2': { isMet: true },
      'bob/': { isMet: false },
    });
    expect(site.rows(views.both)).toEqual({ '0/ann': { item: 'tea' }, '1/bob': { item: 'mug' } });
    expect(site.rows(views.figures)).toEqual({
      all: {
        total: '20.00',
        dearest: '10.50',
        prices: ['10.50', '9.50'],
        first: [{ item: 'tea', price: '9.50' }],
        median: 10,
        quartile: 9.75,
      },
    });
  });

  test('tests delayMs and lateTo without a node', () => {
    const taps = topic('taps', { events: { made: z.string() }, delayMs: 10_000 });
    const lateTaps = topic('late-taps', { events: { made: z.string() } });
    const minutes = events(taps)
      .finalWindows({ sizeMs: 60_000 }, { taps: count() })
      .to('minutes', { name: 'minutes', version: 1, lateTo: lateTaps });
    const site = testViews([minutes]);
    site.append(taps, { key: 'ann', type: 'made', value: 'first' });
    site.advance(65_000);
    site.append(taps, { key: 'ann', type: 'made', value: 'delayed', timestamp: 59_000 });
    site.advance(60_000);
    site.append(taps, { key: 'ann', type: 'made', value: 'late', timestamp: 30_000 });
    expect(site.records(minutes)).toMatchObject([{ value: { taps: 2 } }]);
    expect(site.lateEvents(minutes)).toMatchObject([{ key: 'ann', value: 'late' }]);
    expect(site.records(lateTaps)).toMatchObject([{ key: 'ann', value: 'late' }]);
  });
});
