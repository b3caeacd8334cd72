import type { Rng } from '#kernel';
import { STATE_SIZES, STREAM_SIZES } from '#views';
import { oneOf, type Swarm } from '../swarm.js';

export const REAL_SIZES = { ...STREAM_SIZES };
/** With these sizes a few orders fill an outbox, and the records of one order exceed a batch. */
export const SMALL_SIZES = {
  ...REAL_SIZES,
  outboxBytesMax: 4096,
  batchRecords: 1,
  lookupRecords: 2,
  aheadBytesMax: 512,
};

/** A join's state becomes a table with its second event, and one of windows with its second window. This holds for a whole run. */
const SMALL_STATES = { jsonBytesMax: 170, dueMembersMax: 2 };

export const drawSizes = (rng: Rng): void => {
  Object.assign(STREAM_SIZES, oneOf(rng, [REAL_SIZES, SMALL_SIZES]));
  Object.assign(STATE_SIZES, SMALL_STATES);
};

const SLOW_NETWORK_MS = 20;

/** With two records for each round trip between regions or on a slow network, a healthy stream is too slow for the backlog of the faults. */
export const sizesAfterFaults = ({ regions, network }: Swarm): void => {
  if (regions > 1 || network.delayMsMax > SLOW_NETWORK_MS) Object.assign(STREAM_SIZES, REAL_SIZES);
};
