import { appendFileSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { TidelineClient } from '#client';
import { count, table, testViews, topic } from '#views';
import { TIDELINE, askTideline, runTideline } from '../../support/command-line.js';
import { untilTrue } from '../../support/until-true.js';
import { startReleaseNode, type ReleaseNode } from '../release-node.js';
import { ClickBroker } from './click-broker.js';
import { writeViews } from './contents.js';
import { Shop } from './shop.js';

const EXPORTS = { index: 'ComputedView' };

const FURTHER_VIEWS = `
export const reports = topic('reports', { value: z.object({ cents: z.int() }), postgres: { into: 'reports' } });
export const audits = topic('audits', { events: { made: z.string() }, postgres: { messages: 'audit' } });
export const times = fold(audits, { name: 'times', version: 1, initial: 0, on: { made: (_, text) => (text === 'bad' ? NaN : Date.now()) } });`;

const users = topic('users', { value: z.object({ email: z.string() }), partitions: 2, unique: ['email'] });
const reviews = topic('reviews', {
  value: z.object({ author: z.string(), tags: z.array(z.string()), stars: z.int() }),
  belongsTo: { author: users },
  by: [['tags', 'stars']],
});
const plans = topic('plans', {
  value: z.object({ cents: z.int() }),
  upgrade: ({ amount, ...rest }) => ({ cents: amount, ...rest }),
});

/**
 * What programs written against release 0.5.0 do, beyond those of earlier releases. These tests passed there as they are; a change of the
 * product never changes them, unless what 0.5.0 answered was wrong. Each test goes on from the one before it.
 */
describe('a program written against release 0.5.0', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-surface-'));
  const views = writeViews(folder, 2);
  let kafka: ClickBroker;
  let node: ReleaseNode;
  let shop: Shop;
  let client: TidelineClient;

  beforeAll(async () => {
    appendFileSync(views, FURTHER_VIEWS);
    kafka = await ClickBroker.start();
    const options = ['--data-dir', join(folder, 'data'), '--views', views, ...kafka.options];
    node = await startReleaseNode([
      TIDELINE,
      'start',
      ...options,
      '--view-time-max',
      '20s',
      '--group-stuck-after',
      '10m',
    ]);
    shop = new Shop(node.basePort);
    client = await TidelineClient.connect({ addresses: [`127.0.0.1:${node.basePort + 1}`] });
  });
  afterAll(async () => {
    await client?.close();
    await node?.stop();
    await kafka?.close();
    rmSync(folder, { recursive: true, force: true });
  });

  const tideline = (...args: string[]) => askTideline([...args, '--address', `127.0.0.1:${node.basePort + 1}`]);
  const review = (key: string, stars: number, author = 'ann') =>
    client.topic(reviews).set(key, { author, tags: ['tea'], stars });

  test.each(Object.entries(EXPORTS))('imports its names from the entry point %s', async (entryPoint, names) => {
    const exported = Object.keys(await import(`../../../apps/package/src/${entryPoint}.js`));
    expect(exported).toEqual(expect.arrayContaining(names.split(' ')));
  });

  test('finds the options for its PostgreSQL and its Kafka', async () => {
    const { stdout } = await runTideline(['start', '--help']);
    for (const name of ['postgres', 'postgres-slot', 'kafka-publish', 'kafka-token'])
      expect(stdout).toContain(`--${name} `);
  });

  test('learns which constraint a write breaks', async () => {
    await client.topic(users).set('ann', { email: 'ann@example.com' });
    await expect(client.topic(users).set('twin', { email: 'ann@example.com' })).rejects.toMatchObject({
      code: 'not-unique',
      details: { topic: 'users', key: 'twin', field: 'email', otherKey: 'ann' },
    });
    await expect(review('r0', 1, 'nobody')).rejects.toMatchObject({
      code: 'missing-parent',
      details: { field: 'author' },
    });
  });

  test('reads lists with their totals, with the client and over REST', async () => {
    await review('r1', 2);
    await review('r2', 5);
    const query = { where: { tags: 'tea' }, orderBy: 'stars', order: 'desc', limit: 1 } as const;
    expect(await client.topic(reviews).find(query)).toMatchObject({
      entries: [{ key: 'r2', value: { stars: 5 } }],
      total: 2,
    });
    expect(await node.ask('POST', '/v1/views/reviews/find', { ...query, offset: 1 })).toMatchObject({
      entries: [{ key: 'r1' }],
      total: 2,
    });
    expect(await client.topic(users).first({ email: 'ann@example.com' })).toMatchObject({ key: 'ann' });
    expect(await node.ask('GET', '/v1/views/reviews')).toMatchObject({
      memory: { entries: expect.any(Number), indexes: expect.any(Number), workingState: expect.any(Number) },
    });
  });

  test('gets each result of a live query', async () => {
    const totals: unknown[] = [];
    const live = client
      .live(async () => (await client.topic(reviews).find()).total)
      .subscribe((total) => totals.push(total));
    await untilTrue('the first total', async () => totals.length > 0);
    await review('r3', 3);
    await untilTrue('the second total', async () => totals.length > 1);
    live.unsubscribe();
    expect(totals).toEqual([2, 3]);
  });

  test('queries in a transaction', async () => {
    const found = await client.transaction(async (tx) => {
      const user = await tx.first(users, { email: 'ann@example.com' });
      return (await tx.find(reviews, { where: { author: user!.key } })).total;
    });
    expect(found).toBe(3);
  });

  test('has a failing command reject its transaction, and a nested one that is not independent', async () => {
    await client.set('default', 'text', 'a');
    const commands = ['rest', 'text'].map((key) => ({ topic: 'default', key, op: { name: 'incr' } }));
    await expect(node.ask('POST', '/v1/transactions', { commands, allOrNothing: true })).rejects.toThrow(/: 4\d\d /);
    const failing = client.transaction(async (tx) => {
      await client.transaction((inner) => inner.command('default', 'joined', 'incr'));
      await client.transaction((inner) => inner.command('default', 'independent', 'incr'), { independent: true });
      tx.command('default', 'text', 'incr');
    });
    await expect(failing).rejects.toMatchObject({ outcome: 'rejected' });
    expect((await shop.find('default')).map(([key]) => key)).toEqual(['independent', 'text']);
  });

  test('reads upgraded values, and tries its schemas on the stored data', async () => {
    await shop.append('plans', { key: 'large', value: { amount: 900 } });
    expect(await client.topic(plans).get('large')).toEqual({ cents: 900 });
    expect(await client.declaration('plans')).toMatchObject({
      isChecked: true,
      schemas: [{ type: null, jsonSchema: { required: ['cents'] } }],
    });
    await tideline('apply', views, '--dry-run', '--data', 'entries');
  });

  test('erases a key with its states and its rows', async () => {
    await shop.pay('ann', 5);
    await tideline('erase', 'ann', 'users', 'payments', '--yes');
    for (const view of ['users', 'reviews', 'totals']) expect(await shop.find(view)).toEqual([]);
  });

  test('gives records their timestamps, by an import and over REST', async () => {
    const file = join(folder, 'plans.csv');
    writeFileSync(file, 'id,Cents,at\nsmall,300,2020-01-01 01:00\n');
    const options = ['--topic', 'plans', '--key', 'id', '--timestamp', 'at', '--timezone', 'Europe/Berlin'];
    expect(await tideline('import', file, ...options)).toMatchObject({ topic: 'plans', appended: 1 });
    await shop.append('plans', { key: 'free', value: { cents: 0 }, timestamp: '2020-01-02T00:00:00Z' });
    expect(await node.ask('GET', '/v1/topics/plans/records?from=earliest')).toMatchObject({
      records: [
        { key: 'large' },
        { key: 'small', value: { cents: 300 }, timestamp: Date.UTC(2020, 0, 1) },
        { key: 'free', timestamp: Date.UTC(2020, 0, 2) },
      ],
    });
  });

  test("gets the record's time in a view's function, and has a result with NaN skipped", async () => {
    for (const text of ['good', 'bad']) await shop.appendText('audits', text);
    const [{ logTime }]: { logTime: number }[] = (await node.ask('GET', '/v1/topics/audits/records?from=earliest'))[
      'records'
    ];
    expect(await shop.entry('times', 'ann')).toBe(logTime);
    expect(await node.ask('GET', '/v1/views/times/dead-letters')).toMatchObject({
      events: [{ key: 'ann', place: expect.stringContaining('views.ts:') }],
    });
    // Only a view that has halted has something to skip.
    await expect(node.ask('POST', '/v1/views/times/skip')).rejects.toThrow('bad-request');
  });

  test('gives a group its dead letters again', async () => {
    for (const name of ['mails', 'failed-mails']) await node.ask('POST', '/v1/topics', { name });
    await shop.append('mails', { key: 'bob', value: 'welcome' });
    const stop = new AbortController();
    let attempts = 0;
    const options = { group: 'mailer', deadLetterTopic: 'failed-mails', logger: { error: () => undefined } };
    const consuming = client.consume('mails', { ...options, signal: stop.signal }, () => {
      if (++attempts === 1) throw new Error('the mail server is down');
      stop.abort();
    });
    await shop.awaitValues('failed-mails', 'bob', 1);
    expect(await tideline('group', 'replay', 'mailer')).toMatchObject({ replayed: 1 });
    await consuming;
    expect(attempts).toBe(2);
  });

  test('follows a topic of its Kafka into a stream, and makes it an ordinary topic', async () => {
    expect(await shop.awaitValues('steps', 'ann', 2)).toEqual(['1 home', '2 cart']);
    const intakes = [{ source: 'kafka', topics: [{ name: 'clicks', kind: 'topic', hasGap: false }] }];
    expect(await node.ask('GET', '/v1/cluster')).toMatchObject({ intakes });
    expect(await tideline('intake', 'list')).toMatchObject({ intakes });
    expect(await node.ask('POST', '/v1/topics/clicks/intake/accept-gap')).toEqual({ topics: [] });
    expect(await tideline('intake', 'remove', 'clicks', '--yes')).toEqual({ topics: ['clicks'] });
    await shop.appendText('clicks', 'help');
  });

  test('bundles its views', async () => {
    const [source, out] = [join(folder, 'small.ts'), join(folder, 'bundle')];
    writeFileSync(
      source,
      "import { table } from 'tideline/views';\nexport const all = table('default').view({ name: 'all', version: 1 });",
    );
    await askTideline(['bundle', source, '--out', out]);
    expect(existsSync(join(out, 'tideline-views.json'))).toBe(true);
  });

  test('tests publishTo without a node', () => {
    const counts = topic('counts', { value: z.object({ plans: z.int() }) });
    const counted = table(plans)
      .aggregate({ plans: count() })
      .view({ name: 'counted', version: 1, publishTo: 'counts' });
    const published = table(counts).view({ name: 'published', version: 1 });
    const site = testViews([counted, published]);
    site.put(plans, 'small', { cents: 300 });
    expect(site.rows(published)).toEqual({ all: { plans: 1 } });
  });
});
