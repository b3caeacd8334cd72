import { expect, test } from '@jest/globals';
import { SeededRng, randomBelow } from '#kernel';
import { allowLarge, encodeOp } from '#wire';
import { MapView } from '../map/map-view.js';
import { BatchSource, snapshotOf } from '../testing/index.js';
import { blocksOf, restoreMapView } from '../testing/snapshot-bytes.js';
import { BUILT_IN_TYPES } from '../types/built-in-types.js';

const MIB = 1024 * 1024;
const VIEW_BYTES = 8 * MIB;
const OPTIONS = { dataTypes: BUILT_IN_TYPES };

/** A view of VIEW_BYTES whose values are replaced in random order. `grow` is added to every second value. */
const viewOf = (valueBytes: number, grow = 0) => {
  const [view, source, rng] = [new MapView(), new BatchSource(), new SeededRng(1)];
  const keys = Math.floor(VIEW_BYTES / valueBytes);
  const put = (n: number): void => {
    const value = Buffer.alloc(valueBytes + grow * randomBelow(rng, 2), source.nextOffset);
    view.applyBatches(source.records([{ key: Buffer.from(`key-${n}`), value }]));
  };
  for (let n = 0; n < keys; n++) put(n);
  const overwrite = (rounds: number): void => {
    for (let n = 0; n < rounds * keys; n++) put(randomBelow(rng, keys));
  };
  return { view, overwrite };
};

const regionBytes = (view: MapView): number => view['state'].arena.bytes.reduce((sum, { length }) => sum + length, 0);

test.each([
  ['of the same size', 2000, 0],
  ['of other sizes', 2000, 16],
  ['that have regions of their own', 40_000, 0],
])('a snapshot keeps one copy of the view however often values %s replace it', (_name, valueBytes, grow) => {
  const [plain, written] = [viewOf(valueBytes, grow), viewOf(valueBytes, grow)];
  const [before, { digest, bytes }] = [regionBytes(written.view), written.view];
  const writer = written.view.freeze();
  plain.overwrite(6);
  written.overwrite(6);
  expect(regionBytes(written.view)).toBeLessThan(regionBytes(plain.view) + before + VIEW_BYTES);
  expect(written.view.bytes).toBeGreaterThan(2 * VIEW_BYTES * 0.95);
  expect(written.view.bytes).toBeLessThan(plain.view.bytes + bytes + VIEW_BYTES);
  expect(restoreMapView(blocksOf(writer)).digest).toBe(digest);
  expect(restoreMapView([snapshotOf(written.view)]).digest).toBe(plain.view.digest);
});

test('the bytes of a view include what a snapshot keeps, until it is released', () => {
  const { view, overwrite } = viewOf(40_000);
  const { bytes } = view;
  const writer = view.freeze();
  overwrite(10);
  expect(view.bytes / bytes).toBeCloseTo(2, 1);
  writer.release();
  expect(view.bytes).toBe(bytes);
});

test('of a large collection, only the captured blocks that were replaced count twice', () => {
  const [view, source] = [new MapView(OPTIONS), new BatchSource()];
  const key = Buffer.from('list');
  const run = (name: string, ...args: readonly (string | Buffer)[]): void => {
    const words = args.map((arg) => Buffer.from(arg));
    view.applyBatches(source.records([{ key, op: allowLarge(encodeOp(name, words)) }]));
  };
  for (let n = 0; n < 4; n++) run('rpush', ...Array.from({ length: 500 }, () => Buffer.alloc(1000)));
  const { bytes, digest } = view;
  const writer = view.freeze();
  for (let n = 0; n < 200; n++) run('lset', n % 2 === 0 ? '0' : '-1', Buffer.alloc(1000, n));
  expect(view.bytes / bytes).toBeCloseTo(1, 1);
  for (let n = 0; n < 1000; n++) run('lset', String(n), Buffer.alloc(1000, 1));
  expect(view.bytes / bytes).toBeCloseTo(1.5, 1);
  view.applyBatches(source.records([{ key, value: null }]));
  expect(view.bytes / bytes).toBeCloseTo(1, 1);
  expect(restoreMapView(blocksOf(writer), OPTIONS).digest).toBe(digest);
  expect(view.bytes / bytes).toBeCloseTo(0, 1);
});
