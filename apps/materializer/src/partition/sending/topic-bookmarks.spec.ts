import { expect, test } from '@jest/globals';
import type { BookmarkedLog, LogTopic } from '#command-log';
import { LEVEL_OF, TidelineError, partitionOf, type Split } from '#kernel';
import { NO_BOOKMARK } from '#wire';
import type { WriterHost } from './bookmarked-writer.js';
import { TopicBookmarks } from './topic-bookmarks.js';

const WRITER = 7;
const NEXT_WRITER = WRITER + 2 ** 32;

const splitOf = (from: number, to: number, level: number = LEVEL_OF.splitTargets): Split => ({
  from,
  to,
  fences: [],
  atMs: 0,
  keys: 'free',
  ...(level >= LEVEL_OF.splitTargets && { level }),
});

/** `times` are those of the bookmarks, by partition, writer and the count whose fence is asked for. */
const open = (splits: Split[], times: Record<string, number>, failures = 0): TopicBookmarks => {
  const bookmarks: BookmarkedLog = {
    bookmark: async ({ partition }, writer, fencedAt = 0) => {
      if (failures-- > 0) throw new TidelineError('no-leader', 'no leader is known');
      const time = times[`${partition} ${writer} ${fencedAt}`];
      return time === undefined ? NO_BOOKMARK : { sequence: 2, time, rank: 0 };
    },
  };
  const topic = { name: 'gone', id: '1', partitions: splits.at(-1)!.to, splits } as Partial<LogTopic> as LogTopic;
  return new TopicBookmarks({ bookmarks } as WriterHost, topic, { writer: WRITER, hostsBefore: () => 0 });
};

test('a split of an earlier release keeps the bookmarks that were written after it', async () => {
  const earlier = splitOf(1, 2, LEVEL_OF.splits);
  const times = { [`1 ${WRITER} 0`]: 5, [`1 ${WRITER} 4`]: 9 };
  expect(await open([earlier], times).writerOf(1).read()).toMatchObject({ time: 5 });
  const splitAgain = open([earlier, splitOf(2, 4)], times);
  expect(await splitAgain.writerOf(1).read()).toEqual(NO_BOOKMARK);
  expect([(await splitAgain.inherited(3)).time, await splitAgain.inherited(2)]).toEqual([9, NO_BOOKMARK]);
});

test('a partition inherits from the last count under which its ancestor was written', async () => {
  const bookmarks = open([splitOf(1, 2), splitOf(2, 4)], { [`0 ${WRITER} 2`]: 3, [`0 ${NEXT_WRITER} 4`]: 8 });
  expect([(await bookmarks.inherited(2)).time, (await bookmarks.inherited(3)).time]).toEqual([8, 3]);
});

test("an item has arrived if its key's partition got it under any count, also one that divides no later one", async () => {
  const bookmarks = open([splitOf(2, 3), splitOf(3, 6)], { [`1 ${WRITER} 3`]: 20, [`2 ${NEXT_WRITER} 6`]: 30 }, 1);
  await expect(bookmarks.readFrozen()).rejects.toThrow('no leader');
  await bookmarks.readFrozen();
  const items = Array.from({ length: 40 }, (_, i) => ({ time: i + 1, rank: 0, key: Buffer.from(`key-${i}`) }));
  const unsent = items.filter(
    ({ time, key }) => !(time <= 20 && partitionOf(key, 2) === 1) && !(time <= 30 && partitionOf(key, 3) === 2),
  );
  expect(unsent.length).toBeLessThan(30);
  expect(bookmarks.unsent(items, { partitionOf: ({ key }, count) => partitionOf(key, count) })).toEqual(unsent);
});
