import { expect, test } from '@jest/globals';
import { MapView } from '#maps';
import { encodeOp, type RecordInput } from '#wire';
import { BatchSource } from '../../../maps/src/testing/index.js';
import { IndexedTable } from '../projection/indexed-table.js';
import type { QueryOptions } from '../queries/query-types.js';
import { findRequestOf } from '../queries/query.js';
import { RangeCheck, type RangePart } from './range-check.js';
import { rangeConditionOf } from './range-condition.js';

const put = (key: string, row: unknown): RecordInput => ({
  key: Buffer.from(key),
  value: row === null ? null : Buffer.from(JSON.stringify(row)),
});

/** A partition whose rows are in the team `red` by default. */
const partitionWith = (records: readonly RecordInput[]) => {
  const [map, source] = [new MapView(), new BatchSource()];
  const table = new IndexedTable(map);
  const work = { parsed: 0 };
  table.declare([['team']], (_key, text) => (work.parsed++, { team: 'red', ...(JSON.parse(text) as object) }));
  for (let at = 0; at < records.length; at += 1000) map.applyBatches(source.records(records.slice(at, at + 1000)));
  while (table.fields!.buildStep());
  const where = { view: 'v', partitions: 1, time: table.logTime };
  const rangeOf = (options: QueryOptions) => {
    const request = findRequestOf(options);
    map.prepareScan(Infinity);
    const bounds = { ...request, ...where, bytesMax: Infinity, values: false };
    return rangeConditionOf('v', request, table.search({ ...request, kind: 'find', partitions: 1 }, bounds).page());
  };
  const check = (...parts: RangePart[]) => new RangeCheck(table, where, () => map.prepareScan(Infinity)).run(parts)!;
  return { rangeOf, check, work };
};

const INCR = encodeOp('incr', []);

test.each<[string, RecordInput, boolean]>([
  ['a row that enters', put('m/new', { team: 'red' }), true],
  ["a row that enters by its reader's default", put('m/new', {}), true],
  ['a row that leaves', put('m/ann', { team: 'blue' }), true],
  ['a row that is deleted', put('m/ann', null), true],
  ['a command on a key that the query may have', { key: Buffer.from('m/bob'), op: INCR }, true],
  ['a command without a key', { key: null, op: INCR }, true],
  ['a command on another key', { key: Buffer.from('other'), op: INCR }, false],
  ['a row of another team', put('m/bob', { team: 'green' }), false],
  ['the deletion of a missing row', put('m/new', null), false],
  ['a record without a key', { key: null, value: Buffer.from('{}') }, false],
])('a range waits for an earlier request only if that may change it: %s', (_what, record, isTouched) => {
  const { rangeOf, check } = partitionWith([put('m/ann', { team: 'red' }), put('m/bob', { team: 'blue' })]);
  const part = { ranges: [rangeOf({ where: { team: 'red' }, prefix: 'm/', limit: 0 })], records: [record] };
  expect(check(part, part).map(({ isUntouched }) => isUntouched)).toEqual([true, !isTouched]);
});

const MANY = Array.from({ length: 9000 }, (_, n) => put(`k${n}`, { n }));

test('a count and a first match are checked without parsing a row', () => {
  const { rangeOf, check, work } = partitionWith(MANY);
  const ranges = [
    rangeOf({ where: { team: 'red' }, limit: 0 }),
    rangeOf({ where: { team: 'red' }, limit: 1, total: false }),
  ];
  work.parsed = 0;
  expect(check({ ranges, records: [] })[0].shares).toEqual([
    { digest: ranges[0].digest, total: MANY.length },
    { digest: ranges[1].digest, total: 0 },
  ]);
  expect(work.parsed).toBe(0);
});

test("the requests beyond a check's work are left for the next round", () => {
  const { rangeOf, check, work } = partitionWith(MANY);
  const part = { ranges: [rangeOf({ where: { n: 7 } })], records: [] };
  work.parsed = 0;
  const checked = check(...Array.from({ length: 100 }, () => part));
  expect(checked.findLastIndex(({ isUntouched }) => isUntouched)).toBe(4);
  expect([checked[5].shares, work.parsed]).toEqual([[], 5 * MANY.length]);
});
