import { expect, test } from '@jest/globals';
import { asLogTime } from '#kernel';
import { MapView } from '#maps';
import { IndexedTable } from '#views';
import { BatchSource } from '../../../../libs/maps/src/testing/index.js';
import { entryAt } from './readable.js';

test('an entry expires by a logged time, and not by an unlogged one, which a later leader may fall short of', () => {
  const view = new MapView();
  const key = Buffer.from('lock');
  view.applyBatches(new BatchSource().records([{ key, value: key, ttlMs: 5_000 }]));
  const partition = { view, content: new IndexedTable(view), watches: new Set<() => void>(), position: view };
  const at = { offset: view.offset, time: asLogTime(view.logTime + 9_000) };
  expect(entryAt(partition, { key, at }).entry).toBeNull();
  expect(entryAt(partition, { key, at: { ...at, isTimeUnlogged: true } }).entry?.value).toEqual(key);
});
