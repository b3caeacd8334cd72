import { expect, test } from '@jest/globals';
import { TurnBudget, type Scheduler } from '#kernel';
import { HostDifferences } from '../partition/host-differences.js';
import type { HostedView } from '../partition/hosted-view.js';
import type { SnapshotStore } from '../snapshots/snapshot-store.js';
import { Subject } from 'rxjs';
import { DigestCheck } from './digest-check.js';

/** Returns how many slots a host checks in `forMs`, when checking one takes `checkMs`. */
const slotsChecked = (checkMs: number, forMs: number): number => {
  let now = 0;
  let slots = 0;
  let due: { at: number; task: () => void } | null = null;
  const checkSlot = (): boolean => {
    slots++;
    now += checkMs;
    return true;
  };
  const view = { matchesDigest: checkSlot };
  const hosted = { partition: 0, view } as unknown as HostedView['partitions'][number];
  const clock = { wallMs: () => now, monotonicMs: () => now };
  const scheduler: Scheduler = {
    defer: (task) => task(),
    after: (ms, task) => {
      due = { at: now + ms, task };
      return () => (due = null);
    },
  };
  const check = new DigestCheck({
    peers: null,
    store: {} as SnapshotStore,
    clock,
    scheduler,
    share: new TurnBudget({ clock, scheduler }, 4),
    intervalMs: 1000,
    views: () => [{ partitions: [hosted], starts: new Map() } as unknown as HostedView],
    events: new Subject(),
    differences: new HostDifferences(),
  });
  for (let next = due as { at: number; task: () => void } | null; next !== null && next.at <= forMs; next = due) {
    now = Math.max(now, next.at);
    next.task();
  }
  check.close();
  return slots;
};

test('the digest check covers one slot every 100 ms while slots are small', () => {
  expect(slotsChecked(0, 10_000)).toBe(100);
});

test('checking large slots takes at most 2% of the time', () => {
  const checkMs = 30;
  expect(slotsChecked(checkMs, 60_000) * checkMs).toBeLessThanOrEqual(60_000 / 50 + checkMs);
});
