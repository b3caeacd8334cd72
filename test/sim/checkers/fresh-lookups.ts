import type { Checker, GroupRecord } from '../observer.js';
import type { ShadowEntry } from '../shadow-log.js';
import { IS_BAD, articleOf, type Priced, type Visit } from '../streams/pipeline.js';
import type { Logged } from '../streams/topic-records.js';
import { must } from '../violation.js';

const INVARIANT = 73;

/** 73: a lookup gets the row that its table had when the event was committed, or a later one. No two writes have the same price. */
export class FreshLookupsChecker implements Checker {
  /** The batches of all logs, numbered in the order of their commits. */
  private readonly numbers = new Map<ShadowEntry, number>();

  committed = (_record: GroupRecord, entry: ShadowEntry): void => {
    this.numbers.set(entry, this.numbers.size);
  };

  /** The records must have passed invariant 72. */
  check(visits: readonly Logged<Visit>[], prices: readonly Logged<number>[], arrived: readonly Logged<Priced>[]): void {
    const committedAs = new Map(visits.map(({ value, batch }) => [value.id, this.numbers.get(batch)!]));
    for (const { value: visit } of arrived) {
      const { id, price } = visit;
      const rows = prices.filter(({ key }) => key === articleOf(visit));
      const oldest = rows.findLastIndex(({ batch }) => this.numbers.get(batch)! < committedAs.get(id)!);
      const allowed = [null, ...rows.map(({ value }) => value)].slice(oldest + 1);
      must(allowed.includes(price), INVARIANT, () => `${id} has the price ${price}, which was ${allowed[0]} by then`);
      must(!IS_BAD.price(visit, price), 72, () => `${id} throws at the price ${price}, and is sent`);
    }
  }
}
