import { z } from 'zod';
import { topic } from '#views/package';

/* The input of Nexmark. Times are in ms since the epoch, and prices in dollars. */

export const person = z.object({ id: z.int(), at: z.int(), name: z.string(), city: z.string(), state: z.string() });
export const auction = z.object({
  id: z.int(),
  at: z.int(),
  expires: z.int(),
  seller: z.int(),
  category: z.int(),
  item: z.string(),
});
export const bid = z.object({
  at: z.int(),
  auction: z.int(),
  bidder: z.int(),
  price: z.int(),
  channel: z.string(),
  url: z.string(),
  extra: z.string(),
});

export type Person = z.infer<typeof person>;
export type Auction = z.infer<typeof auction>;
export type Bid = z.infer<typeof bid>;

export const PARTITIONS = 4;

export const persons = topic('persons', { value: person, partitions: PARTITIONS });
export const auctions = topic('auctions', { value: auction, partitions: PARTITIONS });
/** The side input of q13. */
export const labels = topic('labels', { value: z.string(), partitions: PARTITIONS });
/** A plain log. A record has its auction as its key, and `at` as its timestamp. */
export const bids = topic('bids', { events: { bid }, partitions: PARTITIONS, view: { kind: 'none' } });
