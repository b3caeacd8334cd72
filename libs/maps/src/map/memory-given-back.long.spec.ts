import { describe, expect, test } from '@jest/globals';
import { crc32 } from 'node:zlib';
import { SeededRng, hashKey, randomBelow, randomChance, slotOf } from '#kernel';
import type { Arena } from '../memory/arena.js';
import { MapView } from './map-view.js';
import { restoreMapView } from '../testing/snapshot-bytes.js';
import { BatchSource, keysOfSlot, snapshotOf } from '../testing/index.js';

const MIB = 1024 * 1024;
const ENTRIES = 6000;
const TTL_MS = 60_000;
/** Entries stay in every slot whose number is a multiple of this. */
const STAYS_EVERY = 16;
/** Idle bytes that may be kept, including the region that is being filled. */
const KEPT_BYTES = 13 * MIB;
const everything = { prefix: Buffer.alloc(0), after: null, limit: 1e6, bytesMax: Infinity, values: true };

const stays = (key: Buffer): boolean => slotOf(hashKey(key)) % STAYS_EVERY === 0;
const keys = Array.from({ length: ENTRIES }, (_, n) => Buffer.from(`key-${n}`));
const staying = keys.filter(stays).length;

/** Returns the bytes of all regions, used or not. */
const regionBytes = (view: MapView): number =>
  [view['state'].arena, view['state'].indexes]
    .flatMap(({ bytes }) => bytes)
    .reduce((sum, { length }) => sum + length, 0);
const contents = (view: MapView): unknown => [
  view.digest,
  view.prepareScan(Infinity),
  view
    .scan({ ...everything, time: view.logTime })
    .entries.map(({ key, value, offset }) => `${key.toString()} ${offset} ${value.length} ${crc32(value)}`)
    .join(),
];
const reclaimAll = (view: MapView): void => {
  while (view.reclaim(64 * 1024) > 0);
};
const expireAll = (view: MapView): void => {
  while (view.expire({ until: view.logTime, max: 10_000 }) > 0);
};
/** Overwrites up to this many bytes of the arena's free space. */
const scribble = (arena: Arena, bytes: number): void => {
  const chunks = Array.from({ length: bytes / 4096 }, () => arena.allocate(4096));
  for (const { bytes: region, start, length } of chunks) region.fill(0xff, start, start + length);
  for (const chunk of chunks) arena.free(chunk);
};
/** Returns the remaining bytes of a snapshot that is being written. */
const restOf = (blocks: Iterator<Buffer>): Buffer => {
  const rest: Buffer[] = [];
  for (let next = blocks.next(); next.done !== true; next = blocks.next()) rest.push(Buffer.from(next.value));
  return Buffer.concat(rest);
};

/** Feeds the same batches to all these views. */
const feederOf = (
  ...views: MapView[]
): { fill(keysToFill: readonly Buffer[], valueBytes: number): void; lapse(): void } => {
  const source = new BatchSource();
  const apply = (batch: Buffer): void => views.forEach((view) => view.applyBatches(batch));
  return {
    /** Entries that are not to stay get a time to live. */
    fill(keysToFill, valueBytes) {
      for (let first = 0; first < keysToFill.length; first += 100) {
        const part = keysToFill.slice(first, first + 100);
        const value = Buffer.alloc(valueBytes, first / 100);
        apply(source.records(part.map((key) => ({ key, value, ttlMs: stays(key) ? undefined : TTL_MS }))));
      }
    },
    lapse() {
      source.logTime += 2 * TTL_MS;
      apply(source.timeRecord());
    },
  };
};

