import { expect, test } from '@jest/globals';
import { untilTrue } from '../../support/until-true.js';
import { savedPositions } from '../release-node.js';
import { LAST_TITLE } from './contents.js';
import type { ReopenedNode } from './reopened-node.js';

const DEAREST = [
  { item: 'jug', price: 8.2 },
  { item: 'mug', price: 8.2 },
];

/** Defines the tests of what `writeHistory` wrote, for both the data folder and the backup. Each test goes on from the one before it. */
export const testHistory = (node: ReopenedNode, { postgresPosition }: { readonly postgresPosition: number }): void => {
  test('has the last acknowledged write, and what each deletion did to the rows below it', async () => {
    expect(await node.shop.keys('users')).toEqual(['ann', 'bob', 'kim', 'old-ann']);
    expect(await node.shop.find('issues')).toMatchObject([
      ['i1', { assignee: null }],
      ['i2', { assignee: 'kim' }],
      ['i3', { project: 'app' }],
      ['i5', { title: LAST_TITLE }],
    ]);
  });

  test('has the later writes in its indexes and derived views', async () => {
    const { shop } = node;
    expect(await shop.keys('issues', { where: { project: 'web' }, orderBy: 'priority' })).toEqual(['i2', 'i5', 'i1']);
    expect(await shop.find('workload', { orderBy: 'issues' })).toEqual([
      ['app', { project: 'app', issues: 1, priorities: [1] }],
      ['web', { project: 'web', issues: 3, priorities: [1, 2, 3] }],
    ]);
    expect(await shop.entry('all-sales', 'all')).toEqual({
      items: ['jug', 'mug', 'tea', 'tray', 'lid', 'straw', 'spoon'],
      median: 2,
      quartile: expect.closeTo(6.15, 10),
      dearest: DEAREST,
      total: 23.8,
      totalText: '23.80',
      mean: 3.4,
    });
  });

  test('deletes, clears or protects the stored rows by their onDelete, and frees only a softly deleted address', async () => {
    const { shop } = node;
    await expect(shop.remove('users', 'bob')).rejects.toThrow('missing-parent');
    await shop.remove('projects', 'app');
    await shop.remove('users', 'kim');
    expect(await shop.keys('issues')).toEqual(['i1', 'i2', 'i5']);
    expect(await shop.entry('issues', 'i2')).toMatchObject({ assignee: null });

    await expect(shop.signUp('twin', { email: 'ann@example.com' })).rejects.toThrow('not-unique');
    await shop.signUp('ann', { isDeleted: true });
    await shop.signUp('twin', { email: 'ann@example.com' });
  });

  test("has the filtered rows of a table under their fields' keys, and keeps its position in PostgreSQL's log", async () => {
    // A default read would ask PostgreSQL, and a stale one does not wait for the log.
    const payments = () => node.shop.find('payments', {}, 'stale');
    await untilTrue('the last payment', async () => (await payments()).some(([key]) => key.startsWith('3/')));
    expect(await payments()).toEqual([
      ['1/2026-03-01T00:00:00.000000Z', { region: 'eu', cents: 500 }],
      ['3/2026-03-03T00:00:00.000000Z', { region: 'eu', cents: 70 }],
    ]);
    expect(await node.shop.ask('GET', '/v1/topics/payments')).toMatchObject({ intake: 'postgres' });
    // Before each attempt to connect, the intake reads its state and saves it again.
    const saves = savedPositions(node.dataDir).length;
    await untilTrue('a further save', async () => savedPositions(node.dataDir).length > saves);
    expect(savedPositions(node.dataDir).at(-1)).toBe(postgresPosition);
  });

  test("lists a stream's late events, and still holds back those that wait", async () => {
    const { shop } = node;
    await shop.awaitWaitingSales(2);
    expect(await shop.ask('GET', '/v1/views/stream.daily/late-events')).toMatchObject({
      events: [{ value: { item: 'lid' } }, { value: { item: 'tray' } }],
    });
    expect(await shop.values('days', 'ann')).toEqual([]);
  });

  test('adds the waiting events to the open window once the delay is short, and sends each record once', async () => {
    await node.restart('short');
    expect(await node.shop.awaitValues('days', 'ann', 1)).toMatchObject([
      {
        items: ['jug', 'mug', 'tea', 'straw', 'spoon'],
        median: 4.1,
        quartile: 8.2,
        dearest: DEAREST,
        total: 20.8,
        totalText: '20.80',
        mean: 4.16,
      },
    ]);
    expect(await node.shop.values('late-sales', 'ann')).toMatchObject([{ item: 'lid' }, { item: 'tray' }]);
  });
};
