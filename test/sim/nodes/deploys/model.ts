/* The model gives the answers that each view must have under each release. */
import { isDeepStrictEqual } from 'node:util';
import type { Edition, Part } from './editions.js';

export type Topic = 'orders' | 'usage';

/** The topic behind each view that is read. */
export const TOPIC_OF = {
  totals: 'orders',
  revenue: 'orders',
  sold: 'orders',
  latest: 'orders',
  meter: 'usage',
  used: 'usage',
} as const satisfies Record<string, Topic>;
export type ViewName = keyof typeof TOPIC_OF;

/** Every row says how many events of its key it has counted. */
export interface Row {
  readonly n: number;
  readonly mark?: number;
  readonly marks?: readonly number[];
}

/** The events of one key. The nth of them has the value n. */
export interface KeyEvents {
  /** For each event that was sent, the place among the served editions of the last one whose command had returned by then. */
  readonly floors: number[];
  acknowledged: number;
}

const sumUpTo = (n: number): number => (n * (n + 1)) / 2;

/** Whether served editions with these marks can have applied the events in turn, each by no edition before its floor. */
export const wereAppliedInTurn = (
  marks: readonly number[],
  floors: readonly number[],
  served: readonly Edition[],
  part: Part,
): boolean => {
  let place = 0;
  return marks.every((mark, i) => {
    const earliest = Math.max(place, floors[i]);
    place = served.findIndex((edition, at) => at >= earliest && edition.marks[part] === mark);
    return place >= 0;
  });
};

/** Whether the row is what the last of the served editions makes of the key's first events. The earlier editions may have left it states. */
export const fits = (
  view: ViewName,
  customer: string,
  row: Row,
  { floors }: KeyEvents,
  served: readonly Edition[],
): boolean => {
  const { marks, formerMeters } = served.at(-1)!;
  const { n } = row;
  const is = (expected: object): boolean => isDeepStrictEqual(row, expected);
  const centsBy = (mark: number): number => sumUpTo(n) * (mark + 1);
  switch (view) {
    case 'totals':
      return is({ customer, n, cents: centsBy(marks.totals), mark: marks.totals });
    case 'revenue':
      return is({ customer, n, cents: centsBy(marks.totals), source: marks.totals, mark: marks.revenue });
    case 'sold':
      return is({ customer, n, cents: centsBy(marks.sold), mark: marks.sold });
    case 'latest':
      return is({ customer, n, mark: marks.latest });
    case 'meter':
      return (
        row.marks?.length === n &&
        is({ form: formerMeters.length + 1, n, marks: row.marks }) &&
        wereAppliedInTurn(row.marks, floors, served, 'meter')
      );
    case 'used':
      // The row keeps only the highest mark of its events, which a rollback does not lower.
      return (
        is({ customer, n, cents: sumUpTo(n), mark: row.mark }) &&
        served.some((edition) => edition.marks.used === row.mark) &&
        served.slice(floors[n - 1]).some((edition) => edition.marks.used <= row.mark!)
      );
  }
};
