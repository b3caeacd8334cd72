import { expect, test } from '@jest/globals';
import { asLogTime, type GroupId } from '#kernel';
import { VirtualTime } from '../../../kernel/src/testing/index.js';
import { findCut } from './cut.js';
import type { BackupSource } from './source.js';

const [CAUSES, EFFECTS] = [1, 2] as GroupId[];

/** Cuts two logs that each get a record every millisecond. `leadMs` is how far the log time of the causes is ahead at a moment. */
const cutWith = async (leadMs: (nowMs: number) => number) => {
  const time = new VirtualTime();
  const startMs = time.monotonicMs();
  const logEnd = async ({ group }: { group: GroupId }) => {
    const nowMs = time.monotonicMs() - startMs;
    return { offset: nowMs, time: nowMs + (group === CAUSES ? leadMs(nowMs) : 0) };
  };
  const options = { source: { logEnd } as unknown as BackupSource, clock: time, scheduler: time };
  const cut = await time.until(
    findCut(options, async (work) => void (await Promise.all([CAUSES, EFFECTS].map(work))), asLogTime(0)),
  );
  return { ...cut, tookMs: time.monotonicMs() - startMs };
};

test.each([0, 1])(
  'no effect is cut off from its cause, whose log gets a new leader %i ms into the search',
  async (electedMs) => {
    const leadMs = (nowMs: number) => (nowMs < electedMs ? 0 : Math.max(0, 1000 - Math.floor(nowMs / 2)));
    const { time } = await cutWith(leadMs);
    expect(leadMs(time + 1)).toBeLessThanOrEqual(10);
  },
);

test('logs that agree are cut at once', async () => {
  expect((await cutWith(() => 0)).tookMs).toBeLessThan(10);
});

test('logs that never agree are cut after some seconds', async () => {
  const { tookMs, ends } = await cutWith(() => 500);
  expect(tookMs).toBeLessThan(7000);
  expect(ends.size).toBe(2);
});
