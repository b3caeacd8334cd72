import { expect, test } from '@jest/globals';
import { untilTrue } from '../../support/until-true.js';
import { savedPositions } from '../release-node.js';
import { OPENED_AT } from './contents.js';
import type { ReopenedNode } from './reopened-node.js';

/** Defines the tests of what `writeHistory` wrote, for both the data folder and the backup. Each test goes on from the one before it. */
export const testHistory = (node: ReopenedNode, { postgresPosition }: { readonly postgresPosition: number }): void => {
  const keysOf = async (view: string, query?: object) => (await node.shop.find(view, query)).map(([key]) => key);

  test('answers queries by its indexes', async () => {
    expect(await node.shop.ask('GET', '/v1/views/reviews')).toMatchObject({
      by: expect.arrayContaining([['tags', 'stars']]),
    });
    expect(await keysOf('reviews', { where: { tags: 'tea' }, orderBy: 'stars' })).toEqual(['r5', 'r2', 'r1']);
    expect(await keysOf('totals', { orderBy: 'cents' })).toEqual(['bob', 'ann']);
  });

  test('keeps the values of the earlier schema, and upgrades them for views and queries', async () => {
    expect(await node.shop.values('payments', 'ann')).toEqual([{ amount: 100 }, { cents: 150 }]);
    expect(await node.shop.entry('totals', 'ann')).toEqual({ cents: 250 });
    expect(await node.shop.find('plans', { orderBy: 'cents', from: 300 })).toEqual([
      ['small', { cents: 300 }],
      ['large', { amount: 900 }],
    ]);
  });

  test('has no entry, state, child row or history of the erased keys', async () => {
    for (const view of ['users', 'payments', 'totals']) expect(await keysOf(view)).toEqual(['ann', 'bob']);
    expect(await keysOf('reviews')).toEqual(['r1', 'r2', 'r5', 'r6']);
    const historyOf = async (key: string) =>
      JSON.stringify(await node.shop.ask('GET', `/v1/views/users/entries/${key}/history`));
    expect(await historyOf('ann')).toContain('ann@example.com');
    for (const key of ['eve', 'kim']) expect(await historyOf(key)).not.toContain('@example.com');
  });

  test('refuses what breaks a constraint, and deletes rows with their parent', async () => {
    const { shop } = node;
    const signUp = (email: string) => shop.append('users', { key: 'twin', value: { email } });
    await expect(signUp('bob@example.com')).rejects.toThrow('not-unique');
    const review = { key: 'r7', value: { author: 'kim', tags: [], stars: 1 } };
    await expect(shop.append('reviews', review)).rejects.toThrow('missing-parent');
    await shop.ask('DELETE', '/v1/views/users/entries/bob');
    expect(await keysOf('reviews')).toEqual(['r1', 'r5', 'r6']);
    await signUp('bob@example.com');
  });

  test('has the rows and events from PostgreSQL, in topics that are still bound', async () => {
    const { shop } = node;
    // A default read would ask PostgreSQL, and a stale one does not wait for the log.
    await untilTrue(
      'the last order',
      async () => (await shop.find('revenue', { where: { cents: 700 } }, 'stale')).length > 0,
    );
    expect(await shop.find('orders', {}, 'stale')).toEqual([
      ['1', { customer: 'ann', cents: 500 }],
      ['2', { customer: 'bob', cents: 60 }],
      ['4', { customer: 'ann', cents: 200 }],
    ]);
    expect(await shop.values('parcels', 'ann')).toEqual([{ order: 1 }]);
    for (const topic of ['orders', 'parcels'])
      expect(await shop.ask('GET', `/v1/topics/${topic}`)).toMatchObject({ intake: 'postgres' });
    await expect(shop.ask('DELETE', '/v1/views/orders/entries/1')).rejects.toThrow('method-not-allowed');
  });

  test("keeps its position in PostgreSQL's log", async () => {
    // Before each attempt to connect, the intake reads its state and saves it again.
    const saves = savedPositions(node.dataDir).length;
    await untilTrue('a further save', async () => savedPositions(node.dataDir).length > saves);
    expect(savedPositions(node.dataDir).at(-1)).toBe(postgresPosition);
  });

  test("sends a stream's waiting events once Kafka answers, in order and each once", async () => {
    const { shop, kafka } = node;
    await untilTrue('both calls to wait', async () => (await shop.waitingEvents()) === 2);
    expect(await shop.values('steps', 'ann')).toEqual(['1 home', '2 cart']);
    kafka.setReadable(true);
    expect(await shop.awaitValues('steps', 'ann', 5)).toEqual([
      '1 home',
      '2 cart',
      '3 question',
      '4 complaint',
      '5 checkout',
    ]);
  });

  test("goes on at its position in each of Kafka's partitions", async () => {
    const { shop, kafka } = node;
    kafka.click({ user: 'bob', page: 'help', at: OPENED_AT });
    expect(await shop.awaitValues('clicks', 'bob', 2)).toEqual(['home', 'help']);
    expect(await shop.values('clicks', 'ann')).toEqual(['home', 'cart', 'checkout']);
  });
};
