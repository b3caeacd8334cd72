import { expect, test } from '@jest/globals';
import { TidelineError, systemClock } from '#kernel';
import { lagProblems } from './lag-problems.js';
import { LagWatch } from './lag-watch.js';
import type { LagSuspect } from './partition/lag-suspect.js';

const TIMEOUT = new TidelineError('timeout', 'too late');

/** Watches one view, whose probes end with `outcome.error`. */
const watching = (fields: Partial<LagSuspect> = {}) => {
  const outcome = { error: TIMEOUT as TidelineError | null, probes: 0 };
  const probe = async (): Promise<void> => {
    outcome.probes++;
    if (outcome.error !== null) throw outcome.error;
  };
  const suspects = [
    { name: 'totals', id: 'totals', probe, reason: (error) => `${error?.message}`, ...fields } satisfies LagSuspect,
  ];
  let nowMs = 0;
  const watch = new LagWatch({ ...systemClock, monotonicMs: () => nowMs }, { suspects });
  /** Resolves with the problems after these looks. */
  const look = async (times: number, stepMs = 1_000): Promise<string[]> => {
    for (let left = times; left > 0; left--) {
      nowMs += stepMs;
      watch.look();
      await Promise.resolve();
    }
    return lagProblems(watch.lags, [], []).map(({ detail }) => detail);
  };
  return { outcome, watch, look };
};

test('a view is probed after five seconds of work, named after twenty, and no longer once it answers', async () => {
  const { outcome, look } = watching();
  await look(5);
  expect(outcome.probes).toBe(0);
  expect(await look(15)).toEqual([]);
  expect(await look(1)).toEqual(['view totals has been behind for 20 s, so default reads fail: too late']);
  outcome.error = null;
  expect(await look(1)).toEqual([]);
});

test('a view that always has work is not named while it answers, and is seldom probed', async () => {
  const { outcome, look } = watching();
  outcome.error = null;
  expect(await look(60)).toEqual([]);
  expect(outcome.probes).toBe(10);
});

test('a stall of the process is no lag', async () => {
  const { look } = watching();
  await look(2);
  expect(await look(1, 3_600_000)).toEqual([]);
});

test.each(['no-leader', 'transaction-open', 'view-halted'] as const)(
  'the cause %s has its own problem',
  async (code) => {
    const { outcome, look } = watching();
    outcome.error = new TidelineError(code, 'it waits');
    expect(await look(30)).toEqual([]);
  },
);

test('a view that is far behind is named at once, also beside another problem, since readiness depends on that', () => {
  const { watch } = watching({ isFarBehind: true, reason: () => 'it has much to do' });
  expect(lagProblems(watch.lags, [], [{ code: 'view-stalled', view: 'totals', detail: '' }])).toEqual([
    { code: 'view-lag', view: 'totals', detail: 'view totals is far behind: it has much to do' },
  ]);
});
