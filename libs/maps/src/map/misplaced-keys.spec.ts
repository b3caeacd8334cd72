import { expect, test } from '@jest/globals';
import { hiddenKey, partitionOf } from '#kernel';
import { BatchSource } from '../testing/index.js';
import { MapView } from './map-view.js';

const VALUE = Buffer.from('1');

test.each([2, 7, 1024])('a view of one of %d partitions knows exactly whether it has a misplaced key', (partitions) => {
  const [view, source] = [new MapView({ partitions }), new BatchSource()];
  const write = (key: Buffer, value: Buffer | null): void => view.applyBatches(source.records([{ key, value }]));
  const misplaced = (): Buffer | null => view.misplacedKey(1, { entries: Infinity });
  for (let n = 0; n < 2000; n++) {
    const key = Buffer.from(`key-${n}`);
    const isOwn = partitionOf(key, partitions) === 1;
    write(key, VALUE);
    write(key, VALUE);
    // A hidden key is in the partition of its owner, whatever its own hash.
    if (isOwn) write(hiddenKey('position', key), VALUE);
    expect(misplaced()).toEqual(isOwn ? null : key);
    if (!isOwn) write(key, null);
  }
  expect(misplaced()).toBeNull();
});

test('the search of a loaded view goes on where its budget has run out', () => {
  const view = new MapView({ partitions: 2 });
  const keys = Array.from({ length: 2000 }, (_, n) => Buffer.from(`key-${n}`));
  const [stray] = keys.filter((key) => partitionOf(key, 2) === 0);
  const own = keys.filter((key) => partitionOf(key, 2) === 1);
  view.applyBatches(new BatchSource().records([...own, stray].map((key) => ({ key, value: VALUE }))));
  const found = Array.from({ length: 256 }, () => view.misplacedKey(1, { entries: 1 }));
  expect([found[0], found.at(-1)]).toEqual([null, stray]);
});
