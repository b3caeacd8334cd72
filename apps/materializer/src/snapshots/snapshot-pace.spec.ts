import { describe, expect, test } from '@jest/globals';
import type { Clock, Scheduler } from '#kernel';
import { PACE_PARTS, QUIET_MS, SnapshotPace } from './snapshot-pace.js';

const STEPS = 100;
const STEP_MS = 2;

/** Runs the steps and returns their duration. `appliesAt` says at which steps the view applies records, `hurries` at which pauses are off. */
const runSteps = async (appliesAt: (step: number) => boolean, hurries: (step: number) => boolean = () => false) => {
  let now = 0;
  const clock: Clock = { monotonicMs: () => now, wallMs: () => now };
  /** This scheduler jumps to each timer's time, and nothing else happens meanwhile. */
  const scheduler: Scheduler = {
    defer: queueMicrotask,
    after: (ms, run) => {
      now += ms;
      queueMicrotask(run);
      return () => undefined;
    },
  };
  let offset = 0;
  let step = 0;
  const pace = new SnapshotPace({ clock, scheduler, applied: () => offset, hurries: () => hurries(step) });
  for (; step < STEPS; step++) {
    now += STEP_MS;
    if (appliesAt(step)) offset++;
    await pace.rest();
  }
  return now;
};

describe('the pace of a snapshot', () => {
  test('pauses for most of the time while records are being applied', async () => {
    expect(await runSteps(() => true)).toBe(STEPS * STEP_MS * PACE_PARTS);
  });

  test('pauses just as much when records are applied only every few steps', async () => {
    const every = 4;
    expect(every * STEP_MS * PACE_PARTS).toBeLessThan(QUIET_MS);
    expect(await runSteps((step) => step % every === 0)).toBe(STEPS * STEP_MS * PACE_PARTS);
  });

  test('does not pause when nothing is applied', async () => {
    expect(await runSteps(() => false)).toBe(STEPS * STEP_MS);
  });

  test('stops pausing when nothing has been applied for a while', async () => {
    const paused = Math.ceil(QUIET_MS / (STEP_MS * PACE_PARTS));
    const took = await runSteps((step) => step === 0);
    expect(took).toBe(paused * STEP_MS * PACE_PARTS + (STEPS - paused) * STEP_MS);
  });

  test('stops pausing when the snapshot becomes urgent', async () => {
    const took = await runSteps(
      () => true,
      (step) => step >= STEPS / 2,
    );
    expect(took).toBe((STEPS / 2) * STEP_MS * PACE_PARTS + (STEPS / 2) * STEP_MS);
  });
});
