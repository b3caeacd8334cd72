import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { eventually } from '../../../chaos/life/agreement.js';
import { untilTrue } from '../../../support/until-true.js';
import type { RunResult } from '../../run.js';
import { call } from '../rest-calls.js';
import type { LifeOptions } from '../run.js';
import { SeededCluster } from '../seeded-cluster.js';
import { Simulation } from '../simulation.js';
import { FIRST_EDITION, indexesOf, textOf } from './editions.js';
import { FAULTS } from './faults.js';
import { Ledger, releasesOn } from './ledger.js';
import { Load } from './load.js';
import { MOMENTS, isAt, type MomentName } from './moments.js';
import { ACTIONS, Team, type Action } from './team.js';

const MOMENT_POLL_MS = 2;
/** A fault strikes up to one of these times after its moment. */
const LATE_MS_MAX = [0, 10, 100];
/** Snapshots take a third of a run's CPU time, so only some runs have many. */
const SNAPSHOT_INTERVALS_MS = [3_000, 10_000, 10_000, 60_000];
const NOTES_SHOWN = 60;
/** Most releases are sound, since only those reach the later steps. */
const DRAWN_ACTIONS: readonly Action[] = ['change', 'change', ...ACTIONS];
const CANCELLED = /has cancelled it/;
const STOPPED = /has stopped while it ran the release's code/;

export const FAULT_NAMES = Object.keys(FAULTS);

class DeployRun {
  readonly faults: Record<string, number> = {};
  private readonly counts: Record<string, number> = {};
  private readonly ledger: Ledger;
  private readonly team: Team;
  /** Null until the nodes are ready. */
  private load: Load | null = null;

  constructor(private readonly cluster: SeededCluster) {
    this.ledger = new Ledger(cluster);
    this.team = new Team(cluster, this.ledger);
  }

  get coverage(): Record<string, number> {
    return { ...this.load?.counts, ...this.team.counts, ...this.counts };
  }

  private count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  async play(only: string | undefined): Promise<void> {
    const { cluster } = this;
    const { simulation } = cluster;
    const args = ['--deploys', `--snapshot-interval-ms=${simulation.pick(SNAPSHOT_INTERVALS_MS)}`];
    const nodes = await cluster.start({ args, views: textOf(FIRST_EDITION) });
    const client = await TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress) });
    await this.untilHealthy();
    const load = new Load(cluster, this.ledger, client);
    this.load = load;
    await load.start();
    const releaseWithFault = (): Promise<void> =>
      this.release(simulation.pick(DRAWN_ACTIONS), only ?? simulation.pick(FAULT_NAMES));
    // A node without the note of a release starts from its files, and half of the runs meet their first fault like that.
    if (simulation.upTo(2) < 1) await this.release('change', null);
    await releaseWithFault();
    // A host that still had the whole log would rightly build a changed view from it.
    await untilTrue('usage to be trimmed', async () => nodes.every((node) => node.hasTrimmed('usage')));
    this.team.isTrimmed = true;
    await releaseWithFault();
    await this.release('change', null);
    await load.stop();
    await load.checkEnd();
    await this.untilHealthy();
  }

  /** Does the action, lets the fault strike at one of its steps, and checks the outcome. */
  private async release(action: Action, fault: string | null): Promise<void> {
    const { cluster, team } = this;
    const load = this.load!;
    cluster.simulation.note(`action: ${action}`);
    load.isBusy = true;
    const acting = team.act(action);
    // These calls come at once, before a node that was left behind can catch up.
    const ended = acting.then(() => void load.askAll().catch((error) => cluster.simulation.fail(error)));
    if (fault !== null) await this.strike(fault, ended);
    const attempts = await acting;
    await cluster.ready();
    const excuses = [
      ...(action === 'cancel' ? [CANCELLED] : []),
      ...(fault !== null && FAULTS[fault].stopsNode ? [STOPPED] : []),
    ];
    const outcomes: string[] = [];
    for (const attempt of attempts) outcomes.push(await team.judge(attempt, excuses));
    for (const outcome of outcomes) this.count(`${action}: ${outcome}`);
    const isProposed = outcomes.some((outcome) => outcome !== 'not proposed');
    assert(isProposed || fault !== null, `nothing is proposed: ${attempts.map(({ error }) => error).join('; ')}`);
    load.isBusy = false;
    await this.untilHealthy();
    load.cutOff = null;
    load.calmSinceMs = Math.min(load.calmSinceMs, Date.now());
    await load.readAll(cluster.processes, 'linearizable');
    for (const node of cluster.processes) {
      const { by = [] } = await call<{ by?: unknown }>(node, '/v1/views/orders');
      assert.deepEqual(
        by,
        indexesOf(this.ledger.served.at(-1)!),
        `${node.name} has other indexes: ${JSON.stringify(by)}`,
      );
    }
  }

  /** A release that never reaches the moment, such as a bad one, is struck when its command has ended. */
  private async strike(fault: string, ended: Promise<void>): Promise<void> {
    const { cluster } = this;
    const { simulation, processes } = cluster;
    const node = simulation.pick(processes);
    const moment = simulation.pick(['before', ...(Object.keys(MOMENTS) as MomentName[])] as const);
    const number = 1 + Math.max(0, ...processes.flatMap(releasesOn).map(({ proposal }) => proposal.number));
    const command = { hasEnded: false };
    void ended.then(() => (command.hasEnded = true));
    if (moment !== 'before') while (!command.hasEnded && !isAt(moment, node, number)) await pause(MOMENT_POLL_MS);
    const when = command.hasEnded ? 'after' : moment;
    await pause(simulation.upTo(simulation.pick(LATE_MS_MAX)));
    simulation.note(`fault: ${fault} of ${node.name}, at the moment: ${when}`);
    this.faults[fault] = (this.faults[fault] ?? 0) + 1;
    this.count(`struck ${when}`);
    this.load!.calmSinceMs = Infinity;
    if (FAULTS[fault].cutsOff) this.load!.cutOff = { node, floor: this.ledger.floor };
    await FAULTS[fault].strike({ cluster, node, ended });
  }

  /** A split is not in the declarations, which the status rightly reports. */
  private async untilHealthy(): Promise<void> {
    const { cluster } = this;
    const findings = await eventually(async () => {
      const { problems } = await call<Cluster>(cluster.processes[0], '/v1/cluster');
      return problems
        .filter(({ detail }) => !/partitions/.test(detail) || !('split' in this.faults))
        .map(({ code, detail }) => `${code}: ${detail}`);
    });
    assert(findings.length === 0, `the status has problems: ${findings.join('; ')}`);
    await cluster.ready();
  }
}

/** Deploys changed code to whole nodes under load, with a fault at any step of a release. Every answer must be that of one release. */
export const runDeploys = async (seed: number, { only, onNote }: LifeOptions = {}): Promise<RunResult> => {
  const simulation = new Simulation(seed, onNote);
  const { queue, trace } = simulation;
  const run = new DeployRun(new SeededCluster(simulation));
  const failure = await simulation
    .run(() => run.play(only))
    .then(
      () => null,
      ({ message, stack }: Error) => ({ invariant: 0, message: stack ?? message, last: trace.last(NOTES_SHOWN) }),
    );
  const { faults, coverage } = run;
  const operations = (coverage['writes'] ?? 0) + (coverage['answers'] ?? 0);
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