describe('the memory of removed entries', () => {
  test('is released even if live entries are scattered over it, and these stay writable', () => {
    const view = new MapView();
    const untouched = new MapView();
    const feed = feederOf(view, untouched);
    feed.fill(keys, 7000);
    expect(regionBytes(view)).toBeGreaterThan(40 * MIB);
    feed.lapse();
    expireAll(view);
    reclaimAll(view);
    expect(view.entries).toBe(staying);
    expect(regionBytes(view)).toBeLessThan(KEPT_BYTES);
    expect(view.bytes).toBeLessThan(KEPT_BYTES);
    feed.fill(keys, 900);
    expect(contents(view)).toEqual(contents(untouched));
    for (const slot of [0, 16, 17]) expect(view.matchesDigest(slot)).toBe(true);
  });

  test('is reclaimed in bounded steps, between writes and snapshots', () => {
    const STEP_BYTES = 5000;
    const ENTRY_BYTES_MAX = 700;
    for (const seed of [1, 2, 3]) {
      const rng = new SeededRng(seed);
      const source = new BatchSource();
      const view = new MapView();
      const untouched = new MapView();
      const slotKeys = keysOfSlot(7, 1500);
      const write = (key: Buffer): void => {
        const bytes = randomBelow(rng, ENTRY_BYTES_MAX - 100);
        const value = randomChance(rng, 0.3) ? null : Buffer.alloc(bytes, bytes);
        const batch = source.records([{ key, value }]);
        for (const each of [view, untouched]) each.applyBatches(batch);
      };
      for (const key of slotKeys) write(key);
      const slot = view['state'].slots[7]!;
      let frozen: Iterator<Buffer> | null = null;
      let steps = 0;
      for (let round = 0; round < 400; round++) {
        // Many keys are written at once, so that whole chunks die while their live entries are being moved.
        const first = randomBelow(rng, slotKeys.length);
        for (const key of slotKeys.slice(first, first + randomBelow(rng, 60))) write(key);
        const examinedBytes = view.reclaim(STEP_BYTES);
        expect(examinedBytes).toBeLessThan(STEP_BYTES + ENTRY_BYTES_MAX);
        if (slot['reclaimingChunk'] > 0) steps++;
        if (frozen === null && randomChance(rng, 0.05)) frozen = view.freeze()[Symbol.iterator]();
        else if (frozen !== null && randomChance(rng, 0.1)) {
          restOf(frozen);
          frozen = null;
        }
      }
      if (frozen !== null) restOf(frozen);
      expect(steps).toBeGreaterThan(100);
      reclaimAll(view);
      expect(slot.deadBytes * 3).toBeLessThan(slot.liveBytes);
      expect(slot.liveBytes + slot.deadBytes).toBe(slot['chunks'].reduce((sum, { used }) => sum + used, 0));
      expect(slot.deadBytes).toBe(slot['chunks'].reduce((sum, { dead }) => sum + dead, 0));
      expect(contents(view)).toEqual(contents(untouched));
      expect(view.matchesDigest(7)).toBe(true);
    }
  });

  test('is released when the chunk that is being filled holds only dead entries', () => {
    const source = new BatchSource();
    const view = new MapView();
    const [first, second] = keysOfSlot(3, 2);
    view.applyBatches(source.records([first, second].map((key) => ({ key, value: Buffer.alloc(100) }))));
    const slot = view['state'].slots[3]!;
    view.applyBatches(source.records([first, second].map((key) => ({ key, value: null }))));
    expect(slot.deadBytes).toBeGreaterThan(200);
    expect(view.reclaim(1000)).toBeGreaterThan(0);
    expect([slot.deadBytes, slot.chunkBytes]).toEqual([0, 0]);
    expect(view.reclaim(1000)).toBe(0);
  });

  test('is reused, so a refilled view takes no more than before', () => {
    const view = new MapView();
    const feed = feederOf(view);
    feed.fill(keys, 7000);
    const full = regionBytes(view);
    for (let round = 0; round < 3; round++) {
      feed.lapse();
      expireAll(view);
      reclaimAll(view);
      feed.fill(keys, 7000);
      expect(view.entries).toBe(ENTRIES);
      expect(regionBytes(view)).toBeLessThan(full + KEPT_BYTES);
    }
  });

  test('is kept while a snapshot is written, which stays intact, and is released afterwards', () => {
    const view = new MapView();
    const feed = feederOf(view);
    feed.fill(keys, 7000);
    feed.lapse();
    // The memory is idle, and not freed yet.
    expireAll(view);
    const before = regionBytes(view);
    const whole = snapshotOf(view);
    const blocks = view.freeze()[Symbol.iterator]();
    const first = Buffer.from(blocks.next().value as Buffer);
    // The snapshot has not written this slot yet, and a write makes it capture the slot's chunks.
    const slot = view['state'].slots[15 * STAYS_EVERY]!;
    const regions = slot['chunks'].filter(({ length }) => length > 0).map(({ region }) => region);
    feed.fill(keysOfSlot(slot.number, 1), 10);
    expect(regions.map((region) => slot.moveOutOfRegion(region, Infinity))).toContain(-1);
    feed.fill(keys.filter(stays), 6999);
    reclaimAll(view);
    scribble(view['state'].arena, before);
    const written = Buffer.concat([first, restOf(blocks)]);
    expect(contents(restoreMapView([written]))).toEqual(contents(restoreMapView([whole])));
    expect(regionBytes(view)).toBeGreaterThan(KEPT_BYTES);
    feed.lapse();
    expireAll(view);
    reclaimAll(view);
    expect(regionBytes(view)).toBeLessThan(KEPT_BYTES);
  });

  test('is not reused if a reader holds a large value, also in a restored view', () => {
    const source = new BatchSource();
    const first = new MapView();
    const slotKeys = keysOfSlot(5, 60);
    // Large and small values alternate, so that a section of the snapshot has both.
    const sizes = [40_000, 10, 300, 90_000, 33_000, 2000];
    first.applyBatches(
      source.records(slotKeys.map((key, n) => ({ key, value: Buffer.alloc(sizes[n % sizes.length], n) }))),
    );
    const restored = restoreMapView([snapshotOf(first)]);
    expect(contents(restored)).toEqual(contents(first));
    const next = source.records(slotKeys.map((key) => ({ key, value: null })));
    for (const view of [first, restored]) {
      const [slot] = view['state'].slots.filter((one) => one !== null);
      // The slot's chunks hold only its live entries.
      expect(slot.deadBytes).toBe(0);
      expect(slot['chunks'].reduce((sum, { used }) => sum + used, 0)).toBe(slot.liveBytes);
      const given = slotKeys.map((key) => view.get(key, view.logTime)!.value);
      view.applyBatches(next);
      reclaimAll(view);
      scribble(view['state'].arena, 8 * MIB);
      for (const [n, value] of given.entries()) {
        expect(value.equals(Buffer.alloc(sizes[n % sizes.length], n))).toBe(true);
      }
    }
  });

  test('can be released by moving the indexes of slots to another region', () => {
    const view = new MapView();
    const untouched = new MapView();
    const feed = feederOf(view, untouched);
    feed.fill(keys, 10);
    const { slots, indexes } = view['state'];
    const { region } = slots[5]!['indexChunk'];
    // Another region gets free space.
    const held = Array.from({ length: 8 }, () => indexes.allocate(1.5 * MIB));
    for (const chunk of held.slice(0, -1)) indexes.free(chunk);
    for (const slot of slots) expect(slot?.moveIndexOutOfRegion(region) ?? 0).toBeGreaterThanOrEqual(0);
    expect(indexes.bytes[region]).toHaveLength(0);
    expect(contents(view)).toEqual(contents(untouched));
    // The index grows in its new region.
    feed.fill(
      Array.from({ length: 3 * ENTRIES }, (_, n) => Buffer.from(`new-${n}`)),
      20,
    );
    expect(contents(view)).toEqual(contents(untouched));
  });
});
