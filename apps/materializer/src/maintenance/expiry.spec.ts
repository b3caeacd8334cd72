import { describe, expect, test } from '@jest/globals';
import { TurnBudget, asLogTime, asOffset, type LogTime, type Offset } from '#kernel';
import { Subject, Subscription } from 'rxjs';
import { VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';
import type { HostEvent } from '../host-events.js';
import { Expiry } from './expiry.js';

const SHARE_MS = 4;

/** A fake partition with a settable number of expired entries. */
const fakePartition = () => {
  const time = new VirtualTime();
  const state = { expired: 0, dead: 0, timeRequests: 0, dueAt: null as LogTime | null, reclaimCalls: 0 };
  const applied = new Subject<Offset>();
  const subscription = new Subscription();
  const view = {
    compacted: { tidy: () => false },
    offset: asOffset(1),
    logTime: asLogTime(1),
    removals: { removableUntil: asLogTime(1) },
    nextExpiry: () => (state.expired > 0 ? asLogTime(1) : state.dueAt),
    expire: ({ max }: { readonly max: number }) => {
      const removed = Math.min(max, state.expired);
      state.expired -= removed;
      return removed;
    },
    reclaim: () => {
      state.reclaimCalls++;
      return state.dead > 0 ? state.dead-- : 0;
    },
  };
  const partition = {
    view,
    applied,
    subscriptions: subscription,
    archiver: null,
    source: { view: 'sessions', partition: 0 },
    askForTime: () => {
      const dueMs = (state.dueAt ?? Infinity) - time.wallMs();
      if (dueMs <= 0) state.timeRequests++;
      return dueMs;
    },
  } as unknown as HostedPartition;
  const events = new Subject<HostEvent>();
  let removed = 0;
  events.subscribe((event) => event.type === 'expired' && (removed += event.count));
  const share = new TurnBudget({ clock: time, scheduler: time }, SHARE_MS);
  const host = { clock: time, scheduler: time, share, events } as unknown as PartitionHost;
  new Expiry(host).follow(partition);
  return { time, state, applied, subscription, removed: () => removed };
};

describe('expired entries', () => {
  test('are all removed within 100 ms after the log advances, and their memory is reclaimed', async () => {
    const { time, state, applied, removed } = fakePartition();
    await time.advance(100);
    Object.assign(state, { expired: 10_000, dead: 5 });
    applied.next(asOffset(2));
    await time.advance(100);
    expect(removed()).toBe(10_000);
    expect(state).toMatchObject({ expired: 0, dead: 0 });
  });

  test('are removed when nothing is written: the log is asked for the time as soon as an entry is due', async () => {
    const { time, state, applied } = fakePartition();
    await time.advance(100);
    state.dueAt = asLogTime(time.wallMs() + 1500);
    applied.next(asOffset(2));
    await time.advance(1400);
    expect(state.timeRequests).toBe(0);
    await time.advance(200);
    expect(state.timeRequests).toBeGreaterThan(0);
  });

  test('are checked for every five seconds in an idle view, until unsubscribed', async () => {
    const { time, state, subscription } = fakePartition();
    await time.advance(60_000);
    expect(state.reclaimCalls).toBe(12);
    subscription.unsubscribe();
    await time.advance(60_000);
    expect(state.reclaimCalls).toBe(12);
  });
});
