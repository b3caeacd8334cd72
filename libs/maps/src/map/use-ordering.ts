import { SizeLimit } from '../memory/size-limit.js';
import type { ViewState } from '../state/view-state.js';
import { OffsetOrder } from './offset-order.js';

export interface SizeLimitOptions {
  /** Live entries of all partitions above which the least recently used are evicted; null: no limit. */
  readonly maxEntries?: number | null;
  /** Bytes of live entries together (`countedBytes`) above which the least recently used are evicted; null: no limit. */
  readonly maxBytes?: number | null;
}

/** Entries that are put in the order of use in one step. */
const STEP_ENTRIES = 1000;

/**
 * Gives the state of a size-limited view its `limit`, with the present entries in the order of their use. A host runs the steps for a large
 * state before it makes a view of that. Otherwise the view runs them all at once.
 */
export function* orderUses(state: ViewState, options: SizeLimitOptions): Generator<void, void, undefined> {
  const { maxEntries = null, maxBytes = null } = options;
  if (state.limit !== null || (maxEntries === null && maxBytes === null)) return;
  // Keys are spread evenly by their hash, so partitions fill evenly.
  const shareOf = (total: number | null): number => Math.ceil((total ?? Infinity) / state.partitions);
  const limit = new SizeLimit(shareOf(maxEntries), shareOf(maxBytes));
  let count = 0;
  const order = new OffsetOrder(state.slots, Infinity, (entry) => {
    if (entry.isHidden) return Infinity;
    limit.count(entry, 1);
    return entry.usedAt;
  });
  while (!order.prepare()) {
    if (limit.entries - count < STEP_ENTRIES) continue;
    count = limit.entries;
    yield;
  }
  count = 0;
  for (const { offset, hash } of order.from(0)) {
    limit.order.add(offset, hash);
    if (++count % STEP_ENTRIES === 0) yield;
  }
  state.limit = limit;
}
