import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { TidelineClient, type TransactionScope } from '#client';
import { KafkaError } from '#kafka';
import { sum, table } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import type { RawKafka } from '../kafka/raw-kafka.js';
import { record } from '../kafka/requests.js';
import { TransactionRequests, connectToCoordinator } from '../kafka/transaction-requests.js';
import { Bank } from './bank.js';
import { rest } from './doors.js';

const total = table<number>('accounts')
  .aggregate({ cents: sum((balance) => balance) })
  .view({ name: 'total', version: 1 });

let node: TestNode;
let client: TidelineClient;
let kafka: RawKafka;
beforeAll(async () => {
  node = await startTestNode({ topics: ['accounts:4', 'receipts', 'invoices', 'mails'], views: [total] });
  ({ client } = node);
  kafka = await connectToCoordinator(node.kafkaPort);
});
afterAll(async () => {
  kafka.close();
  await node.stop();
});

const textOf = async (topic: string, key: string): Promise<string | null> =>
  (await client.get(topic, key))?.text() ?? null;

/** Leaves a Kafka transaction open in `invoices`. */
const openInvoices = async (id: string): Promise<TransactionRequests> => {
  const producer = await TransactionRequests.init(kafka, id);
  await producer.add('invoices');
  expect(await producer.send('invoices', { ...record('open'), key: Buffer.from(id) })).toMatchObject({
    errorCode: KafkaError.none,
  });
  return producer;
};

test('REST refuses a condition beside an open Kafka transaction with its name, and the client waits for its end', async () => {
  const producer = await openInvoices('billing 1');
  const paying = client.transaction(async (tx) => {
    if ((await tx.get('invoices', 'first')) === null) tx.set('mails', 'first', 'unpaid');
  });
  const conditions = [{ topic: 'invoices', key: 'first', ifNoneMatch: '*' }];
  await expect(
    rest(node, { conditions, commands: [{ topic: 'mails', key: 'first', value: 'due' }] }),
  ).rejects.toMatchObject({
    code: 'transaction-open',
    outcome: 'rejected',
    details: { command: "tideline transaction abort 'billing 1'" },
  });
  await client.transaction((tx) => ['mails', 'receipts'].forEach((topic) => tx.set(topic, 'other', 'sent')));
  expect(await textOf('mails', 'first')).toBeNull();
  await producer.end('commit');
  await paying;
  expect(await textOf('mails', 'first')).toBe('unpaid');
});

test("at its time limit, the client's transaction names the open one, whatever it waits for", async () => {
  const producer = await openInvoices('billing-3');
  const hasty = await TidelineClient.connect({ addresses: [node.address], timeoutMs: 1500 });
  const failureOf = (work: (tx: TransactionScope) => unknown) =>
    hasty.transaction(work).catch((error: unknown) => error);
  const named = { code: 'transaction-open', details: { transactionalId: 'billing-3' } };
  const read = await failureOf(async (tx) => tx.set('mails', 'third', String(await tx.get('invoices', 'third'))));
  const written = await Promise.all([
    failureOf((tx) => tx.set('invoices', 'third', 'alone')),
    failureOf((tx) => ['invoices', 'mails'].forEach((topic) => tx.command(topic, 'count', 'incr'))),
  ]);
  expect([read, ...written]).toMatchObject(
    ['rejected', 'unknown', 'rejected'].map((outcome) => ({ ...named, outcome })),
  );
  await producer.end('abort');
  await hasty.close();
  expect([await textOf('invoices', 'count'), await textOf('mails', 'count')]).toEqual([null, null]);
});

test('a repeat under an idempotency key gets the failure of its condition, although that holds by now', async () => {
  await client.set('invoices', 'taken', '1');
  const request = {
    conditions: [{ topic: 'invoices', key: 'taken', ifNoneMatch: '*' }],
    commands: [{ topic: 'mails', key: 'taken', value: 'free' }],
    idempotencyKey: 'once',
  };
  const failure = { code: 'condition-failed', details: { topic: 'invoices', key: 'taken' } };
  await expect(rest(node, request)).rejects.toMatchObject(failure);
  await client.del('invoices', 'taken');
  await expect(rest(node, request)).rejects.toMatchObject(failure);
  expect(await textOf('mails', 'taken')).toBeNull();
});

test("a consumed record beyond its log's end is refused", async () => {
  const consumed = { group: 'hasty', topic: 'mails', partition: 0, offset: 99_999_999 };
  await expect(rest(node, { consumed })).rejects.toMatchObject({ code: 'offset-out-of-range', outcome: 'rejected' });
  expect(await rest(node, { consumed: { ...consumed, offset: 1 } })).toMatchObject({ skipped: false });
});

test('writes without conditions commit behind an open Kafka transaction, and outlast its abort', async () => {
  const producer = await openInvoices('billing-2');
  await client.transaction((tx) => ['invoices', 'mails'].forEach((topic) => tx.set(topic, 'second', 'sent')));
  expect(await textOf('mails', 'second')).toBe('sent');
  await expect(client.get('invoices', 'second', { timeoutMs: 1000 })).rejects.toMatchObject({
    code: 'transaction-open',
  });
  await producer.end('abort');
  expect([await textOf('invoices', 'second'), await textOf('invoices', 'billing-2')]).toEqual(['sent', null]);
});

test('a derived view has the whole of a transaction that has been answered', async () => {
  const bank = await new Bank(client, { accounts: 'accounts', receipts: 'receipts' }).open();
  for (let i = 0; i < 20; i++) {
    await bank.transfer();
    expect(await client.view('total').get('all')).toEqual({ cents: 0 });
  }
});

test('a condition is checked against an entry of any type', async () => {
  await client.command('mails', 'queue', 'rpush', ['a']);
  let runs = 0;
  await client.transaction(async (tx) => {
    await tx.get('mails', 'queue');
    if (++runs === 1) await client.command('mails', 'queue', 'rpush', ['b']);
    tx.set('receipts', 'runs', String(runs));
  });
  expect(await textOf('receipts', 'runs')).toBe('2');
});

test('transactions on a topic that is deleted meanwhile take effect whole or not at all, and the others go on', async () => {
  await client.createTopic('drafts', { partitions: 2 });
  let sent = 0;
  const write = async (): Promise<unknown> => {
    for (;;) {
      const key = `draft-${sent++}`;
      const error = await client
        .transaction((tx) => ['drafts', 'mails'].forEach((topic) => tx.set(topic, key, 'draft')))
        .catch((thrown: unknown) => thrown);
      if (error !== undefined) return [(error as Error & { code: string }).code, await textOf('mails', key)];
      if (key === 'draft-20') void client.deleteTopic('drafts');
    }
  };
  expect(await Promise.all([write(), write(), write()])).toEqual(
    Array.from({ length: 3 }, () => ['unknown-topic', null]),
  );
  await client.transaction((tx) => ['mails', 'receipts'].forEach((topic) => tx.set(topic, 'after', 'sent')));
});
