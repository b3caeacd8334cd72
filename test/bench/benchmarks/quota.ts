import { fork, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { TidelineClient } from '#client';
import { assert } from '#kernel';
import { median, type Benchmark, type Sample } from '../bench.js';
import type { CallerAnswer } from '../quota-caller.js';
import { QUOTA, balances } from '../quota-views.js';
import { TIDELINE_DESCRIPTION, startTideline } from '../tideline-cluster.js';

const CALLS = 150;
const pathOf = (name: string): string => fileURLToPath(new URL(`../${name}.js`, import.meta.url));

/** Lets the processes race for the quota of one new key after another. */
const races = async (client: TidelineClient, callers: readonly ChildProcess[], seconds: number): Promise<Sample> => {
  const transactions: number[] = [];
  const times: number[] = [];
  for (const endMs = performance.now() + seconds * 1000; times.length === 0 || performance.now() < endMs;) {
    const key = randomUUID();
    const startMs = performance.now();
    const answers = await Promise.all(
      callers.map(async (caller, i) => {
        caller.send({ key, calls: Math.floor((CALLS + i) / callers.length) });
        return ((await once(caller, 'message')) as [CallerAnswer])[0];
      }),
    );
    times.push(performance.now() - startMs);
    const total = (name: keyof CallerAnswer): number => answers.reduce((sum, answer) => sum + answer[name], 0);
    assert(total('stored') === QUOTA && (await client.view(balances).get(key)) === QUOTA, 'the quota has not held');
    assert(total('transactions') > 0, 'the callers have counted no transaction');
    transactions.push(total('transactions'));
  }
  return { value: median(transactions), also: { most: Math.max(...transactions), 'all calls ms': median(times) } };
};

export const quota: Benchmark = {
  name: 'quota',
  unit: 'transactions',
  higherIsBetter: false,
  summary: `${CALLS} concurrent calls of decide, with idempotency keys, against a quota of ${QUOTA}`,
  cases: ['1 process', '4 processes'],
  peers: [],
  ours: async ({ directory }, which) => {
    const cluster = await startTideline(directory, { given: { views: pathOf('quota-views') } });
    const client = await TidelineClient.connect({ addresses: [...cluster.addresses] });
    const callers = Array.from({ length: parseInt(which) }, () => fork(pathOf('quota-caller'), cluster.addresses));
    await Promise.all(callers.map((caller) => once(caller, 'message')));
    return {
      description: TIDELINE_DESCRIPTION,
      run: (seconds) => races(client, callers, seconds),
      stop: async () => {
        await Promise.all(callers.map((caller) => (caller.disconnect(), once(caller, 'exit'))));
        await client.close();
        await cluster.stop();
      },
    };
  },
};
