import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { TidelineClient, json } from '#client';
import type { Metrics } from '#platform';
import { untilTrue } from '../../../support/until-true.js';
import type { RunResult } from '../../run.js';
import { POSTGRES } from '../intake/shop.js';
import { ask } from '../rest-calls.js';
import type { LifeOptions } from '../run.js';
import { SeededCluster } from '../seeded-cluster.js';
import { Simulation } from '../simulation.js';
import { FAULTS, NEW_VERSION, holdsOn } from './faults.js';
import { Model } from './model.js';
import { Readers } from './readers.js';
import { Writers, viewsOf } from './shop.js';
import { STORIES } from './stories.js';

const FAULTS_PER_RUN = 2;
/** Partitions have three replicas, so with more nodes a view's host lacks some of its sources. */
const NODES = [3, 3, 4, 5];
/** An open round always calls for a hold, so only the runs without transactions get many pins of busy topics that need none. */
const OWNERS = [
  ['ann', 'bob', 'cy'],
  ['ann', 'bob'],
  ['cy', 'dee'],
];
/** With the longest pauses, many pins need no hold. */
const WRITE_PAUSE_MS_MAX = [10, 60, 300];
/** In some runs, one link after another is slow for up to this time. That tears collections of barriers, and lets records overtake pins. */
const JITTER_MS_MAX = [0, 40, 120];
const MOMENT_POLL_MS = 1;
const MOMENT_WAIT_MS_MAX = 3_000;
/** Beside the share, a topic has its credit, and each coordinator may leave before its last hold is made up for (hold-budget.ts). */
const HELD = { share: 1 / 20, creditSeconds: 0.5, holdSecondsMax: 0.5 };
const NOTES_SHOWN = 60;

export const FAULT_NAMES = [...Object.keys(FAULTS), ...Object.keys(STORIES)];

class MomentsRun {
  readonly faults: Record<string, number> = {};
  readonly coverage: Record<string, number> = {};
  /** The metrics of every process, since a node that is killed would take its counters along. */
  private readonly metrics = new Set<Metrics>();

  constructor(private readonly cluster: SeededCluster) {}

  private readonly count = (what: string, times = 1): void => {
    this.coverage[what] = (this.coverage[what] ?? 0) + times;
  };

