import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import { verifyNodeDirectory } from '#backup';
import { systemScheduler } from '#kernel';
import type { DirectoryReport } from '#storage';
import type { RunResult } from '../../run.js';
import { ask } from '../rest-calls.js';
import type { LifeOptions } from '../run.js';
import { FOLDER, SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { Simulation } from '../simulation.js';
import { HARMS, KINDS, imageOf, install, placesOf, withFault, type Image } from './file-faults.js';
import { Shop, VIEWS, type Answers } from './shop.js';

const ARGS = ['--snapshot-interval-ms=1000', '--request-timeout-ms=1500'];
/** A node that is not ready after this time is asked anyway. */
const START_MS = 4000;
const STATUS_MS = 15_000;
const POLL_MS = 250;
/** The node records the ends of its logs once a second, so a kill any sooner could hide the loss of the last writes. */
const CALM_MS = 1200;
const NOTES_SHOWN = 60;

export const FAULT_NAMES = KINDS;

export const verifyNode = (
  { simulation: { clock, rng } }: SeededCluster,
  { disk, name }: SeededNode,
): Promise<DirectoryReport> => {
  if (disk.isDown) disk.restart();
  // The catalog of a seeded node is not on its disk.
  const site = { fs: disk, dataDir: `${FOLDER}/${name}`, clock, rng, scheduler: systemScheduler };
  return verifyNodeDirectory(site);
};

const waitUpTo = async (ms: number, condition: () => Promise<boolean>): Promise<boolean> => {
  for (let left = ms; left > 0; left -= POLL_MS) {
    if (await condition()) return true;
    await pause(POLL_MS);
  }
  return false;
};

/** Whether the node has ended with an error that it has printed, or reports a loss in its status. */
const namesLoss = async (node: SeededNode): Promise<boolean> => {
  if (!node.running) return /damaged|missing|older|incomplete|may have lost/.test(node.process!.output.stderr);
  const status = await ask<Cluster>(node, '/v1/cluster').catch(() => null);
  return status?.json.problems?.some(({ code }) => /^copy-(lost|damaged)|^view-unbuildable/.test(code)) === true;
};

/** Verifies and starts a node on an image, and returns what came of it. @throws if the node or `verify` does not tell the truth */
const judge = async (cluster: SeededCluster, shop: Shop, image: Image, expected: Answers): Promise<string> => {
  const [node] = cluster.processes;
  install(node.disk, `${FOLDER}/${node.name}`, image);
  const { ok, problems } = await verifyNode(cluster, node);
  for (const { severity, file, what } of problems) cluster.simulation.note(`verify: ${severity}: ${file}: ${what}`);
  node.start();
  await waitUpTo(START_MS, async () => !node.running || node.isReady());
  const answers = await shop.answers();
  const refused = Object.keys(answers).filter((path) => answers[path] === null);
  for (const [path, answer] of Object.entries(answers))
    if (answer !== null && answer !== expected[path]) throw new Error(`${path} gives ${answer}, not ${expected[path]}`);
  if (refused.length > 0 && ok) throw new Error(`verify finds no damage, but the node refuses ${refused.join(', ')}`);
  if (refused.length > 0 && !(await waitUpTo(STATUS_MS, () => namesLoss(node))))
    throw new Error(`the node refuses ${refused.join(', ')}, but names no loss`);
  if (ok && (await namesLoss(node))) throw new Error('verify finds no damage, but the node names a loss');
  await node.stop('SIGKILL');
  if (refused.length > 0) return 'named by both';
  return ok ? 'served' : 'served, and named by verify';
};

const play = async (cluster: SeededCluster, seed: number, only: string | undefined, counts: Counts): Promise<void> => {
  const { simulation } = cluster;
  simulation.hasCodeKeys = true;
  const [node] = await cluster.start({ nodes: 1, args: ARGS, views: VIEWS });
  const dataDir = `${FOLDER}/${node.name}`;
  const shop = new Shop(cluster, node);
  const assertIntact = async (): Promise<void> => {
    const damage = (await verifyNode(cluster, node)).problems.find(({ severity }) => severity === 'damage');
    if (damage !== undefined) throw new Error(`a false alarm: ${JSON.stringify(damage)}`);
  };
  await shop.create();
  await shop.write();
  let older = imageOf(node.disk, dataDir);
  await shop.split();
  await shop.writeAndTrim();
  await assertIntact();
  if (simulation.pick([false, true])) older = imageOf(node.disk, dataDir);
  if (simulation.pick([false, true])) {
    await node.stop();
    node.start();
    await cluster.ready();
  }
  await shop.write();
  await shop.untilStreamHasSent();
  await pause(CALM_MS);
  const expected = await shop.answers();
  shop.assertWhole(expected);
  await node.stop(seed % 2 === 0 ? 'SIGTERM' : 'SIGKILL');
  const newest = imageOf(node.disk, dataDir);
  await assertIntact();
  await judge(cluster, shop, newest, expected);

  // Any eight seeds in a row give each kind each harm, after a stop and after a kill. A single kind gets all harms at all its places.
  for (const [i, kind] of KINDS.entries()) {
    const places = placesOf(newest, kind);
    if (places.length === 0 || kind !== (only ?? kind)) continue;
    const faults =
      only === undefined
        ? [{ place: simulation.pick(places), harm: HARMS[(i + (seed >> 1)) % HARMS.length] }]
        : places.flatMap((place) => HARMS.map((harm) => ({ place, harm })));
    for (const fault of faults) {
      const text = `${fault.place} is ${fault.harm}`;
      simulation.note(`fault: ${text}`);
      const outcome = await judge(cluster, shop, withFault(simulation, { newest, older }, fault), expected).catch(
        (error: Error) => {
          throw new Error(`${text}: ${error.message}`, { cause: error });
        },
      );
      counts.faults[kind] = (counts.faults[kind] ?? 0) + 1;
      counts.coverage[outcome] = (counts.coverage[outcome] ?? 0) + 1;
    }
  }
};

type Counts = Record<'faults' | 'coverage', Record<string, number>>;

/**
 * Harms each kind of file of a sole node in turn. The node must then give exactly the acknowledged answers, or both it and `verify` must
 * name the loss.
 */
export const runVerify = async (seed: number, { only, onNote }: LifeOptions = {}): Promise<RunResult> => {
  const simulation = new Simulation(seed, onNote);
  const { queue, trace } = simulation;
  const counts: Counts = { faults: {}, coverage: {} };
  const failure = await simulation
    .run(() => play(new SeededCluster(simulation), seed, only, counts))
    .then(
      () => null,
      ({ message, stack }: Error) => ({ invariant: 0, message: stack ?? message, last: trace.last(NOTES_SHOWN) }),
    );
  const operations = Object.values(counts.faults).reduce((sum, count) => sum + count, 0);
  return { seed, hash: trace.hash, events: queue.events, simulatedMs: queue.now, operations, ...counts, failure };
};
