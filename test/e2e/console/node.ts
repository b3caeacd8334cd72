import { startStandalone } from '#apps/standalone';
import { Apply, View, type ViewEvent } from '#views';

/** Takes orders whose `qty` is a number; the others are dead letters. */
@View<{ pieces: number }>({ topic: 'orders', name: 'pieces', version: 1 })
class Pieces {
  @Apply()
  ordered(item: { pieces: number } | null, { value }: ViewEvent<{ qty: number }>): { pieces: number } {
    if (typeof value.qty !== 'number') throw new RangeError(`${String(value.qty)} is no quantity`);
    return { pieces: (item?.pieces ?? 0) + value.qty };
  }
}

// This program is the node behind the console's tests.
await startStandalone(process.argv.slice(2), { views: [Pieces] });
