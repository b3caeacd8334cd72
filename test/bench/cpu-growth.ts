import { median } from './bench.js';

/** Two starts of one build differ by up to this share, which the runs of one start do not show. */
const NOISE_OF_A_START = 0.06;
/** A median's standard error is about this many median absolute deviations, divided by the root of the count. */
const ERROR_PER_DEVIATION = 1.86;
const STANDARD_ERRORS = 2.5;

/** The CPU time per operation of a run of this build, and of the release's run that followed it. */
export interface CpuPair {
  readonly ours: number;
  readonly released: number;
}

export interface CpuGrowth {
  /** The median of this build's time divided by the release's. */
  readonly ratio: number;
  /** The ratio may exceed 1 by this much by chance. */
  readonly noise: number;
  readonly hasGrown: boolean;
}

/** Compares runs pair by pair, because the machine's speed drifts. Medians keep one disturbed run from deciding. */
export const cpuGrowthOf = (pairs: readonly CpuPair[]): CpuGrowth => {
  const logarithms = pairs.map(({ ours, released }) => Math.log(ours / released));
  const middle = median(logarithms);
  const deviation = median(logarithms.map((each) => Math.abs(each - middle)));
  const error = (ERROR_PER_DEVIATION * deviation) / Math.sqrt(pairs.length);
  const ratio = Math.exp(middle);
  const noise = Math.expm1(Math.hypot(STANDARD_ERRORS * error, NOISE_OF_A_START));
  return { ratio, noise, hasGrown: ratio > 1 + noise };
};
