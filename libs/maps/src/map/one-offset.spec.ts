import { describe, expect, test } from '@jest/globals';
import { SLOTS, asLogTime, asOffset } from '#kernel';
import { MapView } from './map-view.js';

describe('entries that were written at one offset', () => {
  test('leave the digest with their own checksums when they are replaced or removed', () => {
    const view = new MapView();
    const set = (key: string, value: string | null, offset: number): void =>
      view.set(Buffer.from(key), value === null ? null : { value: Buffer.from(value), isComputed: true }, {
        offset: asOffset(offset),
        logTime: asLogTime(1),
      });
    for (const key of ['a', 'b', 'c']) set(key, `first ${key}`, 1);
    set('a', null, 2);
    set('b', 'second', 2);
    expect([...Array(SLOTS).keys()].filter((slot) => !view.matchesDigest(slot))).toEqual([]);
  });
});
