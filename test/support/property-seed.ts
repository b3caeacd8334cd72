/**
 * Property tests draw the same examples in every run, so that a red run is the change's fault. To look further,
 * `FAST_CHECK_SEED=random` draws anew, `FAST_CHECK_SEED=N` repeats a seed that a failure reported.
 */
import * as fc from 'fast-check';

const SEED = 20_260_701;

const wanted = process.env.FAST_CHECK_SEED;
if (wanted !== 'random') {
  const seed = wanted === undefined ? SEED : Number(wanted);
  if (!Number.isInteger(seed)) throw new Error(`FAST_CHECK_SEED is "random" or a whole number, not ${wanted}`);
  fc.configureGlobal({ ...fc.readConfigureGlobal(), seed });
}
