import { expect, test } from '@jest/globals';
import { asGroupId } from '#kernel';
import { GroupTicks, MANY_GROUPS } from './group-ticks.js';
import type { Group } from './group.js';

const ELECTION_TICKS = 12;

/** Returns a function that lets an election timeout pass, and counts the group's ticks in it. The group has been idle for long. */
const idleGroup = ({ isLeader = true, voters = [1], learners = [] as number[], groups = 1 }) => {
  let count = 0;
  const configuration = { voters, outgoing: [], learners };
  const group = {
    id: asGroupId(1),
    isLeader,
    configuration,
    checkpoints: { saveError: null },
    tick: () => count++,
  } as unknown as Group;
  const all = new Map(Array.from({ length: groups }, (_, i) => [asGroupId(i + 1), group]));
  const ticks = new GroupTicks(all, ELECTION_TICKS, 1);
  const countTicks = (): number => {
    count = 0;
    for (let i = 0; i < ELECTION_TICKS; i++) ticks.tick();
    return count;
  };
  ticks.wake(group);
  for (let i = 0; i < 5; i++) countTicks();
  return { countTicks, wake: () => ticks.wake(group) };
};

test('an idle group without other members is ticked once in an election timeout, until it has work', () => {
  const { countTicks, wake } = idleGroup({});
  expect(countTicks()).toBe(1);
  wake();
  expect([countTicks(), countTicks()]).toEqual([ELECTION_TICKS, ELECTION_TICKS]);
});

test('among many groups, an idle leader with peers sends three heartbeats in an election timeout, until it has work', () => {
  const { countTicks, wake } = idleGroup({ voters: [1, 2, 3], groups: MANY_GROUPS });
  expect(countTicks()).toBe(3);
  wake();
  expect(countTicks()).toBe(ELECTION_TICKS);
});

test.each([{ voters: [1, 2, 3] }, { learners: [2] }, { isLeader: false }, { isLeader: false, groups: MANY_GROUPS }])(
  'an idle group with %j gets every tick',
  (given) => {
    expect(idleGroup(given).countTicks()).toBe(ELECTION_TICKS);
  },
);
