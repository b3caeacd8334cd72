import type { Cluster } from '#api';
import type { Ended } from '../../support/command-line.js';
import { untilTrue } from '../../support/until-true.js';
import { runCommand } from './command-line.js';
import { call } from './rest-calls.js';
import { SeededNode } from './seeded-node.js';
import { Simulation } from './simulation.js';

export const BASE_PORT = 7400;
/** No such folder is made: it exists only on the simulated disks. */
export const FOLDER = '/simulated';
const LOG_PORT = 10;
const READY_MS_MAX = 60_000;
const NOTES_SHOWN = 60;

/** Whole nodes in a simulation, with the calls of `ClusterLauncher`. */
export class SeededCluster {
  readonly processes: SeededNode[] = [];

  constructor(readonly simulation: Simulation) {
    simulation.network.weather.delayMsMax = simulation.pick([1, 3, 10]);
  }

  /** Returns the machine of this name, which is made at the first call. */
  node(name: string): SeededNode {
    const { processes } = this;
    if (!processes.some((node) => node.name === name)) processes.push(new SeededNode(this.simulation, name));
    return processes.find((node) => node.name === name)!;
  }

  /** Returns the option `--join` for the nodes at these places. */
  join(...places: number[]): string {
    return `--join=${places.map((place) => `127.0.0.1:${BASE_PORT + 100 * place + LOG_PORT}`).join()}`;
  }

  /** Starts a node whose ports begin at the base port + 100 × `place`. */
  launch(name: string, place: number, args: readonly string[] = [], views = ''): SeededNode {
    const [node, basePort] = [this.node(name), BASE_PORT + 100 * place];
    node.start({ basePort, args: [`--base-port=${basePort}`, `--data-dir=${FOLDER}/${name}`, ...args], views });
    return node;
  }

  /** Founds a cluster, and resolves with its nodes in the order of their ids once they are ready. */
  async start({ nodes = 3, args = [] as readonly string[], views = '' } = {}): Promise<SeededNode[]> {
    const places = Array.from({ length: nodes }, (_, place) => place);
    const join = nodes > 1 ? [this.join(...places)] : [];
    const started = places.map((place) => this.launch(`node-${place + 1}`, place, [...join, ...args], views));
    await this.ready(started);
    return started;
  }

  async ready(nodes: readonly SeededNode[] = this.processes): Promise<void> {
    for (const node of nodes) await untilTrue(`${node.name} to be ready`, () => node.isReady(), READY_MS_MAX);
  }

  async stop(signal?: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    await Promise.all(this.processes.map((node) => node.stop(signal)));
  }

  /** Resolves with the node that leads the partition according to the status. */
  async leader(topic: string, partition = 0): Promise<SeededNode> {
    let leader: SeededNode | undefined;
    await untilTrue(`a leader of ${topic}/${partition}`, async () => {
      const running = this.processes.filter((node) => node.running);
      const { topics, nodes } = await call<Cluster>(running[0], '/v1/cluster');
      const id = topics.find(({ name }) => name === topic)?.partitions[partition].leader;
      leader = running.find(
        ({ httpAddress }) => httpAddress === nodes.find((node) => node.id === id)?.addresses['http'],
      );
      return leader !== undefined;
    });
    return leader!;
  }

  tideline(node: SeededNode, ...args: string[]): Promise<Ended> {
    return runCommand(this.simulation, ['--address', node.nativeAddress, ...args]);
  }

  /** Holds back what the other nodes send to this one. */
  delay(late: SeededNode, ms: number): void {
    for (const { process } of this.processes)
      if (process && late.process) this.simulation.network.clog(process.name, late.process.name, ms);
  }
}

/**
 * Returns the body of a test that plays the story on seeded nodes. `fetch`, `TidelineClient` and timers work as usual in it, and nothing
 * needs to be closed. A failure shows the end of the nodes' logs.
 */
export const onSeededNodes =
  (story: (cluster: SeededCluster) => Promise<void>, seed = Number(process.env['SIM_SEED'] ?? 1)) =>
  async (): Promise<void> => {
    const simulation = new Simulation(seed);
    await simulation
      .run(() => story(new SeededCluster(simulation)))
      .catch((error: unknown) => {
        simulation.note(`the test fails; SIM_SEED=${seed} repeats this run`);
        console.log(simulation.trace.last(NOTES_SHOWN).join('\n'));
        throw error;
      });
  };
