import { expect } from '@jest/globals';
import { DerivedView } from '#views/package';
import type { Results, Story, TimedWrite } from '../support/timed-writes.js';
import { Market, type Trade } from './market.js';
import * as written from './queries.js';
import { Reference } from './reference.js';
import { auctions, bids, labels, persons } from './topics.js';

const queries = { ...written };
export const NAMES = Array.from({ length: 23 }, (_, n) => `q${n}` as keyof typeof queries);
/** Matches the views whose entries end with their time: the states of streams, and the windows over bids. */
export const HAS_TIMED_STATE = /^stream\.|\bq[57]\b/;
export const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** The market trades around these hours of a past day, at which the time of day of q14 or the date changes. */
const HOURS = [7, 8, 19, 20, 24];
const TRADING_MS = 16_000;
export const tomorrow = Math.ceil(Date.now() / DAY_MS) * DAY_MS;
const marketDay = tomorrow - 3 * DAY_MS;

export const market = new Market(1);
const sideInput = Array.from({ length: 20 }, (_, n) => ({ id: 2 * n, label: `label ${n}` }));
const trades = HOURS.map((hour) => marketDay + hour * HOUR_MS).map((at) =>
  market.trade(at - TRADING_MS / 2, at + TRADING_MS / 2),
);

export const writesOf = (trade: Partial<Trade>): TimedWrite[] =>
  [
    ...(trade.persons ?? []).map((value) => ({ topic: persons.name, key: String(value.id), value })),
    ...(trade.auctions ?? []).map((value) => ({ topic: auctions.name, key: String(value.id), value })),
    ...(trade.bids ?? []).map((value) => ({ topic: bids.name, key: String(value.auction), type: 'bid', value })),
  ]
    .map((write) => ({ ...write, at: write.value.at }))
    .sort((a, b) => a.at - b.at);

export const story: Story = {
  views: Object.values(queries),
  writes: [
    ...sideInput.map(({ id, label }) => ({ at: marketDay, topic: labels.name, key: String(id), value: label })),
    ...trades.flatMap(writesOf),
  ],
  end: marketDay + 25 * HOUR_MS,
};

/** Returns the rows as texts that depend neither on their order nor on that of their columns. */
const sorted = (rows: readonly object[]): string[] =>
  rows.map((row) => JSON.stringify(Object.entries(row).sort(([a], [b]) => (a < b ? -1 : 1)))).sort();

/** Also expects that no event was skipped or late. */
export const expectRowsOfSqlite = async (results: Results): Promise<void> => {
  const reference = new Reference();
  reference.insert('labels', sideInput);
  for (const [table, rows] of trades.flatMap((trade) => Object.entries(trade))) reference.insert(table, rows);
  const allExpected = NAMES.map((name) => [name, sorted(reference.rowsOf(name))] as const);
  reference.close();
  for (const [name, expected] of allExpected) {
    const query = queries[name];
    const rows =
      query instanceof DerivedView
        ? await results.rows(query)
        : (await results.records(query)).map(({ value }) => value);
    expect(expected).not.toEqual([]);
    expect({ [name]: sorted(rows) }).toEqual({ [name]: expected });
  }
  expect(await results.troubled()).toEqual([]);
};
