import type { Application } from '../../../chaos/life/application.js';
import type { Operator } from '../../../chaos/life/operator.js';
import type { Part } from '../../../chaos/life/part.js';
import type { Delays } from '../delays.js';
import type { SeededCluster } from '../seeded-cluster.js';

export interface Scene {
  readonly operator: Operator;
  readonly cluster: SeededCluster;
  readonly delays: Delays;
  readonly app: Application;
}

/** A chore as seeded nodes run it, at most once in a run. It throws if it finds something wrong. */
export interface SeededChore {
  /** The run includes one of these parts of the application. */
  readonly needs?: readonly Part[];
  /** True if it ends a node without warning, or if the manual announces errors for it. A mild run has no such chore. */
  readonly isRough?: true;
  run(scene: Scene): Promise<void>;
}
