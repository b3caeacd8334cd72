import type { RunResult } from '../run.js';

/** 28: a seed always gives the same run. Describes how two runs of a seed differ; null if they do not. */
export const differenceOfTraces = (first: RunResult, second: RunResult): string | null =>
  first.hash === second.hash && first.events === second.events
    ? null
    : `seed ${first.seed} gives trace hash ${first.hash} with ${first.events} events, and ${second.hash} with ${second.events} when it is run again`;