  async play(only: string | undefined): Promise<void> {
    const { cluster } = this;
    const { simulation } = cluster;
    if (only !== undefined && only in STORIES) return STORIES[only](cluster);
    // The summary lists the counts in this order.
    for (const fault of only === undefined ? Object.keys(FAULTS) : [only])
      for (const when of ['', ' in a hold', ' under a pin']) this.faults[fault + when] = 0;
    const faults = Array.from({ length: FAULTS_PER_RUN }, () => only ?? simulation.pick(Object.keys(FAULTS)));
    const hasDatabase = simulation.upTo(3) < 1;
    const owners = [
      ...simulation.pick(OWNERS),
      ...simulation.pick([[], ['lessee']]),
      ...(hasDatabase ? ['database'] : []),
    ];
    let version = 0;
    const nextViews = (): string => viewsOf(hasDatabase, ++version);
    if (hasDatabase) for (const table of ['orders', 'shops']) simulation.database.createTable(table);
    const args = [...(hasDatabase ? [POSTGRES] : []), ...(faults.includes(NEW_VERSION) ? ['--deploys'] : [])];
    const nodes = await cluster.start({ nodes: simulation.pick(NODES), args, views: nextViews() });
    simulation.note(`${nodes.length} nodes, and the owners ${owners.join(', ')}`);
    if (hasDatabase)
      await untilTrue(
        'the first copy',
        async () => (await ask(nodes[0], '/v1/views/pg-joined/entries')).status === 200,
      );
    const connect = (): Promise<TidelineClient> =>
      TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress), timeoutMs: 60_000 });
    const model = new Model();
    const writer = await connect();
    await writer.set('shops', 'closed', json({ n: 0 }));
    const writers = new Writers(simulation, writer, model, owners);
    const readers = new Readers(simulation, await connect(), model, this.count);
    const beganMs = performance.now();
    void this.jitter(simulation.pick(JITTER_MS_MAX));
    for (const fault of faults) {
      writers.start(simulation.pick(WRITE_PAUSE_MS_MAX));
      readers.startCalls();
      await pause(simulation.upTo(1_000));
      await this.aim(fault, readers);
      readers.areExcused = true;
      await FAULTS[fault]({ cluster, nextViews });
      await cluster.ready();
      await readers.untilServed();
      readers.areExcused = false;
      await Promise.all([writers.stop(), readers.stopCalls()]);
      await readers.untilCurrent();
      await this.checkHeldTime(performance.now() - beganMs);
    }
    this.count('writes', writers.steps);
  }

  private async jitter(msMax: number): Promise<void> {
    const { simulation, processes } = this.cluster;
    if (msMax === 0) return;
    for (; ; await pause(simulation.upTo(msMax))) {
      const from = simulation.pick(processes);
      const to = simulation.pick(processes.filter((node) => node !== from));
      const link = [from.process!.name, to.process!.name] as const;
      // A new delay would replace that of a fault.
      if (simulation.network.clogMs(...link) <= 0) simulation.network.clog(...link, simulation.upTo(msMax));
    }
  }

  /** Waits for a seeded moment, and counts the moments that the fault then really meets. */
  private async aim(fault: string, readers: Readers): Promise<void> {
    const { simulation, processes } = this.cluster;
    const moments: Record<string, () => boolean> = {
      'a hold that collects': () => processes.flatMap(holdsOn).some(({ told }) => told === null),
      'a hold that has told the hosts': () => processes.flatMap(holdsOn).some(({ told }) => told !== null),
      'a pin between two reads': () => readers.thinking > 0 && processes.some(({ keptPins }) => keptPins > 0),
    };
    const hasCome = simulation.pick(Object.values(moments));
    const endMs = performance.now() + MOMENT_WAIT_MS_MAX;
    while (!hasCome() && performance.now() < endMs) await pause(MOMENT_POLL_MS);
    const met = Object.keys(moments).filter((name) => moments[name]());
    simulation.note(`fault: ${fault}, which meets ${met.join(' and ') || 'no moment'}`);
    this.noteMetrics();
    const whens = [
      ...(met.some((name) => name.startsWith('a hold')) ? [' in a hold'] : []),
      ...(met.some((name) => name.startsWith('a pin')) ? [' under a pin'] : []),
    ];
    for (const when of ['', ...whens]) this.faults[fault + when]++;
    for (const name of met.length > 0 ? met : ['no moment']) this.count(`struck at ${name}`);
  }

  private noteMetrics(): void {
    for (const { metrics } of this.cluster.processes) this.metrics.add(metrics!);
  }

  private async checkHeldTime(passedMs: number): Promise<void> {
    const held: Record<string, number[]> = {};
    this.noteMetrics();
    for (const metrics of this.metrics)
      for (const { labels, value } of (await metrics.counter('tideline_writes_held_seconds_total').get()).values)
        (held[labels.topic!] ??= []).push(value);
    for (const [topic, byCoordinator] of Object.entries(held)) {
      const seconds = byCoordinator.reduce((sum, each) => sum + each);
      const spareSeconds = HELD.creditSeconds + byCoordinator.length * HELD.holdSecondsMax;
      assert(
        seconds <= (HELD.share * passedMs) / 1000 + spareSeconds,
        `${topic} was held for ${seconds} of ${passedMs / 1000} seconds`,
      );
    }
  }
}

/** Reads at one moment beside busy writers, with faults during a hold and under a pin. Every result must be one state of the model. */
export const runMoments = async (seed: number, { only, onNote }: LifeOptions = {}): Promise<RunResult> => {
  const simulation = new Simulation(seed, onNote);
  const { queue, trace } = simulation;
  const run = new MomentsRun(new SeededCluster(simulation));
  const failure = await simulation
    .run(() => run.play(only))
    .then(
      () => null,
      ({ message, stack }: Error) => ({ invariant: 0, message: stack ?? message, last: trace.last(NOTES_SHOWN) }),
    );
  const { faults, coverage } = run;
  const operations = ['writes', 'results of atOneMoment', 'results of live'].reduce(
    (sum, what) => sum + (coverage[what] ?? 0),
    0,
  );
  return {
    seed,
    hash: trace.hash,
    events: queue.events,
    simulatedMs: queue.now,
    operations,
    faults,
    coverage,
    failure,
  };
};
