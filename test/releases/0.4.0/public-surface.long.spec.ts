import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { TidelineClient } from '#client';
import { count, events, fold, table, testViews, topic } from '#views';
import { TIDELINE, askTideline, runTideline } from '../../support/command-line.js';
import { startReleaseNode, type ReleaseNode } from '../release-node.js';
import { beginPayment, connectProducer, paid, writeViews } from './contents.js';

const EXPORTS = {
  index: 'FoldedStates TypedEvents TypedValues contentBytesOf fold recordBytesMaxOf topic',
  views: 'Stream bytesOfKey fold groupKey textOfKey topic',
};

const FAILING_VIEW = `
export const failing = fold(topic('faults', { events: { paid } }), {
  name: 'failing', version: 1, from: 'retained', initial: 0, on: { paid: () => { throw new Error('it fails'); } },
});`;

const amount = z.object({ cents: z.int() });
const payments = topic('payments', { events: { paid: amount } });
const accounts = topic('accounts', { partitions: 2, value: z.int().min(0) });
const totals = fold(payments, {
  name: 'totals',
  version: 1,
  initial: 0,
  on: { paid: (sum, { cents }) => sum + cents },
});

/**
 * What programs written against release 0.4.0 do, beyond those of earlier releases. These tests passed there as they are; a change of the
 * product never changes them, unless what 0.4.0 answered was wrong.
 */
