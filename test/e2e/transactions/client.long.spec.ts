import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { Injectable } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { z } from 'zod';
import { TidelineClient, json, topic } from '#client';
import type { ConsumedRecord, PendingCommand, RecordHandler, RecordOf, TransactionScope } from '#client';
import { OnRecord, TidelineModule } from '#client/nest';
import { count, table } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { callRest, during } from '../repartition/split-node.js';
import { Bank } from './bank.js';
import { keysApart, rest } from './doors.js';

const wallets = topic('wallets', {
  partitions: 2,
  value: z.object({ cents: z.int().min(0), tier: z.string().default('free') }),
});
const payments = topic('payments', { events: { paid: z.object({ cents: z.int() }) } });
const walletCount = table(wallets).aggregate({ rows: count() }).view({ name: 'wallet-count', version: 1 });

let node: TestNode;
let client: TidelineClient;
beforeAll(async () => {
  node = await startTestNode({ topics: ['accounts:2', 'mails'], views: [wallets, payments, walletCount] });
  ({ client } = node);
});
afterAll(() => node.stop());

const stored = (...keys: string[]): Promise<(string | null)[]> =>
  Promise.all(keys.map(async (key) => (await client.get('accounts', key))?.text() ?? null));
const textIn = async (tx: TransactionScope, key: string): Promise<string | null> =>
  (await tx.get('accounts', key))?.text() ?? null;
const openBank = async (name: string, through = client): Promise<Bank> => {
  const topics = { accounts: `${name}-accounts`, receipts: `${name}-receipts` };
  for (const each of Object.values(topics)) await client.createTopic(each, { partitions: 2 });
  return new Bank(through, topics).open();
};

describe("a transaction's function", () => {
  test('reads its own writes, which nobody else sees before it returns', async () => {
    const [ann, bob] = keysApart(2);
    await client.set('accounts', bob, 'old');
    let counted!: PendingCommand<number>;
    const seen = await client.transaction(async (tx) => {
      tx.set('accounts', ann, json({ n: 1 }), { ttlMs: 60_000 });
      tx.delete('accounts', bob);
      counted = tx.command('mails', ann, 'incrby', [3]);
      expect(() => counted.result).toThrow('once the transaction has committed');
      return [await textIn(tx, ann), await textIn(tx, bob), await stored(ann, bob)];
    });
    expect([seen, counted.result]).toEqual([['{"n":1}', null, [null, 'old']], 3]);
    expect(await stored(ann, bob)).toEqual(['{"n":1}', null]);
    const { contentType, expiresAt, logTime } = (await client.get('accounts', ann))!;
    expect([contentType, expiresAt]).toEqual(['application/json', logTime + 60_000]);
  });

  test.each([0, 1])('runs again if an entry that it has read in partition %i changes', async (partition) => {
    const [written, read] = [keysApart(2)[0], keysApart(2)[partition]];
    const changes = [
      () => client.set('accounts', read, '1'),
      () => client.set('accounts', read, '2'),
      () => client.del('accounts', read),
    ];
    const seen: (string | null)[] = [];
    await client.transaction(async (tx) => {
      seen.push(await textIn(tx, read));
      await changes.shift()?.();
      tx.command('accounts', written, 'incrby', [1]);
    });
    expect([seen, await stored(written)]).toEqual([[null, '1', '2', null], ['1']]);
  });

  test('writes nothing if it throws, and its error counts only if its reads were of one moment', async () => {
    const [ann, bob] = keysApart(2);
    const setBoth = (value: string) =>
      client.transaction((tx) => [ann, bob].forEach((key) => tx.set('accounts', key, value)), { independent: true });
    await setBoth('1');
    const call = client.transaction(async (tx) => {
      const first = await textIn(tx, ann);
      if (first === '1') await setBoth('2');
      tx.set('accounts', ann, 'lost');
      throw new RangeError(`${first} and ${await textIn(tx, bob)}`);
    });
    await expect(call).rejects.toEqual(new RangeError('2 and 2'));
    expect(await stored(ann, bob)).toEqual(['2', '2']);
  });

  test('gives up after its time, and names the key that others keep changing', async () => {
    const [ann, bob] = keysApart(2);
    const work = async (tx: TransactionScope): Promise<void> => {
      await tx.get('accounts', ann);
      await client.append('accounts', { key: ann, value: 'other' });
      tx.set('accounts', bob, '1');
    };
    await expect(client.transaction(work, { timeoutMs: 50 })).rejects.toMatchObject({
      code: 'timeout',
      outcome: 'rejected',
      details: { topic: 'accounts', key: ann },
    });
    expect(await stored(bob)).toEqual([null]);
  });

  test('takes declared topics with their types and schemas', async () => {
    const [ann, bob] = keysApart(2);
    await client.topic(wallets).set(ann, { cents: 10 });
    const pay = (cents: number) =>
      client.transaction(async (tx) => {
        const wallet = (await tx.get(wallets, ann))!;
        tx.set(wallets, bob, { cents });
        tx.append(payments, { key: ann, type: 'paid', value: { cents } });
        tx.set(wallets, ann, { ...wallet, cents: wallet.cents - cents });
        return wallet.tier satisfies string;
      });
    expect(await pay(7)).toBe('free');
    await expect(pay(4)).rejects.toMatchObject({
      code: 'invalid-value',
      details: { topic: 'wallets', field: 'cents' },
    });
    expect(await client.topic(wallets).get(bob)).toEqual({ cents: 7, tier: 'free' });
    expect((await client.fetch('payments', { from: 1 })).records).toMatchObject([{ type: 'paid' }]);
    expect(await client.view(walletCount).get('all')).toEqual({ rows: 2 });
  });

  const megabyte = Buffer.alloc(1_000_000);
  test.each<[string, (tx: TransactionScope) => unknown, string, string]>([
    ['reads a derived view', (tx) => tx.get('wallet-count', 'all'), 'bad-request', 'computed from topic wallets'],
    ['reads an unknown topic', (tx) => tx.get('absent', 'k'), 'unknown-topic', 'absent'],
    ['does not await a read', (tx) => void tx.get('mails', 'k'), 'bad-request', 'await each'],
    [
      'reads after a command',
      (tx) => (tx.command('mails', 'k', 'incrby', [1]), tx.get('mails', 'k')),
      'bad-request',
      'cannot follow a command',
    ],
    [
      'gives a condition',
      (tx) => tx.set('mails', 'k', '1', { ifAbsent: true } as never),
      'bad-request',
      'takes no condition',
    ],
    ['sets an event', (tx) => tx.set(payments as never, 'k', '1'), 'bad-request', 'declared with events'],
    ['writes a bad value by name', (tx) => tx.set('wallets', 'k', '{"cents":-1}'), 'invalid-value', 'cents'],
    [
      'writes over 16 MiB',
      (tx) =>
        tx.append(
          'mails',
          Array.from({ length: 17 }, () => ({ value: megabyte })),
        ),
      'request-too-large',
      '16777216',
    ],
  ])('is refused if it %s', async (_what, work, code, text) => {
    const [ann] = keysApart(2);
    const call = client.transaction((tx) => (tx.set('accounts', ann, '1'), work(tx)));
    await expect(call).rejects.toMatchObject({ code, outcome: 'rejected', message: expect.stringContaining(text) });
    expect(await stored(ann)).toEqual([null]);
  });

  test('may write nearly 16 MiB', async () => {
    const keys = Array.from({ length: 8 }, () => keysApart(2)).flat();
    await client.transaction((tx) => keys.forEach((key) => tx.set('accounts', key, megabyte)));
    expect((await stored(...keys)).map((text) => text?.length)).toEqual(keys.map(() => megabyte.length));
  });

  test('cannot write after it has returned', async () => {
    const kept = await client.transaction((tx) => tx);
    expect(() => kept.set('mails', 'k', '1')).toThrow('has ended');
  });
});

