import { choice, message, text, u64, type Decoded } from '../codec.js';

/** The state of a topic's outlet, as one host sees it for its partitions, or as the cluster's status joins those reports. */
export const outletStatus = message({
  topic: text,
  /** The kind of system, such as `postgres`. */
  sink: text,
  /** The table's name as it was declared. */
  target: text,
  state: choice('following', 'filling', 'stopped'),
  /** The age of the oldest change that the target lacks, in whole seconds. */
  lagMs: u64,
});
export type OutletStatus = Decoded<typeof outletStatus>;
