import { expect, test } from '@jest/globals';
import { asLogTime } from '#kernel';
import { CLEAR, encodeOp, type RecordInput } from '#wire';
import { SnapshotReader } from '../snapshots/snapshot-reader.js';
import { BatchSource } from '../testing/batch-source.js';
import { restoreMapView, snapshotOf } from '../testing/snapshot-bytes.js';
import { PASSED_ENTRIES_MAX } from './filling-page.js';
import { SCAN_SORTED_KEYS_MAX } from './key-scans.js';
import { MapView, type MapViewOptions } from './map-view.js';
import { orderUses } from './use-ordering.js';

const DAY_MS = 24 * 3_600_000;

const put = (key: string, ttlMs?: number): RecordInput => ({
  key: Buffer.from(key),
  value: Buffer.from('v'),
  ...(ttlMs !== undefined && { ttlMs }),
});

const filled = (
  count: number,
  ttlOf: (n: number) => number | undefined = () => undefined,
  options: MapViewOptions = {},
) => {
  const source = new BatchSource(1000);
  const view = new MapView(options);
  const batch = source.records(Array.from({ length: count }, (_, n) => put(`k${n}`, ttlOf(n))));
  view.applyBatches(batch);
  return { source, view, batch };
};

const scan = (view: MapView, after: Buffer | null = null, time = view.logTime) =>
  view.scan({ prefix: Buffer.alloc(0), after, limit: 3, bytesMax: 1e6, values: false, time });

test('a scan sorts one slice of keys at most, and each step of its preparation the keys that it is given', () => {
  expect(scan(filled(SCAN_SORTED_KEYS_MAX).view).more).toBe(true);
  expect(() => scan(filled(SCAN_SORTED_KEYS_MAX + 1).view)).toThrow('before its keys are in order');
  const { view } = filled(5000);
  let steps = 1;
  while (!view.prepareScan(100)) steps++;
  expect([steps, scan(view).entries.map(({ key }) => String(key))]).toEqual([50, ['k0', 'k1', 'k10']]);
  expect(view.indexBytes / 5000).toBeGreaterThan(7);
  expect(view.indexBytes / 5000).toBeLessThan(16);
});

test('a snapshot says for a week of log time that its view was scanned, and its digest does not', () => {
  const { view, source } = filled(10);
  const { digest } = view;
  const wasScanned = (): boolean => restoreMapView(view.freeze()).isScanned;
  const pass = (days: number): void => {
    source.logTime += days * DAY_MS;
    view.applyBatches(source.timeRecord());
  };
  expect(wasScanned()).toBe(false);
  scan(view);
  expect([wasScanned(), view.digest]).toEqual([true, digest]);
  pass(6);
  scan(view);
  pass(6);
  expect(wasScanned()).toBe(true);
  pass(1);
  expect(wasScanned()).toBe(false);
});

test('pages and counts visit a bounded number of expired entries', () => {
  const count = 3 * PASSED_ENTRIES_MAX;
  const { view, source } = filled(count, () => 100);
  const time = asLogTime(2000);
  view.applyBatches(source.records([put('last')]));
  view.prepareScan(Infinity);
  const pages = [scan(view, null, time)];
  while (pages.at(-1)!.more) pages.push(scan(view, pages.at(-1)!.passed, time));
  expect(pages.map(({ entries }) => entries.length)).toEqual([0, 0, 0, 1]);
  const sizes: number[] = [];
  for (let from: number | null = 0; from !== null;) {
    const page = view.scanHashes({ from, limit: 10, time });
    sizes.push(page.keys.length);
    from = page.next;
  }
  expect(sizes.sort()).toEqual([0, 0, 1]);
  view.applyBatches(source.records(Array.from({ length: 10_000 }, (_, n) => put(`lasting${n}`))));
  expect(view.liveEntries(time)).not.toBe(10_001);
  expect(Math.abs(view.liveEntries(time) - 10_001)).toBeLessThan(300);
});

test('the removal of all entries pauses within its batch, and ends as it does without pauses', () => {
  const { view, source, batch } = filled(5000, (n) => (n % 2 === 0 ? 100 : undefined));
  const atOnce = new MapView();
  source.logTime += 100;
  const clearing = source.records([put('before'), { key: null, op: encodeOp(CLEAR, []) }, put('after')]);
  atOnce.applyBatches(Buffer.concat([batch, clearing]));
  const pauses: boolean[] = [];
  while (!view.applyWithin(Buffer.from(clearing), () => true)) {
    pauses.push(view.isClearing && view.offset === 5000);
    view.expire({ until: view.logTime, max: 10 });
  }
  expect(pauses).toEqual([true, true, true, true]);
  expect([view.isClearing, view.entries, view.offset, view.digest]).toEqual([false, 1, 5003, atOnce.digest]);
  expect(view.get(Buffer.from('after'), view.logTime)).not.toBeNull();
});

test('the entries of a snapshot are put in the order of use in steps, and are then evicted as before', () => {
  const options: MapViewOptions = { maxEntries: 5000 };
  const { view, source } = filled(5000, undefined, options);
  view.applyBatches(source.records([put('k0')]));
  const reader = new SnapshotReader(options);
  reader.push(snapshotOf(view));
  const state = reader.finish();
  expect([...orderUses(state, options)].length).toBeGreaterThan(8);
  const restored = new MapView(options, state);
  const batch = source.records([put('new'), put('newer')]);
  for (const each of [view, restored]) each.applyBatches(batch);
  expect(['k0', 'k1', 'k2', 'k3'].map((key) => restored.get(Buffer.from(key), restored.logTime) !== null)).toEqual([
    true,
    false,
    false,
    true,
  ]);
  expect(restored.digest).toBe(view.digest);
});
