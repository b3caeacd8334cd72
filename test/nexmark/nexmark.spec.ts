import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { nameOfTopic } from '#views';
import { DerivedView, count, events } from '#views/package';
import { startTestNode, type TestNode } from '../../apps/package/src/testing.js';
import { recordOf, sentTo, type TimedWrite } from '../support/timed-writes.js';
import type { Trade } from './market.js';
import { auctions, bids, labels, persons } from './topics.js';
import { HOUR_MS, NAMES, expectRowsOfSqlite, market, story, tomorrow, writesOf } from './trading-day.js';

/** A view that grows by less than this for each bid keeps not even its price. */
const NUMBER_BYTES = 8;

/** A view that does keep every bid, to show that the test of memory would notice one. */
const hoard = events(bids)
  .groupBy(({ at }) => ({ at }))
  .aggregate({ bids: count() })
  .view({ name: 'hoard', version: 1 });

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
  node = await startTestNode({ views: [...story.views, hoard], options });
});
afterAll(async () => {
  await node.stop();
  rmSync(folder, { recursive: true });
});

const advanceTo = (time: number): Promise<void> => node.advance(time - node.clock.wallMs());

const write = async (trade: Partial<Trade>): Promise<void> => {
  await append(writesOf(trade));
  await node.drained();
};

/** Returns a gauge for each view of the node, summed over its partitions. That includes the states of streams and the hidden projections. */
const gaugeOf = async (name: string): Promise<Record<string, number>> => {
  await node.drained();
  // A default read waits until the view has caught up.
  for (const { name: view } of [...story.views, hoard].filter((each) => each instanceof DerivedView))
    await node.client.get(view, 'any');
  const metrics = await (await fetch(`${node.url}/metrics`)).text();
  const sums: Record<string, number> = {};
  for (const [, view, value] of metrics.matchAll(new RegExp(`^tideline_view_${name}{.*view="([^"@]+).*} (\\S+)`, 'gm')))
    sums[view] = (sums[view] ?? 0) + Number(value);
  return sums;
};

/** The gauge of a stream with a state includes the free room that its waiting events have left, so its states are measured as text. */
const bytesByView = async (): Promise<Record<string, number>> => {
  const bytes = await gaugeOf('bytes');
  for (const view of ['stream.q9', 'stream.q11', 'stream.q12']) {
    bytes[view] = 0;
    for await (const { key, value } of node.client.view(view).entries())
      bytes[view] += JSON.stringify([key, value]).length;
    expect(bytes[view]).toBeGreaterThan(0);
  }
  return bytes;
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

test('no query grows with further bids of the same bidders, in the same auction and periods', async () => {
  // A row that is overwritten may take a new chunk of 512 bytes. The bids must outweigh those of all rows that they change.
  const BIDS = 2_000;
  const from = tomorrow + 36 * HOUR_MS;
  const lot = market.auction(from, from + HOUR_MS);
  const bidsFrom = (start: number) => Array.from({ length: BIDS }, (_, n) => market.bid(start + 2 * n, lot.id, n % 2));
  await advanceTo(from);
  await write({ auctions: [lot], bids: bidsFrom(from) });
  const before = await bytesByView();
  await write({ bids: bidsFrom(from + 1) });
  const after = await bytesByView();
  expect(Object.keys(after).map((view) => view.replace('stream.', ''))).toEqual(expect.arrayContaining(NAMES));
  const grown = Object.keys(after).filter((view) => after[view] - before[view] >= BIDS * NUMBER_BYTES);
  expect(grown.sort()).toEqual(['__tideline.hoard.1.0', 'hoard']);
});

test('the states of streams and the windows over bids are gone once their time is over', async () => {
  const held = async (): Promise<string[]> =>
    Object.entries(await gaugeOf('entries'))
      .flatMap(([view, entries]) => (entries > 0 && /^stream\.|\bq[57]\b/.test(view) ? view : []))
      .sort();
  const at = tomorrow + 40 * HOUR_MS;
  await advanceTo(at);
  await write(market.trade(at, at + 1_000));
  expect(await held()).toEqual(expect.arrayContaining(['q5', 'q7', 'stream.q9', 'stream.q11']));
  await node.advance('5d');
  expect(await held()).toEqual([]);
});
