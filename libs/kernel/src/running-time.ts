import type { Scheduler } from './clock.js';

/** Number of steps into which a delay is divided. */
const STEPS = 4;

/**
 * Runs the task when this process has run for `delayMs`, for timeouts on other processes. Returns a function that cancels it.
 *
 *     ── step ── step ── step ── step ──► sockets are read once more ──► task
 *     └───────────── delayMs ─────────┘
 *
 * A stalled process (a descheduled virtual machine, SIGSTOP, a long turn of the event loop) fires its due timers before it reads
 * the answers that arrived meanwhile. If the whole machine stalled, the other processes had no time either. So a stall of any length
 * counts as one step at most, and sockets are read between any two steps.
 */
export const afterRunningTime = (scheduler: Scheduler, delayMs: number, task: () => void): (() => void) => {
  const stepMs = Math.ceil(delayMs / STEPS);
  let leftMs = delayMs;
  let cancelled = false;
  let cancelStep: () => void = () => undefined;
  const wait = (): void => {
    const nowMs = Math.min(stepMs, leftMs);
    leftMs -= nowMs;
    cancelStep = scheduler.after(nowMs, () => {
      if (leftMs > 0) wait();
      else scheduler.defer(end);
    });
  };
  const end = (): void => {
    if (!cancelled) task();
  };
  wait();
  return () => {
    cancelled = true;
    cancelStep();
  };
};
