import { expect, test } from '@jest/globals';
import { asLogTime, asOffset } from '#kernel';
import type { LogTopic } from './command-log.js';
import { QuietBarriers } from './quiet-barriers.js';

const TOPIC = { name: 'orders', id: 'c-1' } as LogTopic;

/** An idle log whose views answer with `state.nextExpiry`, or fail if that is undefined. */
const start = (nextExpiry?: number | null) => {
  const state = { offset: 7, now: 50_000, nextExpiry, questions: 0 };
  const barriers = new QuietBarriers({
    log: {
      barrier: async (_target, { isUntimed = false } = {}) =>
        isUntimed
          ? { offset: asOffset(state.offset), time: asLogTime(1), unloggedTime: asLogTime(state.now) }
          : { offset: asOffset(++state.offset), time: asLogTime(state.now) },
    },
    views: {
      nextExpiry: async ({ offset }) => {
        state.questions++;
        if (state.nextExpiry === undefined) throw new Error('no host answers');
        const due = state.nextExpiry === null ? null : asLogTime(state.nextExpiry);
        return { nextExpiry: due, position: { offset, logTime: asLogTime(1) } };
      },
    },
  });
  return { state, read: () => barriers.pointOf(TOPIC, 0, () => 1_000) };
};

test('a read takes no offset until an entry is due', async () => {
  const { state, read } = start(60_000);
  for (state.now of [50_000, 59_999])
    expect(await read()).toEqual({ offset: 7, time: state.now, isTimeUnlogged: true });
  state.now = 60_000;
  expect(await read()).toEqual({ offset: 8, time: 60_000 });
  expect(state.questions).toBe(1);
});

test('the views are asked again after a write', async () => {
  const { state, read } = start(null);
  await read();
  Object.assign(state, { offset: 8, nextExpiry: 40_000 });
  expect(await read()).toEqual({ offset: 9, time: 50_000 });
});

test('views that do not answer are asked every ten seconds, and reads get timed barriers meanwhile', async () => {
  const { state, read } = start();
  for (state.now of [50_000, 59_999]) expect(await read()).not.toHaveProperty('isTimeUnlogged');
  expect(state.questions).toBe(1);
  Object.assign(state, { now: 60_000, nextExpiry: null });
  expect(await read()).toHaveProperty('isTimeUnlogged', true);
});
