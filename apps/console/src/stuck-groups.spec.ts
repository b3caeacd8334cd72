import { expect, test } from '@jest/globals';
import { StuckGroups } from './stuck-groups';

const polled = (stuck: StuckGroups, seconds: number, ...places: [committed: number, lag: number][]): boolean => {
  const partitions = places.map(([committedOffset, lag], partition) => {
    return { topic: 'mails', partition, committedOffset, endOffset: committedOffset + lag, lag, member: null };
  });
  stuck.add([{ group: 'mailer', partitions }], seconds * 1000);
  return stuck.has('mailer');
};

test('a group is stuck while one partition has lag and no commit for 15 seconds', () => {
  const stuck = new StuckGroups();
  expect(polled(stuck, 0, [5, 1], [0, 3])).toBe(false);
  expect(polled(stuck, 14, [5, 4], [7, 3])).toBe(false);
  expect(polled(stuck, 15, [5, 9], [9, 3])).toBe(true);
  expect(polled(stuck, 16, [6, 8], [9, 3])).toBe(false);
});

test('the time without records does not count', () => {
  const stuck = new StuckGroups();
  expect(polled(stuck, 0, [5, 0])).toBe(false);
  expect(polled(stuck, 60, [5, 1])).toBe(false);
});
