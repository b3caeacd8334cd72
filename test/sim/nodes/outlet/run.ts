import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { randomChance } from '#kernel';
import { untilTrue } from '../../../support/until-true.js';
import type { RunResult } from '../../run.js';
import type { LifeOptions } from '../run.js';
import { FOLDER, SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { SeededSite } from '../seeded-site.js';
import { Simulation } from '../simulation.js';
import { FilledTable, POSTGRES, TABLE } from './filled-table.js';

const KEYS = 120;
const TTL_MS_MAX = 3_000;
const FAULTS_PER_RUN = 3;
const NOTES_SHOWN = 60;

const holderIn = ({ holders, cluster }: FilledTable): SeededNode =>
  cluster.simulation.pick(holders.length > 0 ? holders : cluster.processes);

const restart = async ({ cluster }: FilledTable, nodes: readonly SeededNode[], signal: 'SIGKILL' | 'SIGTERM') => {
  await Promise.all(nodes.map((node) => node.stop(signal)));
  await pause(cluster.simulation.pick([0, 2_000, 12_000]));
  for (const node of nodes) node.start();
  await cluster.ready();
};

const pauseHolder = async (table: FilledTable): Promise<void> => {
  const ms = table.cluster.simulation.pick([2_000, 12_000]);
  holderIn(table).process!.pause(ms);
  await pause(ms + 500);
};

/** Writes go on during each of these. `stopWrites` ends them early, so that no later write hides the fault. */
const FAULTS: Readonly<Record<string, (table: FilledTable, stopWrites: () => Promise<void>) => Promise<unknown>>> = {
  'killed holder': (table) => restart(table, [holderIn(table)], 'SIGKILL'),
  'stopped holder': (table) => restart(table, [holderIn(table)], 'SIGTERM'),
  'killed cluster': (table) => restart(table, table.cluster.processes, 'SIGKILL'),
  'paused holder': pauseHolder,
  split: async (table) => {
    const { partitions } = await table.client.describeTopic('counts');
    const split = table.client.alterTopic('counts', { partitions: Math.min(2 * partitions.length, 8) });
    await Promise.all([split.catch(() => undefined), pauseHolder(table)]);
  },
  truncation: async (table) => {
    table.cluster.simulation.tables.truncate(TABLE);
    table.forget();
    await pause(1_000);
  },
  'lagging standby': async (table, stopWrites) => {
    const goBack = table.cluster.simulation.tables.save(TABLE);
    await pause(2_000);
    await stopWrites();
    await pause(TTL_MS_MAX + 2_000);
    await table.untilEqual();
    goBack();
    table.forget();
  },
  'restored cluster': async (table, stopWrites) => {
    const { cluster } = table;
    const [{ processes }, site] = [cluster, new SeededSite(cluster, [])];
    const run = async (...args: string[]): Promise<void> => {
      const addresses = processes.map(({ nativeAddress }) => nativeAddress);
      const { code, stderr } = await site.tideline([...args, `${FOLDER}/backup`], addresses);
      assert(code === 0, `${args[0]} fails: ${stderr}`);
    };
    await run('backup');
    await pause(2_000);
    await stopWrites();
    await cluster.stop('SIGKILL');
    await pause(1_000);
    for (const node of processes) node.emptyDisk();
    await run('restore', '--data-dir', `${FOLDER}/${processes[0].name}`);
    table.forget({ mayGoBack: true });
    for (const node of processes) node.start();
    await cluster.ready();
    await table.connect();
    await table.untilEqual();
    table.forget();
  },
  'lost positions': async (table) => {
    const { positions, rows } = table.cluster.simulation.tables.table(TABLE);
    positions.clear();
    for (let n = 0; n < 20; n++) rows.set(`stray-${n}`, [0]);
    await pause(1_000);
  },
};
export const FAULT_NAMES = Object.keys(FAULTS);

const play = async (
  simulation: Simulation,
  only: string | undefined,
  faults: Record<string, number>,
): Promise<number> => {
  const { tables, rng } = simulation;
  const table = new FilledTable(new SeededCluster(simulation));
  const latencyMsMax = simulation.pick([1, 20, 150]);
  tables.latencyMs = () => simulation.upTo(latencyMsMax);
  tables.losesAnswer = () => randomChance(rng, 0.02);
  const args = [POSTGRES, `--snapshot-interval-ms=${simulation.pick([1_000, 60_000])}`];
  await table.start({ nodes: simulation.pick([1, 3, 3, 3]), args });
  const keys = Array.from({ length: KEYS }, (_, i) => `k${i}`);
  let n = 0;
  const write = async (): Promise<void> => {
    const [{ client }, key] = [table, simulation.pick(keys)];
    const options = simulation.pick([{}, {}, { ttlMs: 1 + Math.floor(simulation.upTo(TTL_MS_MAX)) }]);
    const written = randomChance(rng, 0.2)
      ? client.del('counts', key)
      : client.set('counts', key, `{"n":${++n}}`, options);
    // A write that has failed may still take effect, so its key gets no later one.
    await written.catch(() => keys.splice(keys.indexOf(key), 1));
  };
  for (let left = FAULTS_PER_RUN; left > 0; left--) {
    let isWriting = true;
    const writes = (async (): Promise<void> => {
      for (; ; await pause(simulation.upTo(60))) {
        if (!isWriting) return;
        await write();
      }
    })();
    const stopWrites = (): Promise<void> => ((isWriting = false), writes);
    await pause(1_000 + simulation.upTo(2_000));
    const name = only ?? simulation.pick(FAULT_NAMES);
    simulation.note(`fault: ${name}`);
    faults[name] = (faults[name] ?? 0) + 1;
    await FAULTS[name](table, stopWrites);
    await stopWrites();
    await table.untilEqual();
  }
  tables.losesAnswer = () => false;
  await untilTrue('an outlet without lag', async () => {
    const [{ state, lagMs } = {}] = (await table.status()).outlets ?? [];
    return state === 'following' && lagMs === 0;
  });
  await table.untilEqual();
  assert.deepEqual(
    (await table.status()).problems.filter(({ code }) => code === 'outlet-stopped'),
    [],
  );
  return n;
};

/** Runs whole nodes that fill a table in memory, through faults of both. After each fault, the table must come to equal the view. */
export const runOutlet = async (seed: number, { only, onNote }: LifeOptions = {}): Promise<RunResult> => {
  const simulation = new Simulation(seed, onNote);
  const { queue, trace, tables } = simulation;
  const faults = {};
  let operations = 0;
  const failure = await simulation
    .run(async () => void (operations = await play(simulation, only, faults)))
    .then(
      () => null,
      ({ message, stack }: Error) => ({ invariant: 0, message: stack ?? message, last: trace.last(NOTES_SHOWN) }),
    );
  const [{ events, now: simulatedMs }, coverage] = [queue, tables.work];
  return { seed, hash: trace.hash, events, simulatedMs, operations, faults, coverage, failure };
};
