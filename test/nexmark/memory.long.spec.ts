import { expect, test } from '@jest/globals';
import { count, events } from '#views/package';
import { HostedStory, PARTITIONS } from '../support/timed-writes.js';
import { bids, labels } from './topics.js';
import { HAS_TIMED_STATE, HOUR_MS, NAMES, market, story, tomorrow, writesOf } from './trading-day.js';

/* These tests run in virtual time, since the sessions and windows that they measure end after ten seconds. */

/** A write has passed all streams and views within this time. */
const PASSAGE_MS = 1_500;
/** A view that grows by less than this for each bid keeps not even its price. */
const NUMBER_BYTES = 8;

/** A view that does keep every bid, to show that the test of memory would notice one. */
const hoard = events(bids)
  .groupBy(({ at }) => ({ at }))
  .aggregate({ bids: count() })
  .view({ name: 'hoard', version: 1 });

const startQueries = async (): Promise<HostedStory> => {
  const world = new HostedStory({ ...story, views: [...story.views, hoard], end: tomorrow + 5 * 24 * HOUR_MS });
  for (const write of story.writes.filter(({ topic }) => topic === labels.name)) await world.write(write);
  world.start();
  await world.goTo(tomorrow);
  return world;
};

/** Returns a figure for each view, summed over its partitions. That includes the states of streams and the hidden projections. */
const sumsOf = ({ running }: HostedStory, figure: 'bytes' | 'entries'): Record<string, number> => {
  const sums: Record<string, number> = {};
  for (const stats of running!.hosted.partitionStats()) {
    const [view] = stats.view.split('@');
    sums[view] = (sums[view] ?? 0) + stats[figure];
  }
  return sums;
};

/** The bytes of a stream with a state include the free room that its waiting events have left, so its states are measured as text. */
const bytesByView = async (world: HostedStory): Promise<Record<string, number>> => {
  const bytes = sumsOf(world, 'bytes');
  for (const name of ['stream.q9', 'stream.q11', 'stream.q12']) {
    const states = [];
    for (let partition = 0; partition < PARTITIONS; partition++)
      states.push(...(await world.rows({ name }, partition)));
    expect({ [name]: states }).not.toEqual({ [name]: [] });
    bytes[name] = JSON.stringify(states).length;
  }
  return bytes;
};

test('no query grows with further bids of the same bidders, in the same auction and periods', async () => {
  // A row that is overwritten may take a new chunk of 512 bytes. The bids must outweigh those of all rows that they change.
  const BIDS = 2_000;
  const world = await startQueries();
  const lot = market.auction(tomorrow, tomorrow + HOUR_MS);
  const bytesAfterBids = async (start: number): Promise<Record<string, number>> => {
    await world.write(
      ...writesOf({ bids: Array.from({ length: BIDS }, (_, n) => market.bid(start + 2 * n, lot.id, n % 2)) }),
    );
    await world.time.advance(PASSAGE_MS);
    return bytesByView(world);
  };
  await world.write(...writesOf({ auctions: [lot] }));
  const before = await bytesAfterBids(tomorrow);
  const after = await bytesAfterBids(tomorrow + 1);
  expect(
    world.running!.hosted.partitionStats().filter(({ stream }) => stream?.lag || stream?.clock?.waitingEvents),
  ).toEqual([]);
  expect(Object.keys(after).map((view) => view.replace('stream.', ''))).toEqual(expect.arrayContaining(NAMES));
  const grown = Object.keys(after).filter((view) => after[view] - before[view] >= BIDS * NUMBER_BYTES);
  expect(grown.sort()).toEqual(['__tideline.hoard.1.0', 'hoard']);
});

test('the states of streams and the windows over bids are gone once their time is over', async () => {
  const world = await startQueries();
  const held = (): string[] =>
    Object.entries(sumsOf(world, 'entries')).flatMap(([view, entries]) =>
      entries > 0 && HAS_TIMED_STATE.test(view) ? view : [],
    );
  for (const write of writesOf(market.trade(tomorrow, tomorrow + 1_000))) await world.write(write);
  await world.time.advance(PASSAGE_MS);
  expect(held()).toEqual(expect.arrayContaining(['q5', 'q7', 'stream.q9', 'stream.q11']));
  await world.finish();
  expect(held()).toEqual([]);
});
