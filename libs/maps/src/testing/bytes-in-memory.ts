import { assert, hashKey, slotOf } from '#kernel';
import type { MapView } from '../map/map-view.js';
import type { ViewState } from '../state/view-state.js';

/** Returns the bytes of a key's entry in the arena. Writing to them damages the view, as a flipped bit would. */
export const bytesInMemory = (view: MapView, key: Buffer): { whole: Buffer; key: Buffer; value: Buffer } => {
  const { state } = view as unknown as { state: ViewState };
  const hash = hashKey(key);
  const slot = state.slot(slotOf(hash));
  const bucket = slot.find(hash, key, 0, key.length);
  assert(bucket >= 0, 'no such entry');
  const stored = slot.load(bucket);
  return { whole: stored.chunk.subarray(stored.start, stored.end), key: stored.key, value: stored.value };
};