test('competing transfers of one client all succeed, and closing waits for them', async () => {
  const own = await TidelineClient.connect({ addresses: [node.address] });
  const bank = await openBank('busy', own);
  await Promise.all([...Array.from({ length: 100 }, bank.transfer), bank.audit()]);
  await bank.expectSettled();
  await Promise.all([bank.transfer(), own.close()]);
  await expect(bank.transfer()).rejects.toMatchObject({ code: 'shutting-down' });
});

test('a slow transaction gets its turn among quick ones of the same client', async () => {
  const [key] = keysApart(2);
  const add = (amount: number, thinkMs: number) =>
    client.transaction(async (tx) => {
      const before = Number(await textIn(tx, key));
      await setTimeout(thinkMs);
      tx.set('accounts', key, String(before + amount));
    });
  const [quick] = await during(
    () => add(1_000_000, 1_100),
    () => add(1, 0),
  );
  expect(await stored(key)).toEqual([String(1_000_000 + quick)]);
});

test('transfers go on while their topics are split', async () => {
  const bank = await openBank('split');
  const split = () =>
    Promise.all(['accounts', 'receipts'].map((name) => client.alterTopic(`split-${name}`, { partitions: 4 })));
  await during(split, bank.transfer, bank.transfer, bank.transfer, bank.audit);
  await bank.expectSettled();
});

