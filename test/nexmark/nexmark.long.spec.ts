import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { nameOfTopic } from '#views';
import { DerivedView } from '#views/package';
import { startTestNode, type TestNode } from '../support/test-node.js';
import { recordOf, sentTo, type TimedWrite } from '../support/timed-writes.js';
import { auctions, bids, labels, persons } from './topics.js';
import { HAS_TIMED_STATE, expectRowsOfSqlite, story } from './trading-day.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-nexmark-'));
let node: TestNode;

/** Bids are written last, since a lookup has only the rows that were there before its event. */
const append = async (writes: readonly TimedWrite[]): Promise<void> => {
  for (const { name } of [labels, persons, auctions, bids]) {
    const records = writes.filter(({ topic }) => topic === name).map(recordOf);
    if (records.length > 0) await node.client.append(name, records);
  }
};

/** The node gets the queries only when its log has the whole day. */
beforeAll(async () => {
  const options = { 'data-dir': folder };
  node = await startTestNode({ views: [labels, persons, auctions, bids], options });
  await append(story.writes);
  await node.stop();
  node = await startTestNode({ views: story.views, options });
});
afterAll(async () => {
  await node.stop();
  rmSync(folder, { recursive: true });
});

/** Returns a gauge for each view of the node, summed over its partitions. That includes the states of streams and the hidden projections. */
const gaugeOf = async (name: string): Promise<Record<string, number>> => {
  await node.drained();
  // A default read waits until the view has caught up.
  for (const { name: view } of story.views.filter((each) => each instanceof DerivedView))
    await node.client.get(view, 'any');
  const metrics = await (await fetch(`${node.url}/metrics`)).text();
  const sums: Record<string, number> = {};
  for (const [, view, value] of metrics.matchAll(new RegExp(`^tideline_view_${name}{.*view="([^"@]+).*} (\\S+)`, 'gm')))
    sums[view] = (sums[view] ?? 0) + Number(value);
  return sums;
};

test('each query has the rows that SQLite finds when a node replays the day from four partitions', async () => {
  await node.advance('1h');
  await expectRowsOfSqlite({
    records: ({ stream }) => sentTo(node.client, nameOfTopic(stream.target)),
    rows: async ({ name }) => {
      const rows = [];
      for await (const { value } of node.client.view<object>(name).entries()) rows.push(value);
      return rows;
    },
    troubled: async () => {
      const counts = [await gaugeOf('dead_letters'), await gaugeOf('late_events')];
      expect(counts.map((byView) => byView['stream.q11'])).not.toContain(undefined);
      return counts.flatMap((byView) => Object.keys(byView).filter((view) => byView[view] > 0));
    },
  });
});

test('the node keeps no state of a stream and no window over bids from that day', async () => {
  await node.advance('5d');
  const timed = Object.entries(await gaugeOf('entries')).filter(([view]) => HAS_TIMED_STATE.test(view));
  expect(timed).not.toEqual([]);
  expect(timed.filter(([, entries]) => entries > 0)).toEqual([]);
});
