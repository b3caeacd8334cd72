import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TidelineClient, type TransactionScope } from '#client';
import { assert } from '#kernel';
import type { Benchmark, Sample } from '../bench.js';
import { runInFlight } from '../in-flight.js';
import { WARM_UP_IN_FLIGHT, leadingNumber } from '../looping.js';
import { RELEASE } from '../release.js';
import { TIDELINE_DESCRIPTION, startTideline } from '../tideline-cluster.js';

const ACCOUNTS = 10_000;
const PARTITIONS = 4;
/** The part of a run's length for which plain puts are measured after it. */
const PUTS_SHARE = 0.25;

const WITH_SUM = '64 in flight, with a sum';
const SUM_VIEW = `import { sum, table } from 'tideline/views';
export const total = table('accounts').aggregate({ cents: sum((cents) => cents) }).view({ name: 'total', version: 1 });`;

const balanceOf = async (tx: TransactionScope, key: string): Promise<number> =>
  Number((await tx.get('accounts', key))?.text() ?? 0);

const transfer = (client: TidelineClient): Promise<void> => {
  const from = Math.floor(Math.random() * ACCOUNTS);
  const to = (from + 1 + Math.floor(Math.random() * (ACCOUNTS - 1))) % ACCOUNTS;
  const keys = [`account-${from}`, `account-${to}`];
  return client.transaction(async (tx) => {
    const [paying, paid] = await Promise.all(keys.map((key) => balanceOf(tx, key)));
    tx.set('accounts', keys[0], String(paying - 1));
    tx.set('accounts', keys[1], String(paid + 1));
  });
};

const checkSum = async (client: TidelineClient): Promise<void> => {
  let sum = 0;
  for await (const { value } of client.view<number>('accounts').entries({ limit: 1000 })) sum += value;
  assert(sum === 0, 'the balances do not add up');
};

export const transfers: Benchmark = {
  name: 'transfers',
  unit: 'transfers/s',
  higherIsBetter: true,
  summary: `client.transaction reads and writes two of ${ACCOUNTS} accounts in ${PARTITIONS} partitions, beside plain puts`,
  cases: ['64 in flight', '1 in flight', WITH_SUM],
  peers: [RELEASE.version],
  ours: async ({ directory, release }, which) => {
    const views = join(directory, 'sum-view.mjs');
    writeFileSync(views, SUM_VIEW);
    const given = which === WITH_SUM ? { views } : undefined;
    const cluster = await startTideline(directory, { release, topics: `default,accounts:${PARTITIONS}`, given });
    const client = await TidelineClient.connect({ addresses: [...cluster.addresses] });
    const inFlight = leadingNumber(which);
    const run = async (seconds: number): Promise<Sample> => {
      const sample = await cluster.measured(
        () => runInFlight({ inFlight, seconds }, () => transfer(client)),
        'accounts',
      );
      await checkSum(client);
      if (which === WITH_SUM)
        assert((await client.get('total', 'all'))?.text() === '{"cents":0}', 'the view has another sum');
      const puts = await runInFlight({ inFlight, seconds: seconds * PUTS_SHARE }, () =>
        client.set('default', 'k', '1'),
      );
      return { ...sample, also: { 'put p50 ms': puts.p50Ms!, 'times a put': sample.p50Ms! / puts.p50Ms! } };
    };
    return {
      description: TIDELINE_DESCRIPTION,
      run,
      warmUp: (seconds) => runInFlight({ inFlight: WARM_UP_IN_FLIGHT, seconds }, () => transfer(client)),
      stop: async () => {
        await client.close();
        await cluster.stop();
      },
    };
  },
};
