import { beforeEach, describe, expect, test } from '@jest/globals';
import { THIS_PROGRAM, TidelineError } from '#kernel';
import type { RosterEntry } from '#wire';
import { VirtualTime } from '../../kernel/src/testing/index.js';
import { GroupRelay, RELAY_TIMEOUT_MS, answerRelayed } from './group-relay.js';
import type { GroupCalls } from './groups.js';
import { ROSTER_SILENCE_MS, Roster } from './roster.js';

let time: VirtualTime;
beforeEach(() => {
  time = new VirtualTime();
});

describe('the roster', () => {
  const gateway = (id: string): RosterEntry => ({ id, brokerId: 1, kafka: '', region: id === 'far' ? 'us' : 'eu' });
  const open = () => {
    const roster = new Roster({ clock: time, region: 'eu', assertLeads: () => undefined });
    return (id: string, { known = [] as string[], isLeaving = false } = {}): string[] =>
      roster.announce({ gateway: gateway(id), known: known.map(gateway), isLeaving }).map((each) => each.id);
  };

  test('keeps its first gateway until that falls silent or leaves', () => {
    const announce = open();
    for (const id of ['a', 'b', 'c']) announce(id);
    time.pass(ROSTER_SILENCE_MS);
    expect([announce('c'), announce('b')]).toEqual([
      ['a', 'b', 'c'],
      ['a', 'b', 'c'],
    ]);
    time.pass(1);
    expect(announce('a', { known: ['a', 'b', 'c'] })).toEqual(['b', 'c', 'a']);
    expect(announce('b', { isLeaving: true })).toEqual(['c', 'a']);
  });

  test('of a new leader has the order that its first caller knew', () => {
    expect(open()('b', { known: ['a', 'b'] })).toEqual(['a', 'b']);
  });

  test('puts the gateways of the leader’s region first', () => {
    const announce = open();
    expect([announce('far'), announce('a')]).toEqual([['far'], ['a', 'far']]);
  });
});

describe('the relay of group calls', () => {
  const { level } = THIS_PROGRAM;
  const member = { group: 'g', member: 'm', generation: 1 };
  const failing = (code: 'rebalancing' | 'not-leader') => () => Promise.reject(new TidelineError(code, 'no'));
  const coordinator = {
    commit: async () => undefined,
    heartbeat: failing('rebalancing'),
    leave: failing('not-leader'),
  } as unknown as GroupCalls;

  test('returns the coordinator’s answers and errors, and has the caller of a deposed one try again', async () => {
    const relay = new GroupRelay(time);
    const { commit, heartbeat, leave } = relay.calls;
    const results = Promise.allSettled([commit({ ...member, offsets: [] }), heartbeat(member), leave(member)]);
    for (const call of (await relay.take({ level })).calls)
      await relay.answer(await answerRelayed(coordinator, call, level));
    expect(await results).toMatchObject([
      { status: 'fulfilled' },
      { reason: { code: 'rebalancing' } },
      { reason: { code: 'not-ready', retriable: true } },
    ]);
  });

  test('gives a call only to the latest gateway that asked, and says whether an unanswered one may have run', async () => {
    const relay = new GroupRelay(time);
    const takes = Promise.all([relay.take({ level }), relay.take({ level })]);
    const results = Promise.allSettled([relay.calls.heartbeat(member), relay.calls.heartbeat(member)]);
    await time.advance(RELAY_TIMEOUT_MS);
    expect((await takes).map(({ calls }) => calls.length)).toEqual([0, 1]);
    expect(await results).toMatchObject([{ reason: { outcome: 'unknown' } }, { reason: { outcome: 'rejected' } }]);
  });
});
