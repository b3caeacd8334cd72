import { z } from 'zod';
import { avg, count, countDistinct, events, expiring, max, min, sum, table, top, topic } from '#views/package';
import { PARTITIONS, auction, auctions, bid, bids, labels, persons, type Bid } from './topics.js';

/* The 23 queries of Nexmark. One whose results are final is a stream, and one whose results change is a derived view. */

const PERIOD_MS = 10_000;
/** How long the result of a window can be read. */
const KEEP_MS = 4 * 86_400_000;
const EUROS_PER_DOLLAR = 0.908;

const logOf = <Row>(name: string, row: z.ZodType<Row, Row>, partitions = 1) =>
  topic(name, { events: { row }, partitions, view: { kind: 'none' } });
const dayOf = (at: number): string => new Date(at).toISOString().slice(0, 10);
const minuteOf = (at: number): string => new Date(at).toISOString().slice(11, 16);

const allBids = events(bids);
const bidsByBidder = allBids
  .keyBy(({ bidder }) => bidder)
  .to(logOf('bids-by-bidder', bid, PARTITIONS), { name: 'bids-by-bidder', version: 1 });

/** Every bid. */
export const q0 = allBids.to(logOf('copied-bids', bid), { name: 'q0', version: 1 });

/** Every bid, in euros. */
const euroBid = bid.extend({ price: z.number() });
const inEuros = allBids.map((each) => ({ ...each, price: each.price * EUROS_PER_DOLLAR }));
export const q1 = inEuros.to(logOf('euro-bids', euroBid), { name: 'q1', version: 1 });

/** The prices that are bid in every 123rd auction. */
export const q2 = allBids
  .filter((each) => each.auction % 123 === 0)
  .map((each) => ({ auction: each.auction, price: each.price }))
  .to(logOf('sampled-bids', bid.pick({ auction: true, price: true })), { name: 'q2', version: 1 });

/** Who sells in category 10 from Oregon, Idaho or California? */
export const q3 = table(auctions)
  .filter(({ category }) => category === 10)
  .join(
    table(persons).filter(({ state }) => ['OR', 'ID', 'CA'].includes(state)),
    ({ seller }) => seller,
    ({ id }, { name, city, state }) => ({ auction: id, name, city, state }),
  )
  .view({ name: 'q3', version: 1 });

/** The winning bid of each auction, once it has closed: the first of the highest that were made while it ran. */
const offer = bid.extend({ lot: auction });
type Offer = z.infer<typeof offer>;
const offers = allBids
  .lookup(
    table(auctions),
    (each) => each.auction,
    (each, lot) => lot && { ...each, lot },
  )
  .filter((each) => each !== null);
export const q9 = offers
  .filter(({ at, lot }) => at >= lot.at && at <= lot.expires)
  .to(logOf('valid-offers', offer, PARTITIONS), { name: 'valid-offers', version: 1 })
  .fold<Offer | null>({
    initial: null,
    on: (best, next) =>
      expiring(best !== null && best.price >= next.price ? best : next, next.lot.expires - next.at + 1),
    expired: (best, { emit }) => emit(best),
  })
  .to(logOf('winning-offers', offer, PARTITIONS), { name: 'q9', version: 1 });

/** The mean winning price of each category. */
export const q4 = q9
  .groupBy(({ lot }) => ({ category: lot.category }))
  .aggregate({ price: avg(({ price }) => price) })
  .view({ name: 'q4', version: 1 });

/** The auctions with the most bids in ten seconds, every two seconds. */
const bidCounts = allBids
  .groupBy((each) => ({ auction: each.auction }))
  .window({ sizeMs: PERIOD_MS, everyMs: 2_000, keepMs: KEEP_MS })
  .aggregate({ bids: count() });
export const q5 = bidCounts
  .join(
    bidCounts.groupBy(({ windowStart }) => ({ windowStart })).aggregate({ most: max((row) => row.bids) }),
    ({ windowStart }) => windowStart,
    (row, { most }) => ({ ...row, most }),
  )
  .filter((row) => row.bids === row.most)
  .view({ name: 'q5', version: 1 });

/** Each seller's mean price in the last ten auctions that have closed with a winner. */
export const q6 = q9
  .groupBy(({ lot }) => ({ seller: lot.seller }))
  .aggregate({ last: top(10, ({ lot }) => lot.expires) })
  .map(({ seller, last }) => ({ seller, price: last.reduce((total, { price }) => total + price, 0) / last.length }))
  .view({ name: 'q6', version: 1 });

/** The highest bid of each period, or up to ten that are equally high. */
export const q7 = allBids
  .window({ sizeMs: PERIOD_MS, keepMs: KEEP_MS })
  .aggregate({ highest: top(10, ({ price }) => price) })
  .flatMap(({ highest }) => highest.filter(({ price }) => price === highest[0].price))
  .view({ name: 'q7', version: 1 });

/** Who has opened an auction in the period in which they registered? */
export const q8 = table(auctions)
  .join(
    table(persons),
    ({ seller }) => seller,
    ({ at }, seller) => ({ at, seller }),
  )
  .filter(({ at, seller }) => Math.floor(at / PERIOD_MS) === Math.floor(seller.at / PERIOD_MS))
  .groupBy(({ seller }) => ({ id: seller.id, name: seller.name }))
  .window({ sizeMs: PERIOD_MS, at: ({ at }) => at })
  .aggregate({ auctions: count() })
  .view({ name: 'q8', version: 1 });

/** Every bid, filed under its day and minute. */
export const q10 = allBids
  .map((each) => ({ ...each, day: dayOf(each.at), minute: minuteOf(each.at) }))
  .keyBy(({ day, minute }) => `${day}/${minute}`)
  .to(logOf('filed-bids', bid.extend({ day: z.string(), minute: z.string() }), PARTITIONS), {
    name: 'q10',
    version: 1,
  });

