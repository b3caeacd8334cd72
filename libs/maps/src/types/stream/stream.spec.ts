import { expect, test } from '@jest/globals';
import { LEVEL_OF } from '#kernel';
import { levelOfCommand } from '../built-in-types.js';
import { blocksOf } from '../../state/view-state.js';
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

test('maxlen and minid trim the oldest entries, and below level 5 an approximate maxlen keeps about 64 kB', () => {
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

const HIGHEST = '18446744073709551615';

const largeStream = (): TypedEntry => Object.assign(new TypedEntry([streamType]), { level: LEVEL_OF.largeStreams });

test('approximate trimming keeps all that was asked for, and removes no more than its limit', () => {
  const e = largeStream();
  for (let i = 1; i <= 40; i++) e.run('xadd', 'maxlen', '~', 30, `${i}-0`, 'f', 'x'.repeat(70_000));
  expect([e.run('xlen'), e.run('xtrim', 'minid', '~', 1), e.run('xtrim', 'minid', '~', 15)]).toEqual([30, 0, 4]);
  expect([e.run('xtrim', 'maxlen', '~', 0, 'limit', 6), e.run('xlen')]).toEqual([6, 20]);
  expect(e.run('xtrim', 'maxlen', '~', 0, 'limit', -1)).toBe('bad-request');
  expect([e.run('xadd', 'maxlen', '~', 0, '41-0', 'f', 'v'), e.run('xlen')]).toEqual(['41-0', 0]);
});

test('a stream holds 16 MiB, and a reader who is that far behind gets it in parts', () => {
  const e = largeStream();
  const value = Buffer.alloc(1_000_000, 'x');
  for (let i = 1; i <= 16; i++) expect(e.run('xadd', i, 'f', value)).toBe(`${i}-0`);
  expect([e.run('xadd', 17, 'f', value), e.run('xlen')]).toEqual(['record-too-large', 16]);
  expect((e.run('xread', '2-0') as [string][]).map(([id]) => id)).toEqual(['3-0', '4-0', '5-0']);
  expect(e.run('xadd', 'maxlen', 16, 17, 'f', value)).toBe('17-0');
});

test('a full stream refuses an entry rather than trim below what `~` asks for', () => {
  const e = largeStream();
  const value = Buffer.alloc(1_000_000, 'x');
  for (let i = 1; i <= 16; i++) expect(e.run('xadd', 'maxlen', '~', 100, i, 'f', value)).toBe(`${i}-0`);
  expect([e.run('xadd', 'maxlen', '~', 100, 17, 'f', value), e.run('xlen')]).toEqual(['record-too-large', 16]);
});

test('adding an entry and trimming one makes two new blocks, and shares all others', () => {
  const e = largeStream();
  const blocks = (): readonly unknown[] => blocksOf(e.entry!)!.blocks;
  for (let i = 1; i <= 2000; i++) e.apply('xadd', [i, 'f', 'x'.repeat(100)]);
  const before = new Set(blocks());
  e.run('xadd', 'maxlen', '~', 2000, '*', 'f', 'v');
  expect(before.size).toBeGreaterThan(50);
  expect(blocks().filter((block) => !before.has(block))).toHaveLength(2);
});

test('both parts of an id have 64 bits', () => {
  const e = largeStream();
  expect(e.run('xadd', `5000000000000000000-${HIGHEST}`, 'f', 1)).toBe(`5000000000000000000-${HIGHEST}`);
  expect(e.run('xadd', '5000000000000000000-*', 'f', 2)).toBe('bad-request');
  expect(e.run('xadd', '*', 'f', 2)).toBe('5000000000000000001-0');
  expect(e.run('xadd', `${HIGHEST}-${HIGHEST}`, 'f', 3)).toBe(`${HIGHEST}-${HIGHEST}`);
  expect(e.run('xadd', '*', 'f', 4)).toBe('bad-request');
  expect(e.run('xrange', '(5000000000000000000', `(${HIGHEST}-${HIGHEST}`)).toHaveLength(2);
  expect(e.problem('xrange', '-', '18446744073709551616')).toBe('bad-request');
});

test('below level 5, long ids are refused and a stream stays in the first version of its format, within 1 MiB', () => {
  const e = Object.assign(new TypedEntry([streamType]), { level: LEVEL_OF.largeCollections });
  const level = (name: string, ...args: string[]): number =>
    levelOfCommand(
      name,
      args.map((arg) => Buffer.from(arg)),
    );
  expect([
    level('xadd', '1-1', 'f', 'v'),
    level('xadd', `1-${HIGHEST}`, 'f', 'v'),
    level('xrange', '-', HIGHEST),
  ]).toEqual([3, 5, 5]);
  expect([e.run('xadd', HIGHEST, 'f', 'v'), e.run('xadd', 'minid', HIGHEST, 1, 'f', 'v')]).toEqual([
    'bad-request',
    'bad-request',
  ]);
  expect([1, 2].map((id) => e.run('xadd', id, 'f', Buffer.alloc(600_000)))).toEqual(['1-0', 'record-too-large']);
  expect([e.run('xdel', 1, HIGHEST), e.run('xdel', 1), e.run('xadd', '2-3', 'f', 'v')]).toEqual([
    'bad-request',
    1,
    '2-3',
  ]);
  const id = '02000000000000000300000000000000';
  expect(e.entry!.value.toString('hex')).toBe(`01${id}02000000000000000100000015000000${id}0201660176`);
});

test('xsetid sets the head of a stream, but not to values that its entries contradict', () => {
  const e = largeStream();
  expect(e.run('xsetid', '1-0')).toBe('unknown-entry');
  for (const id of ['1-0', '2-0', '3-0']) e.run('xadd', id, 'f', 'v');
  e.run('xdel', '3-0', '1-0');
  for (const args of [['2-5'], ['1-0', 'maxdeletedid', '1-0'], ['9-0', 'entriesadded', 0]])
    expect(e.run('xsetid', ...args)).toBe('bad-request');
  expect(e.run('xsetid', '9-0', 'entriesadded', 7)).toBe(true);
  const entry = ['2-0', ['f', 'v']];
  expect(e.run('xinfo')).toEqual([1, '9-0', 7, entry, entry, '3-0']);
});
