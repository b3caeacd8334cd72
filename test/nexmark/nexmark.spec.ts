import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { nameOfTopic } from '#views';
import { DerivedView, count, events } from '#views/package';
import { startTestNode, type TestNode } from '../../apps/package/src/testing.js';
import { Market, type Trade } from './market.js';
import * as written from './queries.js';
import { Reference } from './reference.js';
import { auctions, bids, labels, persons } from './topics.js';

const queries = { ...written };
const NAMES = Array.from({ length: 23 }, (_, n) => `q${n}` as keyof typeof queries);
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** The market trades around these hours of tomorrow, at which the time of day of q14 or the date changes. */
const HOURS = [7, 8, 19, 20, 24];
const TRADING_MS = 24_000;
/** A view that grows by less than this for each bid keeps not even its price. */
const NUMBER_BYTES = 8;
const tomorrow = Math.ceil(Date.now() / DAY_MS) * DAY_MS;

/** A view that does keep every bid, to show that the test of memory would notice one. */
const hoard = events(bids)
  .groupBy(({ at }) => ({ at }))
  .aggregate({ bids: count() })
  .view({ name: 'hoard', version: 1 });

const market = new Market(1);
let node: TestNode;

beforeAll(async () => {
  node = await startTestNode({ views: [...Object.values(queries), hoard] });
});
afterAll(() => node.stop());

const advanceTo = (time: number): Promise<void> => node.advance(time - node.clock.wallMs());

/** Bids are written last, since a lookup has only the rows that were there before its event. */
const write = async (trade: Partial<Trade>): Promise<void> => {
  const { client } = node;
  await Promise.all([
    ...(trade.persons ?? []).map((each) => client.topic(persons).set(String(each.id), each)),
    ...(trade.auctions ?? []).map((each) => client.topic(auctions).set(String(each.id), each)),
  ]);
  await client
    .topic(bids)
    .append(trade.bids!.map((value) => ({ key: String(value.auction), type: 'bid', value, timestamp: value.at })));
  await node.drained();
};

const recordsOf = async (topic: string): Promise<{ value: any; logTime: number }[]> => {
  const all = [];
  for (const { partition } of (await node.client.describeTopic(topic)).partitions) {
    for (let from = 0, isAtEnd = false; !isAtEnd;) {
      const { records, nextOffset } = await node.client.fetch(topic, { partition, from });
      all.push(...records.map(({ value, logTime }) => ({ value: JSON.parse(String(value)), logTime })));
      [from, isAtEnd] = [nextOffset, records.length === 0];
    }
  }
  return all;
};

const resultOf = async (name: keyof typeof queries): Promise<object[]> => {
  const query = queries[name];
  if (!(query instanceof DerivedView))
    return (await recordsOf(nameOfTopic(query.stream.target))).map(({ value }) => value);
  const rows = [];
  for await (const { value } of node.client.view<object>(query.name).entries()) rows.push(value);
  return rows;
};

/** Returns the rows as texts that depend neither on their order nor on that of their columns. */
const sorted = (rows: readonly object[]): string[] =>
  rows.map((row) => JSON.stringify(Object.entries(row).sort(([a], [b]) => (a < b ? -1 : 1)))).sort();

/** Returns a gauge for each view of the node, summed over its partitions. That includes the states of streams and the hidden projections. */
const gaugeOf = async (name: string): Promise<Record<string, number>> => {
  await node.drained();
  // A default read waits until the view has caught up.
  for (const { name: view } of [...Object.values(queries), hoard].filter((each) => each instanceof DerivedView))
    await node.client.get(view, 'any');
  const metrics = await (await fetch(`${node.url}/metrics`)).text();
  const sums: Record<string, number> = {};
  for (const [, view, value] of metrics.matchAll(new RegExp(`^tideline_view_${name}{.*view="([^"@]+).*} (\\S+)`, 'gm')))
    sums[view] = (sums[view] ?? 0) + Number(value);
  return sums;
};

describe('after a day of trade', () => {
  const reference = new Reference();
  afterAll(() => reference.close());

  beforeAll(async () => {
    const sideInput = Array.from({ length: 20 }, (_, n) => ({ id: 2 * n, label: `label ${n}` }));
    await Promise.all(sideInput.map(({ id, label }) => node.client.topic(labels).set(String(id), label)));
    reference.insert('labels', sideInput);
    for (const hour of HOURS) {
      const from = tomorrow + hour * HOUR_MS - TRADING_MS / 2;
      const trade = market.trade(from, from + TRADING_MS);
      await advanceTo(from + TRADING_MS);
      await write(trade);
      for (const [table, rows] of Object.entries(trade)) reference.insert(table, rows);
    }
    await node.advance('1h');
    const arrivals = await recordsOf('bids-by-bidder');
    reference.insert(
      'arrivals',
      arrivals.map(({ value, logTime }) => ({ bidder: value.bidder, at: logTime })),
    );
  });

  test.each(NAMES)('%s has the rows that SQLite finds', async (name) => {
    const expected = sorted(reference.rowsOf(name));
    expect(expected).not.toEqual([]);
    expect(sorted(await resultOf(name))).toEqual(expected);
  });

  test.each(['dead_letters', 'late_events'])('no view counts any %s', async (gauge) => {
    expect(new Set(Object.values(await gaugeOf(gauge)))).toEqual(new Set([0]));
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
  const before = await gaugeOf('bytes');
  await write({ bids: bidsFrom(from + 1) });
  const after = await gaugeOf('bytes');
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
  await node.advance('2d');
  expect(await held()).toEqual([]);
});
