import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { TidelineClient, topic, type PendingCommand, type TransactionOptions, type TransactionScope } from '#client';
import { startTestNode, type TestNode } from '../../support/test-node.js';

const accounts = topic('accounts', { partitions: 2, value: z.int() });

let node: TestNode;
let client: TidelineClient;
let other: TidelineClient;
beforeAll(async () => {
  node = await startTestNode({ topics: ['orders'], views: [accounts] });
  ({ client } = node);
  other = await TidelineClient.connect({ addresses: [node.address] });
});
afterAll(async () => {
  await other.close();
  await node.stop();
});
beforeEach(() => client.transaction((tx) => ['ann', 'bob'].forEach((key) => tx.set(accounts, key, 1000))));

const take = async (tx: TransactionScope, key: string, cents: number): Promise<void> =>
  tx.set(accounts, key, (await tx.get(accounts, key))! - cents);
const fee = (key = 'ann', options?: TransactionOptions): Promise<void> =>
  client.transaction((tx) => take(tx, key, 1), options);
const balances = (): Promise<unknown> => Promise.all(['ann', 'bob'].map((key) => client.topic(accounts).get(key)));
const gate = (): { readonly opened: Promise<void>; open(): void } => {
  let open!: () => void;
  return { opened: new Promise((resolve) => (open = resolve)), open };
};

describe('a transaction inside another', () => {
  test('commits with it, once, although the outer one runs again', async () => {
    let runs = 0;
    await client.transaction(async (tx) => {
      await tx.get(accounts, 'ann');
      await fee();
      expect(await other.topic(accounts).get('ann')).toBe(runs === 0 ? 1000 : 500);
      if (runs++ === 0) await other.topic(accounts).set('ann', 500);
      await take(tx, 'ann', 30);
    });
    expect([runs, await balances()]).toEqual([2, [469, 1000]]);
  });

  test('writes nothing if the outer one throws, unless it is independent or of another client', async () => {
    const call = client.transaction(async () => {
      await fee('ann');
      await fee('bob', { independent: true });
      await other.transaction((tx) => take(tx, 'bob', 10));
      throw new RangeError('no');
    });
    await expect(call).rejects.toEqual(new RangeError('no'));
    expect(await balances()).toEqual([1000, 989]);
  });

  test("that throws takes back its writes and those of its own inner ones, but not the outer one's", async () => {
    let counted!: PendingCommand;
    let failed!: TransactionScope;
    await client.transaction(async (outer) => {
      await take(outer, 'ann', 30);
      const inner = client.transaction(async (tx) => {
        failed = tx;
        await take(tx, 'ann', 100);
        await take(outer, 'ann', 100);
        await fee('bob');
        throw new RangeError('no');
      });
      counted = outer.command('default', 'counted', 'incrby', [7]);
      await expect(inner).rejects.toEqual(new RangeError('no'));
      expect(() => failed.set(accounts, 'ann', 0)).toThrow('has ended');
      await take(outer, 'ann', 5);
    });
    expect([counted.result, await balances()]).toEqual([7, [965, 1000]]);
  });

  test('that throws after a deletion leaves the fields that the schema does not know', async () => {
    const users = topic('default', { value: z.object({ bio: z.string() }) });
    await client.set('default', 'user', '{"bio":"old","isBanned":true}');
    await client.transaction(async (outer) => {
      await outer.get(users, 'user');
      await client.transaction((tx) => (tx.delete(users, 'user'), Promise.reject(new Error('no')))).catch(String);
      outer.set(users, 'user', { bio: 'new' });
    });
    expect((await client.get('default', 'user'))?.json()).toEqual({ bio: 'new', isBanned: true });
  });

  test('that throws leaves its reads as conditions', async () => {
    let runs = 0;
    await client.transaction(async (outer) => {
      const inner = client.transaction(async (tx) => {
        if ((await tx.get(accounts, 'bob'))! < 2000) throw new RangeError('too little');
      });
      outer.set(accounts, 'ann', await inner.then(() => 1).catch(() => 0));
      if (runs++ === 0) await other.topic(accounts).set('bob', 2000);
    });
    expect(await balances()).toEqual([1, 2000]);
  });

  test.each<[string, (tx: TransactionScope) => unknown, number]>([
    ['beside 199 others', () => Promise.all(Array.from({ length: 200 }, () => fee())), 800],
    ["before the outer one's read", (tx) => Promise.all([fee(), take(tx, 'ann', 30)]), 969],
    ["during the outer one's read", (tx) => Promise.all([take(tx, 'ann', 30), fee()]), 969],
    ['at two depths', () => Promise.all([client.transaction(() => Promise.all([fee(), fee()])), fee()]), 997],
    ['without being awaited', () => void [fee(), fee()], 998],
  ])('loses no write if it begins %s', async (_, work, left) => {
    await client.transaction(work);
    expect(await balances()).toEqual([left, 1000]);
  });

  test('commits by itself if it begins after the outer function has ended', async () => {
    const { opened, open } = gate();
    const { later } = await client.transaction(() => ({ later: opened.then(() => fee()) }));
    await client.transaction(async () => (open(), later));
    expect(await balances()).toEqual([999, 1000]);
  });

  test('that waits for the outer one fails both, with the way out', async () => {
    const { opened, open } = gate();
    let inner!: Promise<void>;
    const work = (tx: TransactionScope): void => {
      tx.set(accounts, 'bob', 0);
      inner = client.transaction((own) => opened.then(() => take(own, 'ann', 1)));
    };
    await expect(client.transaction(work, { timeoutMs: 20 })).rejects.toMatchObject({
      code: 'timeout',
      outcome: 'rejected',
      message: expect.stringContaining('independent: true'),
    });
    open();
    await expect(inner).rejects.toThrow('has ended');
    expect(await balances()).toEqual([1000, 1000]);
  });

  test("joins a record's transaction, which joins none itself, and a consumer is no part of its caller's", async () => {
    await client.append('orders', { value: 'one' });
    const stop = new AbortController();
    const call = client.transaction(async () => {
      await client.consume('orders', { group: 'fees', signal: stop.signal }, async (_, { transaction }) => {
        stop.abort();
        const refusal = await client.transaction(() => transaction(() => fee())).catch(String);
        await transaction(() => Promise.all([fee(), transaction((tx) => take(tx, 'bob', 2))]));
        await client.set('default', 'refusal', String(refusal));
      });
      throw new RangeError('no');
    });
    await expect(call).rejects.toEqual(new RangeError('no'));
    expect((await client.get('default', 'refusal'))?.text()).toContain('make it the outer one');
    expect(await balances()).toEqual([999, 998]);
  });
});

