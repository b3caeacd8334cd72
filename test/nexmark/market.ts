import { SeededRng, randomBelow, randomChance } from '#kernel';
import type { Auction, Bid, Person } from './topics.js';

const STATES = ['OR', 'ID', 'CA', 'WA', 'AZ', 'WY'];
const CITIES = ['Bend', 'Boise', 'Fresno', 'Tacoma', 'Yuma'];
const CHANNELS = ['Apple', 'Google', 'facebook', 'BAIDU', 'radio', 'poster'];
const WORDS = ['cocoa', 'clock', 'Cup', 'lamp', 'rug', 'accordion'];
/** The ids pass 10,000, where the keys of the side input begin again. */
const FIRST_AUCTION = 9_950;
/** The distance of events. It is a prime, and auctions last whole seconds, so that no two of them close at the same time. */
const STEP_MS = 97;

export interface Trade {
  readonly persons: Person[];
  readonly auctions: Auction[];
  readonly bids: Bid[];
}

/** Makes persons, auctions and bids from a seed. */
export class Market {
  private readonly rng: SeededRng;
  private persons = 0;
  private auctions = 0;

  constructor(seed: number) {
    this.rng = new SeededRng(seed);
  }

  /** Returns what happens between two times. Most bids are for recent auctions, some of which have closed. */
  trade(from: number, until: number): Trade {
    const trade: Trade = { persons: [], auctions: [], bids: [] };
    for (let at = from, n = 0; at < until; at += STEP_MS, n++) {
      if (n % 50 === 0) trade.persons.push(this.person(at));
      else if (n % 15 === 1) trade.auctions.push(this.auction(at, at + 1_000 * (1 + this.below(20))));
      else {
        // The auction 1 never exists.
        const auction = randomChance(this.rng, 0.01) ? 1 : FIRST_AUCTION + this.recent(this.auctions, 6);
        trade.bids.push(this.bid(at, auction, this.recent(this.persons, 40)));
      }
    }
    return trade;
  }

  /** Half of the auctions are those of three regular sellers, and the others those of newcomers. */
  auction(at: number, expires: number): Auction {
    const seller = randomChance(this.rng, 0.5) ? this.below(Math.min(3, this.persons)) : this.recent(this.persons, 3);
    const id = FIRST_AUCTION + this.auctions++;
    return { id, at, expires, seller, category: 10 + this.below(4), item: this.oneOf(WORDS) };
  }

  /** A price has one digit and some zeros, so that many bids are equal or on the edge of a band. */
  bid(at: number, auction: number, bidder: number): Bid {
    const price = (1 + this.below(9)) * 10 ** (2 + this.below(6));
    const path = Array.from({ length: 3 }, () => this.oneOf(WORDS)).join('/');
    const query = this.oneOf(['', `&channel_id=${this.below(100)}`, `&channel_id=${this.below(100)}&page=2`]);
    const url = `https://example.com/${path}/item?ref=1${query}`;
    return { at, auction, bidder, price, channel: this.oneOf(CHANNELS), url, extra: this.oneOf(WORDS) };
  }

  private person(at: number): Person {
    const id = this.persons++;
    return { id, at, name: `person ${id}`, city: this.oneOf(CITIES), state: this.oneOf(STATES) };
  }

  /** Returns one of the last `among` numbers below `count`. */
  private recent(count: number, among: number): number {
    return count - 1 - this.below(Math.min(count, among));
  }

  private oneOf(texts: readonly string[]): string {
    return texts[this.below(texts.length)];
  }

  private below(limit: number): number {
    return randomBelow(this.rng, limit);
  }
}
