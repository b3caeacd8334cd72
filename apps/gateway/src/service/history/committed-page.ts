import { TidelineError, type Offset } from '#kernel';
import type { FetchResult, Target } from '#command-log';
import type { OutcomeLog } from '../records/outcome-log.js';

/** How often, and how long each time, the leader is asked for an offset that the nearest replica lacks. */
const ATTEMPTS_MAX = 25;
const WAIT_MS = 200;

/** Fetches from an offset that is known to be committed, which a replica may not have yet. @throws (rejects) TidelineError `not-ready` … */
export const committedPage = async (
  log: Pick<OutcomeLog, 'fetch'>,
  target: Target,
  from: Offset,
  options: Omit<Parameters<OutcomeLog['fetch']>[2], 'maxWaitMs'>,
): Promise<FetchResult> => {
  let page = await log.fetch(target, from, { ...options, maxWaitMs: 0 });
  for (let attempts = 0; page.nextOffset <= from && page.commitOffset < from; attempts++) {
    if (attempts === ATTEMPTS_MAX)
      throw new TidelineError(
        'not-ready',
        `no replica of ${target.topic}/${target.partition} gives offset ${from} yet`,
      );
    page = await log.fetch(target, from, { ...options, maxWaitMs: WAIT_MS, prefersLeader: true });
  }
  return page;
};