/** The number of bids in each session of a bidder. */
const session = z.object({ key: z.string(), start: z.int(), end: z.int(), bids: z.int() });
export const q11 = bidsByBidder
  .sessions(PERIOD_MS, { bids: count() })
  .to(logOf('bidder-sessions', session), { name: 'q11', version: 1 });

/** The number of each bidder's bids in each period of processing time, which for a stream is its own time. */
const period = z.object({ key: z.string(), windowStart: z.string(), bids: z.int() });
export const q12 = bidsByBidder
  .finalWindows({ sizeMs: PERIOD_MS, at: (_, { streamTime }) => streamTime }, { bids: count() })
  .to(logOf('bidder-periods', period), { name: 'q12', version: 1 });

/** The bids whose auction has a label in the side input. */
export const q13 = allBids
  .lookup(
    table(labels),
    (each) => each.auction % 10_000,
    (each, label) => (label === null ? null : { ...each, label }),
  )
  .filter((each) => each !== null)
  .to(logOf('labelled-bids', bid.extend({ label: z.string() })), { name: 'q13', version: 1 });

/** The bids between one and fifty million euros, with their time of day and the number of times that `extra` has a c. */
const timeOfDay = (hour: number): string => {
  if (hour === 7 || hour === 19) return 'other';
  return hour > 7 && hour < 19 ? 'day' : 'night';
};
export const q14 = inEuros
  .filter(({ price }) => price > 1e6 && price < 50e6)
  .map((each) => ({ ...each, time: timeOfDay(new Date(each.at).getUTCHours()), cs: each.extra.split('c').length - 1 }))
  .to(logOf('large-bids', euroBid.extend({ time: z.string(), cs: z.int() })), { name: 'q14', version: 1 });

const bandOf = ({ price }: Bid): string => (price < 1e4 ? 'low' : price < 1e6 ? 'middle' : 'high');
const bidsIn = (band: string) => sum((each: Bid) => Number(bandOf(each) === band));
const distinctIn = (band: string, field: 'bidder' | 'auction') =>
  countDistinct((each: Bid) => (bandOf(each) === band ? each[field] : null));
const bidsByBand = { bids: count(), lowBids: bidsIn('low'), middleBids: bidsIn('middle'), highBids: bidsIn('high') };
const activity = {
  ...bidsByBand,
  bidders: countDistinct((each: Bid) => each.bidder),
  lowBidders: distinctIn('low', 'bidder'),
  middleBidders: distinctIn('middle', 'bidder'),
  highBidders: distinctIn('high', 'bidder'),
  auctions: countDistinct((each: Bid) => each.auction),
  lowAuctions: distinctIn('low', 'auction'),
  middleAuctions: distinctIn('middle', 'auction'),
  highAuctions: distinctIn('high', 'auction'),
};

/** Each day's bids, bidders and auctions, in all and in three bands of prices. */
export const q15 = allBids
  .groupBy(({ at }) => ({ day: dayOf(at) }))
  .aggregate(activity)
  .view({ name: 'q15', version: 1 });

/** The same for each channel, with the minute of its last bid. */
export const q16 = allBids
  .groupBy(({ channel, at }) => ({ channel, day: dayOf(at) }))
  .aggregate({ ...activity, minute: max(({ at }) => minuteOf(at)) })
  .view({ name: 'q16', version: 1 });

/** The bids and prices of each auction and day. */
const priceOf = ({ price }: Bid): number => price;
export const q17 = allBids
  .groupBy((each) => ({ auction: each.auction, day: dayOf(each.at) }))
  .aggregate({ ...bidsByBand, lowest: min(priceOf), highest: max(priceOf), mean: avg(priceOf), total: sum(priceOf) })
  .view({ name: 'q17', version: 1 });

/** Each bidder's last bid in each auction. */
export const q18 = allBids
  .groupBy((each) => ({ bidder: each.bidder, auction: each.auction }))
  .aggregate({ last: top(1, ({ at }) => at) })
  .map(({ last }) => last[0])
  .view({ name: 'q18', version: 1 });

/** The ten highest bids of each auction, with their places. */
export const q19 = allBids
  .groupBy((each) => ({ auction: each.auction }))
  .aggregate({ highest: top(10, priceOf) })
  .flatMap(({ highest }) => highest.map((each, i) => ({ ...each, place: i + 1 })))
  .view({ name: 'q19', version: 1 });

/** The bids in category 10, each with its auction. */
export const q20 = offers
  .filter(({ lot }) => lot.category === 10)
  .to(logOf('category-offers', offer), { name: 'q20', version: 1 });

/** The bids whose channel has an id: a known channel's own, or else the one in the URL. */
const CHANNEL_IDS = new Map(['apple', 'google', 'facebook', 'baidu'].map((name, i) => [name, String(i)]));
export const q21 = allBids
  .flatMap((each) => {
    const channelId = CHANNEL_IDS.get(each.channel.toLowerCase()) ?? new URL(each.url).searchParams.get('channel_id');
    return channelId === null ? [] : [{ ...each, channelId }];
  })
  .to(logOf('channel-bids', bid.extend({ channelId: z.string() })), { name: 'q21', version: 1 });

/** Every bid, with the first three folders of its URL. */
export const q22 = allBids
  .map((each) => ({ ...each, folders: new URL(each.url).pathname.split('/').slice(1, 4) }))
  .to(logOf('folder-bids', bid.extend({ folders: z.array(z.string()) })), { name: 'q22', version: 1 });
