import { deepStrictEqual, strictEqual } from 'node:assert/strict';
import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asLogTime, asOffset } from '#kernel';
import { ALSO, PUT_IF, encodeConditionalOp, encodeOp, flaggedOp, type RecordInput } from '#wire';
import { BatchSource } from '../testing/batch-source.js';
import { BUILT_IN_TYPES, otherKeysOf } from '../types/built-in-types.js';
import { MapView, type MapViewOptions } from './map-view.js';

const key = fc.constantFrom('a', 'b', 'c', 'd');
const recordsOf = (name: string, own: string, ...words: string[]): RecordInput[] => {
  const args = words.map((word) => Buffer.from(word));
  const others = otherKeysOf(name, args).map((other) => ({ key: other, op: encodeOp(ALSO, []) }));
  return [...others, { key: Buffer.from(own), op: flaggedOp(encodeOp(name, args), 6) }];
};
const COMMANDS = [
  ['incrby', '1'],
  ['append', 'x'],
  ['rpush', 'x', 'y'],
  ['lpop'],
  ['lset', '1', 'z'],
  ['sadd', 'x'],
  ['hincrby', 'f', '1'],
  ['touch'],
  ['persist'],
  ['expire', '0'],
  ['expire', '0', 'nx'],
  ['expire', '15'],
];
const write: fc.Arbitrary<readonly RecordInput[]> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc
      .tuple(key, fc.constantFrom(...COMMANDS))
      .map(([own, [name, ...args]]) => recordsOf(name, own, ...args)),
  },
  fc.tuple(key, key, fc.constantFrom('rename', 'rpoplpush')).map(([own, other, name]) => recordsOf(name, own, other)),
  fc
    .tuple(key, fc.constantFrom('1', 'text', 'long'.repeat(20), null), fc.constantFrom(undefined, undefined, 0, 15))
    .map(([own, value, ttlMs]) => [
      { key: Buffer.from(own), value: value === null ? null : Buffer.from(value), ttlMs },
    ]),
  fc
    .tuple(key, fc.integer({ min: 1, max: 12 }))
    .map(([own, offset]) => [
      { key: Buffer.from(own), value: Buffer.from('2'), op: encodeConditionalOp(PUT_IF, { kind: 'offset', offset }) },
    ]),
  fc.constant([{ value: Buffer.from('event') }]),
);
const batches = fc.array(fc.array(write, { minLength: 1, maxLength: 8, size: 'max' }), { maxLength: 6, size: 'max' });

test.each<MapViewOptions>([{}, { defaultTtlMs: 25 }, { maxEntries: 2 }, { maxBytes: 200, maxIdleMs: 25 }])(
  'a trial foretells exactly which commands fail, and changes nothing, in a view with %j',
  async (options) => {
    const codes = new Set<string>();
    const property = fc.property(batches, (all) => {
      const view = new MapView({ ...options, dataTypes: BUILT_IN_TYPES });
      const source = new BatchSource();
      for (const records of all.map((writes) => writes.flat())) {
        const { digest, offset } = view;
        const foretold = view.tryWrites(records, asLogTime((source.logTime += 10)));
        strictEqual(view.digest, digest);
        view.applyBatches(source.records(records));
        const results = view.results({ firstOffset: asOffset(offset + 1), lastOffset: view.offset });
        deepStrictEqual(
          foretold,
          results.flatMap(({ ok, code, message }, index) => (ok ? [] : [{ index, code, message }])),
        );
        for (const { code } of foretold) codes.add(code);
      }
    });
    await fc.assert(property, { numRuns: 150 });
    expect([...codes]).toEqual(expect.arrayContaining(['wrong-type', 'condition-failed']));
    expect([...codes].filter((code) => code === 'unknown-command' || code === 'internal')).toEqual([]);
  },
);
