import { expect, test } from '@jest/globals';
import { MapView } from './map-view.js';
import { BatchSource } from '../testing/batch-source.js';

const keysOf = (count: number, prefix: string): Buffer[] =>
  Array.from({ length: count }, (_, i) => Buffer.from(`${prefix}${i}`));

test('a paged scan by hash returns each stable key once while other keys are added and deleted', () => {
  const source = new BatchSource();
  const view = new MapView();
  const stableKeys = keysOf(3000, 'stays');
  view.applyBatches(source.records(stableKeys.map((key) => ({ key, value: Buffer.from('v') }))));
  const found = new Map<string, number>();
  let pages = 0;
  for (let from: number | null = 0; from !== null; pages++) {
    const { keys, next } = view.scanHashes({ from, limit: 50, time: view.logTime });
    expect(keys.length).toBeLessThan(150);
    for (const { key, type } of keys) {
      expect(type).toBe('string');
      found.set(key.toString(), (found.get(key.toString()) ?? 0) + 1);
    }
    expect(next === null || (next > from && next < 2 ** 32)).toBe(true);
    const transientKeys = keysOf(40, `passes${pages % 3}-`);
    const exists = pages % 2 === 0;
    view.applyBatches(source.records(transientKeys.map((key) => ({ key, value: exists ? Buffer.from('v') : null }))));
    from = next;
  }
  expect(stableKeys.filter((key) => found.get(key.toString()) !== 1)).toEqual([]);
  expect(pages).toBeGreaterThan(20);
});
