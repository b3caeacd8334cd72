import { expect, test } from '@jest/globals';
import { encodeOp, resultToJson } from '#wire';
import { TypedEntry, type Argument } from '../testing/typed-entry.js';
import { BUILT_IN_TYPES } from './built-in-types.js';
import { paddedBytesOf } from './growth.js';
import { scanWork } from './scan-work.js';

const times = <Item>(count: number, item: Item): Item[] => Array.from({ length: count }, () => item);
const words = (...given: readonly (string | number)[]): Buffer[] => given.map((word) => Buffer.from(String(word)));

const filled = () => {
  const entry = new TypedEntry(BUILT_IN_TYPES);
  const run = (key: string, name: string, ...args: readonly Argument[]): unknown => {
    const { value, message } = entry.applyTo(key, name, args);
    return value === null ? message : JSON.parse(resultToJson(value));
  };
  run('a', 'sadd', 'x', 'y', 'z');
  run('b', 'sadd', 'y');
  run('z', 'zadd', 0.1, 'x', 2, 'w');
  return { entry, run };
};

test('a set that is named many times is read once', () => {
  const { run } = filled();
  scanWork.bytes = 0;
  expect(run('a', 'sunion', ...times(1000, 'b'))).toEqual(['x', 'y', 'z']);
  expect(run('a', 'sinter', ...times(1000, 'a'), 'b')).toEqual(['y']);
  expect(run('a', 'sdiff', ...times(1000, 'b'))).toEqual(['x', 'z']);
  expect(run('a', 'sdiff', 'b', 'a')).toEqual([]);
  expect(run('a', 'zintercard', 1001, ...times(1000, 'z'))).toBe(1);
  expect(scanWork.bytes).toBeLessThan(1000);
});

test('each mention of a sorted set adds its weighted score, in the order of the keys', () => {
  const { run } = filled();
  run('sum', 'zunionstore', 4, 'z', 'a', 'z', 'z', 'weights', 1, 1e16, 3, -1e17);
  expect(run('sum', 'zmscore', 'x', 'w', 'y')).toEqual([0.1 + 1e16 + 0.1 * 3 + 0.1 * -1e17, 2 + 6 - 2e17, 1e16]);
  expect(run('z', 'zinter', 3, 'a', 'z')).toEqual(['x']);
  expect(run('z', 'zdiff', 3, 'a', 'a')).toEqual(['w']);
  expect(run('z', 'zdiff', 2, 'z')).toEqual([]);
});

test('bitop applies a repeated key by its operation, and pads short and missing ones', () => {
  const { entry, run } = filled();
  run('long', 'append', 'abc');
  run('short', 'append', '!');
  const made = (...args: readonly string[]): string => (run('k', 'bitop', ...args), entry.entry!.value.toString());
  expect(made('xor', 'long', 'short', 'long', 'short', 'long')).toBe('abc');
  expect(made('xor', 'long', 'long', 'short')).toBe('!\0\0');
  expect(made('and', 'long', 'short', 'long', 'short')).toBe('!\0\0');
  expect(made('and', 'long', 'none')).toBe('\0\0\0');
  expect(made('or', 'short', 'none', 'long', 'long')).toBe('abc');
});

test('a view leaves commands for the next request once the earlier ones have scanned enough', () => {
  const { entry } = filled();
  const refused = { key: entry.key, name: 'json.get', args: words(...times(20, '')) };
  entry.put(JSON.stringify('x'.repeat(1_000_000)));
  const codes = entry.view.readCommands(times(100, refused), entry.view.logTime).map(({ code }) => code);
  expect(codes).toEqual([...times(16, 'record-too-large'), ...times(84, 'request-too-large')]);
});

test.each([
  ['setrange', words(1000, 'x'), 1000],
  ['setbit', words(8000, 1), 1000],
  ['bitfield', words('get', 'u8', '#5000', 'set', 'u8', '#999', 1), 1000],
  ['setrange', words(2 ** 40, 'x'), 0],
  ['setrange', [], 0],
  ['append', words(1000), 0],
])('the padding of %s is known from its arguments', (name, args, bytes) => {
  expect(paddedBytesOf(encodeOp(name, args))).toBe(bytes);
});