describe("a write of the client within a transaction's function", () => {
  const decrease = (key: string) => client.topic(accounts).update(key, (cents) => (cents ?? 50) - 1);

  test('is refused if it updates again what the transaction has read, and other callers of that key are not', async () => {
    const { opened, open } = gate();
    const beside = opened.then(() => decrease('ann'));
    const call = client.transaction(async (tx) => {
      await tx.get(accounts, 'ann');
      open();
      await beside;
      await decrease('ann');
    });
    await expect(call).rejects.toMatchObject({ code: 'bad-request', message: expect.stringContaining('with tx') });
    await beside;
    expect(await balances()).toEqual([998, 1000]);
  });

  test('may repair an entry that the transaction has read', async () => {
    await client.transaction(async (tx) => {
      if ((await tx.get(accounts, 'ann')) === 1000) await decrease('ann');
      await take(tx, 'ann', 9);
    });
    expect(await balances()).toEqual([990, 1000]);
  });

  test('may create an entry that the transaction has missed', async () => {
    await client.transaction(async (tx) =>
      (await tx.get(accounts, 'cy')) === null ? decrease('cy') : take(tx, 'cy', 9),
    );
    expect(await client.topic(accounts).get('cy')).toBe(40);
  });

  test('ends the transaction after four runs if it keeps changing a read, and is blamed', async () => {
    const call = client.transaction(async (tx) => {
      await tx.get('default', 'hits');
      await client.command('default', 'hits', 'incrby', [1]);
      tx.set(accounts, 'ann', 0);
    });
    await expect(call).rejects.toMatchObject({
      message: expect.stringContaining('own function'),
      details: { runs: 4 },
    });
    expect(await balances()).toEqual([1000, 1000]);
  });
});
