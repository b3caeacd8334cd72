import { SeededRng, randomBelow } from '#kernel';
import type { TimedWrite } from '../support/timed-writes.js';

/** All times are multiples of this, so that many events fall exactly on the end of a window, a wait or a lifetime. */
const STEP_MS = 20_000;
const CUSTOMERS = ['ann', 'bob', 'cem', 'dag', 'eve', 'fay'];
const ITEMS = ['tea', 'cup', 'urn', 'tin', 'pot'];
const DEVICES = ['roof', 'cellar', 'porch', 'attic'];

/**
 * Returns writes to the topics that the recipes read. No two have the same time, since the order of such records in different partitions
 * is not defined. The last customer has no row.
 */
export const shopWrites = (seed: number, from: number, until: number): TimedWrite[] => {
  const rng = new SeededRng(seed);
  const below = (limit: number): number => randomBelow(rng, limit);
  const oneOf = (texts: readonly string[]): string => texts[below(texts.length)];
  const order = () => ({
    customer: oneOf(CUSTOMERS),
    cents: 1 + below(9_999),
    items: ITEMS.filter(() => below(3) === 0),
  });
  let orders = 0;
  const placed = () => ({ topic: 'orders', type: 'order', key: `o${orders++}`, value: order() });
  const repeated = () => ({ ...placed(), key: `o${below(orders)}` });
  const phoned = () => ({ topic: 'phone-orders', type: 'order', key: `p${below(1_000)}`, value: order() });
  const paid = () => {
    // Some payments come before their order, and some too long after it.
    const value = { order: `o${orders + 1 - below(12)}`, method: oneOf(['card', 'cash']) };
    return { topic: 'payments', type: 'payment', key: `m${below(1_000)}`, value };
  };
  const priced = () => ({ topic: 'prices', type: 'price', key: oneOf(ITEMS), value: 1 + below(999) });
  const read = () => {
    const value = { celsius: below(12) - 4, mode: oneOf(['heat', 'off']) };
    return { topic: 'readings', type: 'reading', key: oneOf(DEVICES), value };
  };
  const clicked = () => {
    const value = { user: `u${below(12)}`, page: `/${oneOf(ITEMS)}` };
    return { topic: 'clicks', type: 'click', key: value.page, value };
  };
  const kinds = [placed, placed, repeated, phoned, paid, paid, priced, read, read, read, read, clicked, clicked];
  const rows = CUSTOMERS.slice(0, -1).map((key) => ({ topic: 'customers', key, value: { name: key.toUpperCase() } }));
  return Array.from({ length: (until - from) / STEP_MS }, (_, n) => ({
    at: from + n * STEP_MS,
    ...(rows[n] ?? kinds[below(kinds.length)]()),
  }));
};
