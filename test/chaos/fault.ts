import type { Rng } from '#kernel';
import type { ChaosCluster, ChaosNode } from './chaos-cluster.js';
import type { Statistics } from './statistics.js';

export interface FaultContext {
  readonly cluster: ChaosCluster;
  readonly rng: Rng;
  readonly statistics: Statistics;
  /** Whether faults are to be shorter. */
  readonly quick: boolean;
  /** Resolves after the time, or at once when the run is being stopped. */
  readonly sleep: (ms: number) => Promise<void>;
  /** Writes one line to the log of the run. */
  readonly say: (text: string) => void;
  readonly problem: (text: string) => void;
}

/** A fault injects a failure, waits, and heals it, also when it throws. */
export interface Fault {
  readonly kind: string;
  /** Whether no other fault may run beside this one, which would endanger its expectations or the last good copy. */
  readonly alone: boolean;
  readonly needsSmallDisk: boolean;
  /** Whether copies have to move, for which a quick run has no time. */
  readonly moves: boolean;
  /** Resolves with false if the fault is not possible now. Another fault is dealt then. */
  readonly run: (context: FaultContext) => Promise<boolean>;
}

/** Takes a node out of the reach of other faults while `use` runs. */
export const withVictim = async (node: ChaosNode | null, use: (node: ChaosNode) => Promise<void>): Promise<boolean> => {
  if (node === null || node.taken || !node.process.running) return false;
  node.taken = true;
  try {
    await use(node);
  } finally {
    node.taken = false;
  }
  return true;
};
