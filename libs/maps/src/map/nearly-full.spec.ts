import { expect, test } from '@jest/globals';
import { encodeOp } from '#wire';
import { BatchSource } from '../testing/batch-source.js';
import { BUILT_IN_TYPES } from '../types/built-in-types.js';
import { MapView } from './map-view.js';

test('an entry that commands grow past 80 percent of its limit is reported once, and a large put is not', () => {
  const reported: [string, number][] = [];
  const onNearlyFull = (key: Buffer, bytes: number): void => void reported.push([key.toString(), bytes]);
  const view = new MapView({ dataTypes: BUILT_IN_TYPES, onNearlyFull });
  const source = new BatchSource();
  const element = Buffer.alloc(100_000);
  const run = (name: string, key: string, ...args: readonly Buffer[]): void =>
    view.applyBatches(source.records([{ key: Buffer.from(key), op: encodeOp(name, args) }]));
  view.applyBatches(source.records([{ key: Buffer.from('file'), value: Buffer.alloc(1_000_000) }]));
  for (let i = 0; i < 10; i++) run('rpush', 'queue', element);
  expect(reported).toEqual([['queue', expect.any(Number)]]);
  expect(reported[0][1]).toBeGreaterThan(0.8 * 1024 * 1024);
  for (let i = 0; i < 5; i++) run('lpop', 'queue');
  for (let i = 0; i < 5; i++) run('rpush', 'queue', element);
  expect(reported).toHaveLength(2);
});
