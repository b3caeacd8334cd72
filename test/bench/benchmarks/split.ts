import { setTimeout } from 'node:timers/promises';
import { TidelineClient } from '#client';
import { untilTrue } from '../../support/until-true.js';
import { FULL_SIZE_SECONDS, type Benchmark, type Sample } from '../bench.js';
import { TIDELINE_DESCRIPTION, startTideline, type TidelineCluster } from '../tideline-cluster.js';
import { VALUE, fillEntries } from '../workload.js';

const CASES: Readonly<Record<string, { readonly entries: number; readonly kills?: true }>> = {
  '1 M entries': { entries: 1e6 },
  '10 M entries': { entries: 1e7 },
  '1 M entries, leader killed': { entries: 1e6, kills: true },
  '10 M entries, leader killed': { entries: 1e7, kills: true },
};
const ENTRIES_OF_A_SHORT_RUN = 20_000;
const PARTITIONS = 8;
const CALLERS = 8;
const CALL_PAUSE_MS = 2;
/** Time for which the calls go on before and after the split. */
const MARGIN_MS = 1000;
const WAIT_MS_MAX = 300_000;

const keyAmong = (n: number): string => `split-key-${n}`;

const getJson = async <T>(address: string, path: string): Promise<T> =>
  (await fetch(`http://${address}/v1${path}`)).json() as Promise<T>;

/** Kills the parent's leader when the hosts have copied their shares, which is just before the fence. */
const killAtFence = async (cluster: TidelineCluster, topic: string, isOver: () => boolean): Promise<void> => {
  const { processes } = cluster.launcher;
  const leader = processes[await cluster.leaderIndex(topic)];
  for (; !isOver(); await setTimeout(20)) {
    const { splits } = await getJson<{ splits?: { topic: string; percent: number }[] }>(leader.httpAddress, '/cluster');
    if (splits?.some((split) => split.topic === topic && split.percent === 100)) break;
  }
  await leader.stop('SIGKILL');
};

const measure = async (
  cluster: TidelineCluster,
  client: TidelineClient,
  { topic, entries, kills }: { readonly topic: string; readonly entries: number; readonly kills?: true },
): Promise<Sample> => {
  let [isCalling, isSplit, longestMs, calls] = [true, false, 0, 0];
  const call = async (caller: number): Promise<void> => {
    while (isCalling) {
      const [key, began] = [keyAmong((calls++ * 7_368_787) % entries), performance.now()];
      if (caller % 2 === 0) await client.set(topic, key, VALUE);
      else if ((await client.get(topic, key)) === null) throw new Error(`${key} is missing`);
      longestMs = Math.max(longestMs, performance.now() - began);
      await setTimeout(CALL_PAUSE_MS);
    }
  };
  const also: Record<string, number> = {};
  const grow = async (): Promise<void> => {
    await setTimeout(MARGIN_MS);
    [also['longest call before ms'], longestMs] = [longestMs, 0];
    const began = performance.now();
    const altered = client.alterTopic(topic, { partitions: PARTITIONS }).finally(() => (isSplit = true));
    await Promise.all([altered, kills && killAtFence(cluster, topic, () => isSplit)]);
    also['split s'] = (performance.now() - began) / 1000;
    await setTimeout(MARGIN_MS);
  };
  await Promise.all([grow().finally(() => (isCalling = false)), ...Array.from({ length: CALLERS }, (_, i) => call(i))]);
  return { value: longestMs, also: { ...also, calls } };
};

export const split: Benchmark = {
  name: 'split',
  unit: 'ms of the longest call',
  higherIsBetter: false,
  summary: `puts and linearizable gets while a view grows from 1 partition to ${PARTITIONS}; no call may fail`,
  cases: Object.keys(CASES),
  peers: [],
  ours: async ({ directory, seconds }, which) => {
    const entries = seconds >= FULL_SIZE_SECONDS ? CASES[which].entries : ENTRIES_OF_A_SHORT_RUN;
    const cluster = await startTideline(directory);
    const client = await TidelineClient.connect({ addresses: cluster.addresses });
    let runs = 0;
    return {
      description: TIDELINE_DESCRIPTION,
      warmUp: () => Promise.resolve(),
      run: async () => {
        const topic = `split-${runs++}`;
        await client.createTopic(topic);
        await fillEntries(client, entries, { topic, key: keyAmong });
        for (const { httpAddress } of cluster.launcher.gateways) {
          const isApplied = async (): Promise<boolean> =>
            (await getJson<{ entries: number }>(httpAddress, `/views/${topic}`)).entries >= entries;
          await untilTrue(`the view at ${httpAddress} to be applied`, isApplied, WAIT_MS_MAX);
        }
        const sample = await measure(cluster, client, { ...CASES[which], topic, entries });
        for (const process of cluster.launcher.processes) if (!process.running) process.start();
        await cluster.launcher.ready(WAIT_MS_MAX);
        await client.deleteTopic(topic);
        return sample;
      },
      stop: async () => {
        await client.close();
        await cluster.stop();
      },
    };
  },
};
