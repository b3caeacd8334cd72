import type { SeededCluster } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

/** An election needs a second of silence. Delays that follow each other without a gap stay well below that. */
const DELAY_MS = { min: 50, max: 300 };
const PAUSE_MS_MAX = 100;
const GAP_MS = { min: DELAY_MS.max + 100, max: 2_000 };

/** The faults of every run, which are too short for an election: a node stands still, or hears the other nodes late. */
export class Delays {
  private cancelNext: () => void = () => undefined;
  private last: { readonly node: SeededNode; readonly untilMs: number } | null = null;

  constructor(private readonly cluster: SeededCluster) {
    this.planNext();
  }

  /** Delays one node from now on. That meets a change far more often than a delay at a random time does. */
  begin(): void {
    const { cluster, last } = this;
    const { simulation } = cluster;
    const nowMs = simulation.queue.now;
    this.planNext();
    const node = simulation.pick(cluster.processes.filter(({ running }) => running));
    if (node === undefined || (node === last?.node && nowMs <= last.untilMs)) return;
    const ms = this.within(DELAY_MS);
    this.last = { node, untilMs: nowMs + ms };
    cluster.delay(node, ms);
  }

  /** No further delay begins until `begin` is called. */
  suspend(): void {
    this.cancelNext();
  }

  private within({ min, max }: typeof DELAY_MS): number {
    return min + this.cluster.simulation.upTo(max - min);
  }

  private planNext(): void {
    const { simulation, processes } = this.cluster;
    this.cancelNext();
    this.cancelNext = simulation.test.scheduler.after(this.within(GAP_MS), () => {
      if (simulation.pick([true, false])) return this.begin();
      simulation.pick(processes).process?.pause(simulation.upTo(PAUSE_MS_MAX));
      this.planNext();
    });
  }
}
