import { expect, test } from '@jest/globals';
import { encodeOp, type RecordInput } from '#wire';
import { WorstCost, costOf, sizedKeysOf } from './command-costs.js';

const STORED = new Map(Object.entries({ large: 1000, other: 500, small: 10 }));

/** Each line has a command, the key of its record, and its arguments. */
const recordsOf = (lines: readonly string[]): RecordInput[] =>
  lines.map((line) => {
    const [name, key, ...args] = line.split(' ').map((word) => Buffer.from(word));
    return { key, op: encodeOp(name.toString(), args) };
  });

test.each<[string[], number]>([
  [['copy large a', 'copy a b', 'copy small c'], 2010],
  [['copy large a replace', 'copy large a replace'], 1000],
  [['rename large a', 'copy a b'], 1001],
  [['append a 12345', 'copy a b'], 5],
  [['setrange a 5000 x', 'copy a b', 'setrange large 900 x'], 10_000],
  [['sunionstore a large other large'], 1500],
  [['sinterstore a large small', 'sdiffstore b other large', 'bitop c or small other'], 1010],
  [['sunionstore a large other', 'sunionstore b a large other', 'sunionstore c a b'], 4520],
])('%j adds at most %d bytes', (lines, bytes) => {
  expect(costOf(recordsOf(lines), STORED).growthBytes).toBe(bytes);
});

test.each<[string[], number]>([
  [['setbit large 1 1', 'setbit other 1 1'], 0],
  [['setbit large 1 1', 'setbit large 2 1', 'setbit large 3 1'], 2000],
  [['json.set large /a 1', 'json.get large'], 64_000],
  [['lrem large 1 x', 'lrem large 1 x', 'bitcount other 0 1', 'bitcount other 0 1'], 1500],
  [['lpos large x', 'linsert large before x y', 'lpos large z'], 2000],
])('%j repeats the work of %d bytes', (lines, bytes) => {
  expect(costOf(recordsOf(lines), STORED).workBytes).toBe(bytes);
});

test('ordinary commands need no sizes', () => {
  const records = recordsOf(['hset a f v', 'hset a g v', 'append b x', 'append c x']);
  const worst = new WorstCost();
  for (const record of records) worst.add(record);
  expect(worst).toMatchObject({ growthBytes: 0, workBytes: 0 });
  expect([...sizedKeysOf(records)]).toEqual(['b', 'c']);
});