describe('a program written against release 0.4.0', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-surface-'));
  const views = writeViews(folder, 1);
  let node: ReleaseNode;
  let client: TidelineClient;

  beforeAll(async () => {
    appendFileSync(views, FAILING_VIEW);
    const options = ['--data-dir', join(folder, 'data'), '--views', views, '--transaction-timeout-max', '5m'];
    node = await startReleaseNode([TIDELINE, 'start', ...options]);
    client = await TidelineClient.connect({ addresses: [`127.0.0.1:${node.basePort + 1}`] });
  });
  afterAll(async () => {
    await client?.close();
    await node?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  const tideline = (...args: string[]) => askTideline([...args, '--address', `127.0.0.1:${node.basePort + 1}`]);

  test.each(Object.entries(EXPORTS))('imports its names from the entry point %s', async (entryPoint, names) => {
    const exported = Object.keys(await import(`../../../apps/package/src/${entryPoint}.js`));
    expect(exported).toEqual(expect.arrayContaining(names.split(' ')));
  });

  test('updates, decides and pages through declared topics', async () => {
    await client.topic(accounts).set('ann', 99);
    expect(await client.topic(accounts).update('ann', (old) => old! + 1)).toMatchObject({ value: 100 });
    expect(await client.topic(accounts).page()).toMatchObject({ entries: [{ key: 'ann', value: 100 }], cursor: null });
    await client.topic(payments).append(paid('ann', 5));
    await client.view(totals).decide('ann', (sum) => ({ type: 'paid', value: { cents: 2 * sum! } }));
    expect((await client.view(totals).page()).entries).toMatchObject([{ key: 'ann', value: 15 }]);
    expect(await node.ask('GET', '/v1/views/stream.running/entries/ann')).toBe(15);
  });

  test('gets the schemas of a topic, and has its records checked', async () => {
    const body = { records: [paid('ann', 1), paid('ann', 0.5)] };
    expect(await node.ask('GET', '/v1/topics/payments/schemas')).toMatchObject({
      schemas: [{ type: 'paid', jsonSchema: { required: ['cents'] } }],
    });
    expect(await node.ask('POST', '/v1/topics/payments/records/check', body)).toMatchObject({
      checked: true,
      misfit: { index: 1 },
    });
    await expect(node.ask('POST', '/v1/topics/payments/records', body)).rejects.toThrow('invalid-value');
  });

  test('runs transactions across topics, with the client and over REST', async () => {
    await client.transaction(async (tx) => {
      tx.set(accounts, 'bob', ((await tx.get(accounts, 'bob')) ?? 50) - 30);
      tx.append(payments, paid('bob', 30));
    });
    expect([await client.topic(accounts).get('bob'), await client.view(totals).get('bob')]).toEqual([20, 30]);
    const body = {
      conditions: [{ topic: 'accounts', key: 'eve', ifNoneMatch: '*' }],
      commands: [
        { topic: 'accounts', key: 'eve', value: 1 },
        { topic: 'default', key: 'opened', op: { name: 'incr' } },
      ],
    };
    expect(await node.ask('POST', '/v1/transactions', body)).toMatchObject({
      skipped: false,
      results: [{ ok: true }, { ok: true, result: 1 }],
    });
    await expect(node.ask('POST', '/v1/transactions', body)).rejects.toThrow(': 412 ');
  });

  test("commits a consumer's offset in a transaction, and lists the group with it", async () => {
    const stop = new AbortController();
    let committedOffset = 0;
    await client
      .topic(payments)
      .consume({ group: 'sums', signal: stop.signal }, async ({ value, offset }, { transaction }) => {
        await transaction((tx) => tx.command('default', 'sum', 'incrby', [value.cents]));
        committedOffset = offset + 1;
        stop.abort();
      });
    expect((await client.get('default', 'sum'))?.text()).toBe('5');
    expect(await node.ask('GET', '/v1/groups?partitions=true')).toMatchObject({
      groups: [{ partitions: [{ topic: 'payments', committedOffset }] }],
    });
  });

  test("commits, lists and aborts Kafka's transactions", async () => {
    const producer = await connectProducer(node.basePort, 'till');
    await (await beginPayment(producer, 'kim', 7)).commit();
    await beginPayment(producer, 'kim', 9_000);
    await producer.disconnect();
    expect(await node.ask('GET', '/v1/transactions')).toMatchObject({ transactions: [{ transactionalId: 'till' }] });
    expect(await tideline('transaction', 'abort', 'till')).toEqual({ transactionalId: 'till', aborted: true });
    expect(await client.view(totals).get('kim')).toBe(7);
  });

  test('discards a skipped event', async () => {
    await node.ask('POST', '/v1/topics/faults/records', { records: [paid('ann', 1)] });
    expect(await client.view('failing').get('ann')).toBeNull();
    expect(await node.ask('GET', '/v1/views/failing/dead-letters')).toMatchObject({ events: [{ key: 'ann' }] });
    expect(await node.ask('POST', '/v1/views/failing/dead-letters/discard', {})).toMatchObject({
      discards: [{ partition: 0 }],
      deadLetters: 0,
    });
  });

  test('imports typed columns, and filters a scan by them', async () => {
    const file = join(folder, 'items.csv');
    writeFileSync(file, 'id,pieces,code\ntea,1,10\nrice,3,20\n');
    const options = ['--topic', 'default', '--key', 'id', '--infer', '--column', 'code=string'];
    expect(await runTideline(['import', file, ...options, '-a', `127.0.0.1:${node.basePort + 1}`])).toMatchObject({
      code: 0,
    });
    expect(await node.ask('GET', '/v1/views/default/entries?values=true&where=pieces>1')).toMatchObject({
      entries: [{ key: 'rice', value: JSON.stringify({ id: 'rice', pieces: 3, code: '20' }) }],
    });
  });

  test('applies declared settings, and asks whether a node may stop', async () => {
    appendFileSync(views, "export const notes = topic('notes', { value: z.string(), partitions: 2 });");
    await tideline('apply', views, '--yes');
    expect((await client.describeTopic('notes')).partitions).toHaveLength(2);
    expect(await node.ask('GET', '/v1/cluster/members/self/may-stop')).toMatchObject({
      node: 1,
      mayStop: true,
      reasons: [],
    });
  });

  test('tests streams with lookups, windows and joins without a node', () => {
    const checkouts = topic('checkouts', { events: { billed: amount, paid: amount } });
    const covered = events(payments)
      .keyBy(() => 'shop')
      .lookup(
        table(accounts),
        () => 'ann',
        ({ cents }, left) => ({ cents, left }),
      )
      .to('covered', { name: 'covered', version: 1 });
    const perMinute = events(payments)
      .finalWindows({ sizeMs: 60_000 }, { payments: count() })
      .to('per-minute', { name: 'per-minute', version: 1 });
    const owed = events(checkouts, 'billed')
      .joinWithin(events(checkouts, 'paid'), 60_000, (bill, payment) => bill.cents - payment.cents)
      .to('owed', { name: 'owed', version: 1 });
    const shop = testViews([covered, perMinute, owed]);
    shop.put(accounts, 'ann', 8);
    shop.append(payments, paid('ann', 5));
    shop.append(checkouts, { key: 'ann', type: 'billed', value: { cents: 9 } });
    shop.append(checkouts, paid('ann', 5));
    shop.advance(180_000);
    expect(shop.records(covered)).toMatchObject([{ key: 'shop', value: { cents: 5, left: 8 } }]);
    expect(shop.records(perMinute)).toMatchObject([{ value: { payments: 1 } }]);
    expect(shop.records(owed)).toMatchObject([{ key: 'ann', value: 4 }]);
  });
});
