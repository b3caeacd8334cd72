import type { Priced } from '../streams/pipeline.js';
import type { Logged } from '../streams/topic-records.js';
import { must } from '../violation.js';

const INVARIANT = 74;

export interface OrderRead {
  readonly view: string;
  /** It was acknowledged before the read began. */
  readonly order: number;
  /** The records that the view has counted for it. */
  readonly records: number;
}

/** 74: a default read of a derived view has all records that follow from an acknowledged write, behind three streams and `publishTo`. */
export const checkDrainedReads = (reads: readonly OrderRead[], arrived: readonly Logged<Priced>[]): void => {
  for (const { view, order, records } of reads) {
    const all = arrived.filter(({ value }) => value.order === order).length;
    must(records === all, INVARIANT, () => `a read of ${view} has ${records} of the ${all} records of order ${order}`);
  }
};
