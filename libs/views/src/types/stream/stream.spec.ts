import { expect, test } from '@jest/globals';
import { dataTypeConformance } from '../../testing/data-type.conformance.js';
import { TypedEntry } from '../../testing/typed-entry.js';
import { streamType } from './stream.js';

dataTypeConformance(streamType, ['1-1', '5-*', '*', '*7', '-', '+', 'maxlen', 'minid', '~', '=', 'count', 'limit']);

test('ids rise, whatever the clock says', () => {
  const e = new TypedEntry([streamType]);
  e.source.logTime = 5000;
  expect(e.run('xadd', '*', 'f', 1)).toBe('5000-0');
  expect(e.run('xadd', '*', 'f', 2)).toBe('5000-1');
  expect(e.run('xadd', '*4000', 'f', 3)).toBe('5000-2');
  expect(e.run('xadd', '*6000', 'f', 4)).toBe('6000-0');
  expect(e.run('xadd', '6000-0', 'f', 5)).toBe('bad-request');
  expect(e.run('xadd', '6000-*', 'f', 6)).toBe('6000-1');
  expect(e.run('xrange', '(5000-1', '6000-0')).toEqual([
    ['5000-2', ['f', '3']],
    ['6000-0', ['f', '4']],
  ]);
});

test('a bound without a sequence number means the first id at the start and the last at the end, also if exclusive', () => {
  const e = new TypedEntry([streamType]);
  for (const id of ['4-1', '5-0', '5-1', '6-0']) e.run('xadd', id, 'f', 'v');
  const ids = (name: string, from: string, to: string): string[] =>
    (e.run(name, from, to) as [string][]).map(([id]) => id);
  expect(ids('xrange', '5', '5')).toEqual(['5-0', '5-1']);
  expect(ids('xrange', '(5', '+')).toEqual(['5-1', '6-0']);
  expect(ids('xrange', '-', '(5')).toEqual(['4-1', '5-0', '5-1']);
  expect(ids('xrevrange', '+', '(5')).toEqual(['6-0', '5-1']);
  expect(ids('xrevrange', '(5', '-')).toEqual(['5-1', '5-0', '4-1']);
});

test('maxlen and minid trim the oldest entries, and an approximate maxlen keeps about 64 kB', () => {
  const e = new TypedEntry([streamType]);
  for (let i = 1; i <= 10; i++) e.run('xadd', 'maxlen', 4, `${i}-0`, 'f', i);
  expect([e.run('xlen'), e.run('xtrim', 'minid', 9)]).toEqual([4, 2]);
  for (let i = 11; i <= 200; i++) e.run('xadd', 'maxlen', '~', 10_000, `${i}-0`, 'f', 'x'.repeat(1000));
  expect(e.run('xlen')).toBe(63);
  expect(e.run('xrevrange', '+', '-', 'count', 1)).toEqual([['200-0', ['f', 'x'.repeat(1000)]]]);
});

test('an emptied stream still rejects ids that were used before', () => {
  const e = new TypedEntry([streamType]);
  e.run('xadd', '7-0', 'f', 'v');
  expect([e.run('xdel', '7-0', '8-0'), e.run('xlen')]).toEqual([1, 0]);
  expect(e.run('xadd', '7-0', 'f', 'v')).toBe('bad-request');
});
