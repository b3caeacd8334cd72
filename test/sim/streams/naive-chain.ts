import { IDLE_MS, JOIN_MS, SPAN_MS, centsOf, hashAfter, shopOf, teamOf } from './chain-streams.js';
import type { Deal, LastState, Tally, Tap } from './chain-streams.js';

/* What the streams of chain-streams.ts must make of their first topics, computed without the code of streams. */

export interface Row<Value> {
  readonly key: string;
  readonly value: Value;
}

interface At<Value> {
  readonly value: Value;
  readonly time: number;
}

const groupsBy = <Item>(items: readonly Item[], keyOf: (item: Item) => string): [string, Item[]][] =>
  [...new Set(items.map(keyOf))].map((key) => [key, items.filter((item) => keyOf(item) === key)]);

/** `taps` are in the order in which one process takes them. Every timer runs in the end. */
export const tallied = (taps: readonly At<Tap>[]): Row<Tally>[] =>
  groupsBy(taps, ({ value }) => value.user).flatMap(([key, own]) => {
    let hash = 0;
    return own.flatMap(({ value: { id }, time }, i) => {
      hash = hashAfter(hash, id);
      const values: Tally[] = [{ id, isIdle: false, hash, time }];
      if (time + IDLE_MS <= (own[i + 1]?.time ?? Infinity)) {
        values.push({ id, isIdle: true, hash, time: time + IDLE_MS });
        hash = 0;
      }
      return values.map((value) => ({ key, value }));
    });
  });

/** A left join. A pair has the later one of its times. */
export const settled = (tallies: readonly Row<Tally>[], pays: readonly At<Tap>[]): (Row<Deal> & At<Deal>)[] =>
  tallies.flatMap(({ key: user, value: tally }) => {
    const { time } = tally;
    const pairs = pays
      .filter((pay) => teamOf(pay.value.user) === teamOf(user) && Math.abs(pay.time - time) <= JOIN_MS)
      .map((pay): At<Deal> => ({ value: { ...tally, pay: pay.value.id }, time: Math.max(time, pay.time) }));
    const deals = pairs.length > 0 ? pairs : [{ value: { ...tally, pay: null }, time }];
    return deals.map((deal) => ({ ...deal, key: shopOf(deal.value) }));
  });

export const summedUp = (deals: readonly (Row<Deal> & At<Deal>)[], last: LastState): Row<object>[] =>
  groupsBy(deals, ({ key }) => key).flatMap(([key, own]) => {
    const windowOf = (time: number): number => time - (time % SPAN_MS);
    const areTogether = (a: number, b: number): boolean =>
      last === 'sessions' ? b - a < SPAN_MS : windowOf(a) === windowOf(b);
    const spans: At<Deal>[][] = [];
    for (const deal of own.toSorted((a, b) => a.time - b.time)) {
      if (spans.length === 0 || !areTogether(spans.at(-1)!.at(-1)!.time, deal.time)) spans.push([]);
      spans.at(-1)!.push(deal);
    }
    return spans.map((span) => {
      const [start, end] = [span[0].time, span.at(-1)!.time];
      const times = last === 'sessions' ? { start, end } : { windowStart: new Date(windowOf(start)).toISOString() };
      const cents = span.reduce((total, { value }) => total + centsOf(value), 0);
      return { key, value: { key, ...times, deals: span.length, cents } };
    });
  });
