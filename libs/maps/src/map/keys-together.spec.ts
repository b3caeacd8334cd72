import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { ByteWriter, SLOTS, asLogTime, hashKey, type LogTime } from '#kernel';
import { readAllFound, type RecordInput } from '#wire';
import { MapView, type MapViewOptions } from './map-view.js';
import { BatchSource } from '../testing/index.js';

const viewOf = (records: readonly RecordInput[], options: MapViewOptions = {}): MapView => {
  const view = new MapView(options);
  const source = new BatchSource();
  for (const record of records) view.applyBatches(source.records([record]));
  return view;
};

const getMany = (view: MapView, keys: readonly Buffer[], time: LogTime = view.logTime, bytesMax = 1e9) => {
  const writer = new ByteWriter(1);
  view.writeFound(keys, time, bytesMax, writer);
  return readAllFound(writer.finish(), keys.length);
};

const getEach = (view: MapView, keys: readonly Buffer[], time: LogTime = view.logTime) =>
  keys.map((key) => {
    const entry = view.get(key, time);
    if (entry === null) return null;
    const { key: _key, ...rest } = entry;
    return rest;
  });

const contentType = (name: string) => [{ name: 'content-type', value: Buffer.from(name) }];

describe('reading several keys at once', () => {
  test('returns the same entries as single reads, in order, also for absent and repeated keys', async () => {
    const key = fc.integer({ min: 0, max: 400 }).map((n) => Buffer.from(`key-${n}`));
    const record: fc.Arbitrary<RecordInput> = fc.record(
      {
        key,
        value: fc.option(
          fc.uint8Array({ maxLength: 700 }).map((bytes) => Buffer.from(bytes)),
          { freq: 5 },
        ),
        ttlMs: fc.integer({ min: 0, max: 2000 }),
        headers: fc.constantFrom('text/plain', 'application/json').map(contentType),
      },
      { requiredKeys: ['key', 'value'] },
    );
    await fc.assert(
      fc.property(
        fc.array(record, { maxLength: 200 }),
        fc.array(key, { maxLength: 100 }),
        fc.constantFrom(null, 500),
        fc.integer({ min: 0, max: 3000 }),
        (records, keys, maxIdleMs, later) => {
          const view = viewOf(records, { maxIdleMs });
          const time = asLogTime(view.logTime + later);
          expect(getMany(view, keys, time)).toEqual(getEach(view, keys, time));
        },
      ),
      { numRuns: 60 },
    );
  });

  test('returns values of any size, including those that have their own chunk', () => {
    const sizes = [0, 1, 100, 511, 512, 513, 30_000, 33_000, 300_000];
    const view = viewOf(sizes.map((size) => ({ key: Buffer.from(`${size}`), value: Buffer.alloc(size, size) })));
    const keys = sizes.map((size) => Buffer.from(`${size}`));
    expect(getMany(view, keys).map((entry) => entry?.value.length)).toEqual(sizes);
    expect(getMany(view, keys)).toEqual(getEach(view, keys));
  });

  test('distinguishes keys with the same hash', () => {
    const [first, second] = ['k8312', 'k201076'].map((key) => Buffer.from(key));
    expect(hashKey(first)).toBe(hashKey(second));
    const valuesWhenStored = (...stored: Buffer[]) =>
      getMany(viewOf(stored.map((key) => ({ key, value: key }))), [first, second]).map((entry) => entry?.value);
    expect(valuesWhenStored(first, second)).toEqual([first, second]);
    expect(valuesWhenStored(second, first)).toEqual([first, second]);
    expect(valuesWhenStored(first)).toEqual([first, undefined]);
    expect(valuesWhenStored(second)).toEqual([undefined, second]);
  });

  test('returns content types, also beyond the number that can be interned', () => {
    const records = Array.from({ length: 1100 }, (_, n) => ({
      key: Buffer.from(`k${n}`),
      value: Buffer.from('v'),
      headers: contentType(`type/${n}`),
    }));
    const source = new BatchSource();
    const view = new MapView();
    view.applyBatches(source.records(records));
    const keys = [0, 1, 1000, 1099].map((n) => Buffer.from(`k${n}`));
    expect(getMany(view, keys).map((entry) => entry?.contentType)).toEqual([
      'type/0',
      'type/1',
      'type/1000',
      'type/1099',
    ]);
  });

  test('stops at the byte limit, but always returns the first entry', () => {
    const keys = Array.from({ length: 50 }, (_, n) => Buffer.from(`key-${n}`));
    const view = viewOf(keys.map((key) => ({ key, value: Buffer.alloc(1000) })));
    const answered = (bytesMax: number) =>
      getMany(view, keys, view.logTime, bytesMax).map((entry) => entry !== undefined);
    expect(answered(1)).toEqual(keys.map((_, i) => i < 1));
    expect(answered(10_000)).toEqual(keys.map((_, i) => i < 10));
  });

  test('returns null for every key of an empty view', () => {
    const keys = Array.from({ length: SLOTS }, (_, n) => Buffer.from(`key-${n}`));
    expect(getMany(new MapView(), keys, asLogTime(0))).toEqual(keys.map(() => null));
    expect(getMany(new MapView(), [], asLogTime(0))).toEqual([]);
  });
});
