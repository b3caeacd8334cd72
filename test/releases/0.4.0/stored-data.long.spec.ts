import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { TIDELINE } from '../../support/command-line.js';
import { untilTrue } from '../../support/until-true.js';
import { clockAt, startReleaseNode, unpack, type ReleaseNode } from '../release-node.js';
import { beginPayment, connectProducer, writeViews } from './contents.js';
import { Shop } from './shop.js';

/** A month after the folder was written, and so past the expiry that the release gave its empty consumer group. */
const CLOCK = clockAt('2027-01-30T06:00:00Z');

/** The folder was left by a node that was killed. Each test goes on from the one before it. */
describe('a data folder of release 0.4.0', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-0.4.0-'));
  const dataDir = join(folder, 'data');
  let node: ReleaseNode;
  let shop: Shop;

  const start = async (): Promise<void> => {
    node = await startReleaseNode([CLOCK, TIDELINE, 'start', '--data-dir', dataDir, '--views', writeViews(folder, 2)]);
    shop = new Shop(node.basePort);
  };
  const expectValues = async (topic: string, key: string, values: unknown[]): Promise<void> => {
    await untilTrue(
      `the records of ${key} in ${topic}`,
      async () => (await shop.values(topic, key)).length >= values.length,
    );
    expect(await shop.values(topic, key)).toEqual(values);
  };

  beforeAll(async () => {
    unpack('test/releases/0.4.0/stored', dataDir);
    await start();
  });
  afterAll(async () => {
    await node?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  test('has the states of a projection that was migrated on a trimmed log', async () => {
    expect(await shop.entry('totals', 'ann')).toEqual({ migrated: 300, cents: 330 });
    expect(await shop.entry('totals', 'bob')).toEqual({ migrated: 0, cents: 3 });
  });

  test('has the committed transactions of both kinds, and no aborted or open one', async () => {
    expect(await shop.entry('accounts', 'ann')).toBe(890);
    expect(await shop.values('payments', 'ann')).toEqual([{ cents: 10 }, { cents: 20 }]);
    expect(await shop.values('receipts', 'ann')).toEqual([200, 20]);
    expect(await shop.ask('GET', '/v1/groups/audit')).toMatchObject({
      partitions: [{ topic: 'receipts', committedOffset: 4 }],
    });
  });

  test('closes the gap window that was open, with the events before and after its snapshot', async () => {
    await expectValues('sprees', 'bob', [expect.objectContaining({ payments: 2 })]);
  });

  test('aborts the open transaction, and takes new ones of both kinds', async () => {
    await shop.payFromAccount('ann', { cents: 1, left: 889 });
    const producer = await connectProducer(node.basePort, 'till');
    await (await beginPayment(producer, 'ann', 2)).commit();
    await producer.disconnect();
    await expectValues('receipts', 'ann', [200, 20, 2]);
    expect(await shop.entry('accounts', 'ann')).toBe(889);
    expect(await shop.entry('totals', 'ann')).toEqual({ migrated: 300, cents: 333 });
  });

  test('goes on from the states of its streams, and repeats no record', async () => {
    await shop.pay('bob', 4);
    await shop.pay('eve', 5);
    await expectValues('running-totals', 'ann', [100, 300, 310, 330, 331, 333]);
    await expectValues('running-totals', 'bob', [1, 3, 7]);
    await expectValues('first-payments', 'eve', [{ cents: 5 }]);
    await expectValues('first-payments', 'ann', [{ cents: 100 }]);
    await expectValues('first-payments', 'bob', [{ cents: 1 }]);
  });

  test("goes on after a restart from this version's snapshots", async () => {
    for (const view of ['totals', 'stream.running']) await shop.ask('POST', `/v1/views/${view}/snapshots`, {});
    await node.stop();
    await start();
    await shop.pay('ann', 7);
    expect(await shop.entry('totals', 'ann')).toEqual({ migrated: 300, cents: 340 });
    await expectValues('running-totals', 'ann', [100, 300, 310, 330, 331, 333, 340]);
    await expectValues('receipts', 'ann', [200, 20, 2]);
  });
});
