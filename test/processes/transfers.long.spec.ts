import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { during } from '../e2e/repartition/split-node.js';
import { Bank } from '../e2e/transactions/bank.js';
import { keysApart, rest } from '../e2e/transactions/doors.js';
import { JoiningClient } from '../support/joining-client.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

/** The folders in which the releases are built. */
const RELEASE_030 = process.env['TIDELINE_TEST_RELEASE_030'];
const RELEASE_040 = process.env['TIDELINE_TEST_RELEASE_040'];

let cluster: RealCluster;
let client: TidelineClient;
afterEach(async () => {
  await client.close();
  await cluster.stop();
});

const start = async (options: Parameters<typeof startRealCluster>[0]): Promise<void> => {
  cluster = await startRealCluster({ killable: 'all', topics: 'default,accounts:4,receipts:2', ...options });
  client = await TidelineClient.connect({ addresses: cluster.addresses, timeoutMs: 60_000 });
};
const openBank = (): Promise<Bank> => new Bank(client, { accounts: 'accounts', receipts: 'receipts' }).open();
const moreTransfers = (bank: Bank): Promise<void> => {
  const goal = bank.transfers + 20;
  return untilTrue('further transfers', async () => bank.transfers >= goal, 60_000);
};

/** Checks that every gateway takes a transaction, and that all give one answer for its idempotency key. */
const expectOneAnswer = async (): Promise<void> => {
  const keys = keysApart(4);
  const commands = keys.map((key) => ({ topic: 'accounts', key, op: { name: 'incrby', args: ['1'] } }));
  const answers = await Promise.all(
    cluster.launcher.gateways.map((gateway) => rest(gateway, { commands, idempotencyKey: keys[0] })),
  );
  expect(answers[0].results).toMatchObject(keys.map(() => ({ result: 1 })));
  expect(answers).toEqual(answers.map(() => answers[0]));
};

test.each([
  ['standalone nodes', { split: false }],
  ['a split cluster', { split: true, gateways: 2 }],
])('transfers on %s count once while each process that may coordinate them is killed', async (_shape, options) => {
  await start(options);
  const bank = await openBank();
  await expectOneAnswer();
  const { launcher } = cluster;
  const killInTurn = async (): Promise<void> => {
    for (const process of new Set([...launcher.gateways, ...launcher.logNodes])) {
      await moreTransfers(bank);
      await process.stop('SIGKILL');
      await moreTransfers(bank);
      process.start();
      await launcher.ready();
    }
  };
  await during(
    killInTurn,
    bank.transfer,
    bank.transfer,
    bank.transfer,
    bank.transfer,
    bank.audit,
    bank.auditAtOneMoment,
  );
  await bank.expectSettled();
});

(RELEASE_030 === undefined ? test.skip : test)(
  '[versions] transactions across partitions are refused until the last node of release 0.3.0 (built in TIDELINE_TEST_RELEASE_030) is upgraded',
  async () => {
    await start({ releaseOfLast: join(RELEASE_030!, 'dist/image') });
    const { launcher } = cluster;
    const [current, , old] = launcher.processes;
    const refusal = {
      code: 'unsupported-version',
      outcome: 'rejected',
      message: expect.stringMatching(/transactions.*upgrade node \d \(0\.3\.0\)/),
    };
    const commands = keysApart(4).map((key) => ({ topic: 'accounts', key, value: '1' }));
    await expect(rest(current, { commands })).rejects.toMatchObject(refusal);
    await expect(openBank()).rejects.toMatchObject(refusal);
    await old.stop();
    old.dist = current.dist;
    old.start();
    await launcher.ready();
    const bank = await openBank();
    await bank.transfer();
    await bank.expectSettled();
  },
);

(RELEASE_040 === undefined ? test.skip : test).each([
  ['a node', { split: false }],
  ['the gateway of a split cluster', { split: true }],
])(
  '[versions] transactions join rounds only when %s no longer runs release 0.4.0 (built in TIDELINE_TEST_RELEASE_040), and count once through its upgrade',
  async (_what, shape) => {
    cluster = await startRealCluster({
      killable: 'all',
      ...shape,
      topics: 'counters:4',
      releaseOfLast: join(RELEASE_040!, 'dist/image'),
    });
    const { launcher } = cluster;
    const joining = await JoiningClient.connect(cluster.addresses);
    ({ client } = joining);
    await joining.countDuring(async () => {
      await untilTrue('increments', async () => joining.counts.length >= 100);
      expect([...joining.joinedKeys]).toEqual([]);
      const old = launcher.processes.at(-1)!;
      await old.stop();
      old.dist = launcher.processes[0].dist;
      old.start();
      await launcher.ready();
      await joining.loseAnswer();
    });
  },
);
