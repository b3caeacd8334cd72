import { firstValueFrom, filter, Subject } from 'rxjs';
import { TidelineClient } from '#client';
import { quantile, type Benchmark, type Sample } from '../bench.js';
import { TIDELINE_DESCRIPTION, startTideline } from '../tideline-cluster.js';
import { VALUE, keyOf } from '../workload.js';

/** Alternates plain and conditional puts, and times each from its call until a tail has it. */
const putsToTail = async (client: TidelineClient, tailed: Subject<string>, seconds: number): Promise<Sample> => {
  const times: [plain: number[], conditional: number[]] = [[], []];
  const endMs = performance.now() + seconds * 1000;
  for (let n = 0; n < 2 || performance.now() < endMs; n++) {
    // Each key is put plainly, and then on the condition that it exists.
    const key = keyOf(n >> 1);
    const startMs = performance.now();
    const arrived = firstValueFrom(tailed.pipe(filter((each) => each === String(key)))).then(() => performance.now());
    await client.set('default', key, VALUE, n % 2 === 0 ? {} : { ifPresent: true });
    times[n % 2].push((await arrived) - startMs);
  }
  const [plainMs, conditionalMs] = times.map((each) => quantile(each, 0.5));
  return { value: conditionalMs, also: { 'plain put ms': plainMs, 'later by ms': conditionalMs - plainMs } };
};

export const conditions: Benchmark = {
  name: 'conditions',
  unit: 'ms p50',
  higherIsBetter: false,
  summary: 'time from a conditional put until a tail has it, beside a plain put',
  cases: ['three nodes', 'split'],
  peers: [],
  ours: async ({ directory }, which) => {
    const cluster = await startTideline(directory, { split: which === 'split' });
    const client = await TidelineClient.connect({ addresses: [...cluster.addresses] });
    const tailed = new Subject<string>();
    client.tail('default', { from: 'earliest' }).subscribe(({ key }) => tailed.next(String(key)));
    return {
      description: TIDELINE_DESCRIPTION,
      run: (seconds) => putsToTail(client, tailed, seconds),
      stop: async () => {
        await client.close();
        await cluster.stop();
      },
    };
  },
};
