import { describe, expect, test } from '@jest/globals';
import type { ClusterDescription } from '#command-log';
import { NO_OFFSET, asGroupId, asLogTime, asOffset } from '#kernel';
import { ShownOffsets } from './shown-offsets.js';

/** Topics by name, with the groups of their first partitions. */
const clusterWith = (topics: Readonly<Record<string, number>>): ClusterDescription =>
  ({
    topics: Object.entries(topics).map(([name, group]) => ({ name, partitions: [{ group: asGroupId(group) }] })),
  }) as unknown as ClusterDescription;

const stale = (view: string) => ({ view, partition: 0, at: { offset: NO_OFFSET, time: null } });

describe('the highest offset shown to readers', () => {
  const shownOf = (topics: Readonly<Record<string, number>>): ShownOffsets => {
    const shown = new ShownOffsets();
    shown.follow(clusterWith(topics));
    for (const view of ['orders', 'visits', 'totals'])
      shown.note({ view, partition: 0 }, { offset: asOffset(125), logTime: asLogTime(0) });
    return shown;
  };
  const floors = (shown: ShownOffsets): number[] =>
    ['orders', 'visits', 'totals'].map((view) => shown.atLeast(stale(view)).at.offset);

  test('is kept when another topic is deleted', () => {
    // The simulator (seed 35) found this: after a topic was deleted, a read through the same gateway went back from offset 125 to 86.
    const shown = shownOf({ orders: 1, visits: 2 });
    shown.follow(clusterWith({ orders: 1 }));
    expect(floors(shown)).toEqual([125, 0, 0]);
  });

  test('is reset when the topic is recreated under the same name', () => {
    const shown = shownOf({ orders: 1, visits: 2 });
    shown.follow(clusterWith({ orders: 3, visits: 2 }));
    expect(floors(shown)).toEqual([0, 125, 0]);
  });
});
