import { expect, test } from '@jest/globals';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import { BACKLOG_BYTES_MAX, WatchBacklog } from './watch-backlog.js';

const QUARTER = BACKLOG_BYTES_MAX / 4;

test('slow watches of many partitions share one limit, and those of one partition count once', () => {
  const time = new VirtualTime();
  const backlog = new WatchBacklog(time);
  const keeps = (partition: object, bytes: number) => {
    time.pass(100);
    const share = backlog.open(partition);
    return { isKept: share.keeps(bytes), share };
  };
  const first = {};
  expect(
    [first, first, first, first, first, {}, {}].map((partition) => keeps(partition, QUARTER).isKept),
  ).not.toContain(false);
  const fourth = keeps({}, QUARTER);
  const fifth = keeps({}, QUARTER);
  expect([fourth.isKept, fifth.isKept, keeps(first, 1000).isKept]).toEqual([true, false, true]);
  for (const { share } of [fourth, fifth]) share.close();
  expect(keeps({}, QUARTER).isKept).toBe(true);
});