describe("a consumed record's transaction", () => {
  const logger = { error: (): void => undefined };
  const addOne = (key: string) => (tx: TransactionScope) => void tx.command('accounts', key, 'incrby', [1]);
  /** Creates a topic with records, which the group of the same name reads. Returns their offsets. */
  const fill = async (name: string, length: number): Promise<number[]> => {
    await client.createTopic(name);
    await client.append(
      name,
      Array.from({ length }, () => ({ value: '1' })),
    );
    return (await client.fetch(name, { from: 1 })).records.map(({ offset }) => offset);
  };
  const committedOf = async (group: string): Promise<number> =>
    (await callRest(node, 'GET', `/groups/${group}`)).body.partitions[0].committedOffset;
  const consumeAll = async (name: string, handler: RecordHandler): Promise<void> => {
    const stop = new AbortController();
    // The end offset would not do, since an idle log gets a time record after a second.
    const last = (await client.fetch(name, { from: 1 })).records.at(-1)!.offset;
    await client.consume(
      name,
      { group: name, signal: stop.signal, retries: 1, backoffMs: 1, logger },
      async (record, context) => {
        await handler(record, context);
        if (record.offset === last) stop.abort();
      },
    );
  };

  test('commits the offset with the effects, and is skipped when the handler is called again', async () => {
    const offsets = await fill('retried', 2);
    const calls: unknown[] = [];
    await consumeAll('retried', async (_record, { transaction }) => {
      calls.push([await transaction((tx) => (addOne('retried')(tx), 'done')), await committedOf('retried')]);
      if (calls.length % 2 === 1) throw new Error('after the commit');
    });
    expect(calls).toEqual(
      offsets.flatMap((offset) => [
        ['done', offset + 1],
        [null, offset + 1],
      ]),
    );
    expect(await stored('retried')).toEqual(['2']);
  });

  test('is skipped although its function throws at its own effects', async () => {
    await fill('thrown', 1);
    const results: unknown[] = [];
    await consumeAll('thrown', async (_record, { transaction }) => {
      results.push(
        await transaction(async (tx) => {
          if ((await tx.get('accounts', 'thrown')) !== null) throw new Error('it exists');
          tx.set('accounts', 'thrown', '1');
        }),
      );
      if (results.length === 1) throw new Error('after the commit');
    });
    expect(results).toEqual([undefined, null]);
  });

  test("is not repeated after a member's own commit of an earlier offset", async () => {
    const offsets = await fill('overtaken', 3);
    const commands = [{ topic: 'accounts', key: 'overtaken', op: { name: 'incrby', args: ['1'] } }];
    const stop = new AbortController();
    // The partition's former owner handles all records, while its new owner commits the first one when it stops.
    await client.consume('overtaken', { group: 'overtaken', signal: stop.signal }, async () => {
      for (const offset of offsets)
        await rest(node, { commands, consumed: { group: 'overtaken', topic: 'overtaken', partition: 0, offset } });
      stop.abort();
    });
    await client.append('overtaken', { value: '1' });
    await consumeAll('overtaken', (_record, { transaction }) => transaction(addOne('overtaken')));
    expect(await stored('overtaken')).toEqual(['4']);
  });

  test('runs again after a reset of the group', async () => {
    await fill('reset', 2);
    const handler: RecordHandler = (_record, { transaction }) => transaction(addOne('reset'));
    await consumeAll('reset', handler);
    await callRest(node, 'PUT', '/groups/reset/offsets', { topic: 'reset', to: 'earliest' });
    await consumeAll('reset', handler);
    expect(await stored('reset')).toEqual(['4']);
  });

  test('is awaited if the handler does not, and a second one is refused', async () => {
    await fill('twice', 2);
    await consumeAll('twice', async (_record, { transaction }) => {
      void transaction(addOne('twice'));
      await expect(transaction(addOne('twice'))).rejects.toThrow('a record has one transaction');
    });
    expect(await stored('twice')).toEqual(['2']);
  });

  test('works in @OnRecord, with declared topics', async () => {
    @Injectable()
    class Cashier {
      @OnRecord(payments, { group: 'cashier' })
      credit({ key, value }: RecordOf<typeof payments>, { transaction }: ConsumedRecord): Promise<unknown> {
        return transaction(async (tx) => {
          tx.set(wallets, `till-${key}`, { cents: ((await tx.get(wallets, `till-${key}`))?.cents ?? 0) + value.cents });
          tx.append('mails', { key: `till-${key}`, value: 'thanks' });
        });
      }
    }
    for (const cents of [3, 4]) await client.topic(payments).append({ key: 'eve', type: 'paid', value: { cents } });
    const imports = [TidelineModule.forRoot({ addresses: [node.address] })];
    const app = await (await Test.createTestingModule({ imports, providers: [Cashier] }).compile()).init();
    await node.caughtUp('cashier').finally(() => app.close());
    expect(await client.topic(wallets).get('till-eve')).toMatchObject({ cents: 7 });
    expect((await client.get('mails', 'till-eve'))?.text()).toBe('thanks');
  });

  test('leaves a group that reads its output caught up', async () => {
    await client.createTopic('output');
    await client.transaction((tx) => ['output', 'mails'].forEach((name) => tx.set(name, 'k', '1')));
    const stop = new AbortController();
    const values: string[] = [];
    const reading = client.consume('output', { group: 'output', signal: stop.signal }, ({ value }) =>
      values.push(String(value)),
    );
    await untilTrue('the record', async () => values.length > 0);
    await node.caughtUp('output', { timeoutMs: 10_000 }).finally(() => (stop.abort(), reading));
    expect(values).toEqual(['1']);
  });
});
