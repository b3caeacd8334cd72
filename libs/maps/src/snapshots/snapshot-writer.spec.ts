import { describe, expect, test } from '@jest/globals';
import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import type { RecordInput } from '#wire';
import { MapView } from '../map/map-view.js';
import { restoreMapView } from '../testing/snapshot-bytes.js';
import { CHUNK_BYTES_MAX } from '../memory/slot.js';
import { SNAPSHOT_BLOCK_BYTES } from './snapshot-writer.js';
import { BatchSource, blocksOf, keysOfSlot, snapshotOf } from '../testing/index.js';

const everything = { prefix: Buffer.alloc(0), after: null, limit: 1e6, bytesMax: Infinity, values: true };
/** Returns the view's digest and entries. Values are given as checksums, because comparing buffers is slow. */
const contents = (view: MapView): unknown => [
  view.digest,
  view
    .scan({ ...everything, time: view.logTime })
    .entries.map(({ key, value, ...rest }) =>
      JSON.stringify({ ...rest, key: key.toString(), value: [value.length, crc32(value)] }),
    ),
];
/** A view with many entries in few slots, so that these have several chunks. */
const filledView = (source: BatchSource, keys: readonly Buffer[], valueBytes: number): MapView => {
  const view = new MapView();
  for (let at = 0; at < keys.length; at += 500) {
    const part = keys.slice(at, at + 500);
    view.applyBatches(source.records(part.map((key, n) => ({ key, value: Buffer.alloc(valueBytes, at + n) }))));
  }
  return view;
};

const manyKeys = [...keysOfSlot(3, 1500), ...keysOfSlot(4, 700)];

describe('the blocks of a snapshot', () => {
  const keys = manyKeys;

  test('stay within the block size and share one buffer', () => {
    const view = filledView(new BatchSource(), keys, 1000);
    const memory = new Set<ArrayBufferLike>();
    let blocks = 0;
    for (const block of view.freeze()) {
      expect(block.length).toBeLessThanOrEqual(SNAPSHOT_BLOCK_BYTES);
      memory.add(block.buffer);
      blocks++;
    }
    expect(blocks).toBeGreaterThan(2);
    expect(memory.size).toBe(1);
  });

  test('stay within the block size even if an entry is larger than a block', () => {
    const source = new BatchSource();
    const view = filledView(source, keys, 1000);
    view.applyBatches(source.records([{ key: keys[0], value: Buffer.alloc(3 * SNAPSHOT_BLOCK_BYTES, 7) }]));
    const blocks = blocksOf(view.freeze());
    expect(Math.max(...blocks.map(({ length }) => length))).toBeLessThanOrEqual(SNAPSHOT_BLOCK_BYTES);
    expect(contents(restoreMapView(blocks))).toEqual(contents(view));
  });

  test('restore into few chunks of bounded size, even if written from many small chunks', () => {
    const source = new BatchSource();
    const view = filledView(source, keys, 60);
    const restored = restoreMapView([snapshotOf(view)]);
    expect(contents(restored)).toEqual(contents(view));
    const chunks = (restored as unknown as { state: { slots: ({ chunks: Buffer[] } | null)[] } }).state.slots[3]!
      .chunks;
    const sizes = chunks.map(({ length }) => length).filter((length) => length > 0);
    expect(Math.max(...sizes)).toBeLessThanOrEqual(CHUNK_BYTES_MAX);
    // The slot does not get one chunk for each doubling of its size.
    expect(sizes.length).toBeLessThanOrEqual(3);
  });
});

describe('a slot that is frozen', () => {
  const keys = keysOfSlot(9, 40);
  const change = fc.oneof(
    { weight: 6, arbitrary: fc.record({ key: fc.nat(39), size: fc.constantFrom(0, 40, 40, 41, 3000, 40_000) }) },
    { weight: 3, arbitrary: fc.record({ key: fc.nat(39), size: fc.constant(null) }) },
    { weight: 1, arbitrary: fc.constantFrom('reclaim' as const, 'reclaim a little' as const) },
    { weight: 2, arbitrary: fc.constant('block' as const) },
  );
  type Change = typeof change extends fc.Arbitrary<infer T> ? T : never;

  test('is written as it was at the freeze, despite later overwrites, deletes and reclaims', async () => {
    await fc.assert(
      fc.property(fc.array(change, { maxLength: 80 }), fc.array(change, { maxLength: 80 }), (before, after) => {
        const source = new BatchSource();
        const view = new MapView();
        let iterator: Iterator<Buffer> | null = null;
        const blocks: Buffer[] = [];
        const advance = (): boolean => {
          const next = iterator!.next();
          if (next.done !== true) blocks.push(Buffer.from(next.value));
          return next.done !== true;
        };
        const perform = (what: Change, n: number): void => {
          if (what === 'reclaim' || what === 'reclaim a little') view.reclaim(what === 'reclaim' ? 1e9 : 200);
          else if (what === 'block') {
            if (iterator !== null) advance();
          } else {
            const value = what.size === null ? null : Buffer.alloc(what.size, n);
            const record: RecordInput = { key: keys[what.key], value };
            view.applyBatches(source.records([record]));
          }
        };
        for (const [n, what] of before.entries()) perform(what, n);
        const atFreeze = contents(restoreMapView([snapshotOf(view)]));
        expect(atFreeze).toEqual(contents(view));
        iterator = view.freeze()[Symbol.iterator]();
        for (const [n, what] of after.entries()) perform(what, 100 + n);
        while (advance());
        expect(contents(restoreMapView(blocks))).toEqual(atFreeze);
      }),
      { numRuns: 150 },
    );
  });

  test('is overwritten in place again once an abandoned snapshot is released', () => {
    const source = new BatchSource();
    const view = filledView(source, manyKeys, 1000);
    const writer = view.freeze();
    for (const block of writer) {
      expect(block.length).toBeGreaterThan(0);
      break;
    }
    expect(() => writer.table).toThrow('not written to its end');
    writer.release();
    const { bytes: before } = view;
    // Entries are overwritten in place again, which takes no memory.
    view.applyBatches(source.records(manyKeys.map((key) => ({ key, value: Buffer.alloc(1000, 1) }))));
    expect(view.bytes).toBe(before);
  });

  test('fails the snapshot if its entries do not match its byte count', () => {
    const view = filledView(new BatchSource(), keys, 100);
    const { slots } = (view as unknown as { state: { slots: ({ liveBytes: number } | null)[] } }).state;
    slots[9]!.liveBytes += 4;
    expect(() => blocksOf(view.freeze())).toThrow('other entries than its slot');
  });
});
