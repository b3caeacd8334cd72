import { murmur2 } from '#kernel';

/** A key that changes its lane more often within one round has no order in Kafka. Only its last record then keeps its place. */
const MOVES_MAX = 8;

interface Placed {
  readonly lane: object;
  readonly record: { readonly key: Uint8Array | null };
}

interface KeyTrail {
  lane: object;
  wave: number;
  moves: number;
  /** The index of the key's last record. */
  last: number;
}

/**
 * Divides the records for one partition into batches, each of one lane, and those into *waves*. The batches of a wave are appended together,
 * after the wave before. So each lane keeps its order, and so does a key that has moved to another lane.
 */
export const wavesOf = <Item extends Placed>(items: readonly Item[]): (readonly Item[])[][] => {
  if (items.every(({ lane }) => lane === items[0].lane)) return [[items]];
  // Two keys with one hash only cost a further wave.
  const byHash = new Map<number, KeyTrail>();
  const trails = items.map(({ lane, record: { key } }, last) => {
    if (key === null) return null;
    const hash = murmur2(key) | 0;
    const trail = byHash.get(hash) ?? { lane, wave: 0, moves: 0, last };
    if (trail.last === last) byHash.set(hash, trail);
    trail.last = last;
    return trail;
  });
  const waves: Item[][][] = [];
  const open = new Map<object, { readonly wave: number; readonly batch: Item[] }>();
  for (const [i, item] of items.entries()) {
    const [trail, { lane }] = [trails[i], item];
    const hasMoved = trail !== null && trail.lane !== lane;
    if (hasMoved) trail.moves++;
    const follows = trail !== null && (trail.moves > MOVES_MAX ? trail.last === i : hasMoved);
    const wave = follows ? trail.wave + 1 : 0;
    let own = open.get(lane);
    if (own === undefined || own.wave < wave) {
      open.set(lane, (own = { wave, batch: [] }));
      (waves[wave] ??= []).push(own.batch);
    }
    own.batch.push(item);
    if (trail === null) continue;
    trail.lane = lane;
    trail.wave = Math.max(trail.wave, own.wave);
  }
  return waves;
};
