import { expect, test } from '@jest/globals';
import { SeededRng, asOffset, randomBelow } from '#kernel';
import { BatchSource, keysOfSlot } from '../testing/index.js';
import { MapView } from './map-view.js';
import { sharePartitionOf } from './view-shares.js';

const COUNTS = { from: 1, to: 2 };
const VALUE_BYTES = 1000;

test('the shares of a split free the entries that are overwritten while they wait for the fence', () => {
  const [view, source, rng] = [new MapView(), new BatchSource(), new SeededRng(1)];
  const keys = keysOfSlot(0, 1000);
  const put = (key: Buffer): void =>
    view.applyBatches(source.records([{ key, value: Buffer.alloc(VALUE_BYTES, source.nextOffset) }]));
  const shares = view.share(
    { ...COUNTS, parent: 0, wanted: [0, 1], place: ({ key }) => sharePartitionOf(0, COUNTS, key) },
    {},
  );
  while (shares.copySlot());
  // Keys that are written once lie between the overwritten ones, so that no chunk dies whole.
  for (const key of keys) {
    put(key);
    for (let n = 0; n < 20; n++) put(keys[randomBelow(rng, 10)]);
  }
  expect(shares.bytes).toBeLessThan(4 * keys.length * VALUE_BYTES);
  const halves = [...shares.finish(asOffset(source.nextOffset)).values()].map((state) => new MapView({}, state));
  for (const key of keys)
    expect(halves[sharePartitionOf(0, COUNTS, key)].get(key, view.logTime)).toEqual(view.get(key, view.logTime));
  for (const half of halves) expect(half.matchesDigest(0)).toBe(true);
});
