import { expect, test } from '@jest/globals';
import { META_GROUP } from '#kernel';
import type { ReplicaNode } from '#replica';
import { ClockWatch } from './clock-watch.js';

test('skew between log time and the clock is logged once, and again when it ends', () => {
  const messages: string[] = [];
  const group = { currentLogTime: 100_000 };
  const node = { groupIds: () => [META_GROUP], group: () => group } as unknown as ReplicaNode;
  const watch = new ClockWatch(node, { wallMs: () => 100_000 }, (message) => messages.push(message));
  watch.check();
  expect(watch.difference).toBeNull();
  group.currentLogTime += 25 * 3_600_000 + 12_345;
  watch.check();
  watch.check();
  group.currentLogTime = 95_000;
  watch.check();
  expect(messages).toEqual([
    expect.stringMatching(/^log time is 25h ahead of the clock of this machine/),
    'log time and the clock of this machine agree again',
  ]);
  group.currentLogTime = 40_000;
  expect(watch.difference).toContain('1m behind');
});
