import { expect, test } from '@jest/globals';
import { LEVEL_OF, asLogTime } from '#kernel';
import { encodeOp } from '#wire';
import { TypedEntry } from '../testing/typed-entry.js';
import { BUILT_IN_COMMANDS, BUILT_IN_TYPES, flaggedCommand, levelOfCommand } from './built-in-types.js';
import { EntryCopies } from './steps/entry-copies.js';

const MIB = 1024 * 1024;
const BEFORE = LEVEL_OF.largeValues - 1;
const entryAt = (level: number, recordBytesMax = 2 * MIB): TypedEntry =>
  Object.assign(new TypedEntry(BUILT_IN_TYPES), { level, recordBytesMax });
const words = (...given: readonly (string | number)[]): Buffer[] => given.map((word) => Buffer.from(String(word)));

const GROWING = [
  ['append', (bytes: number) => [Buffer.alloc(bytes)]],
  ['setrange', (bytes: number) => [bytes - 1, 'x']],
  ['setbit', (bytes: number) => [bytes * 8 - 1, 1]],
  ['bitfield', (bytes: number) => ['set', 'u8', `#${bytes - 1}`, 1]],
  ['json.set', (bytes: number) => ['', JSON.stringify('x'.repeat(bytes - 2))]],
] as const;

test.each(GROWING)('%s makes a value up to the limit in its record, and of 1 MiB without one', (name, argsFor) => {
  const entry = entryAt(LEVEL_OF.largeValues);
  expect(entry.apply(name, argsFor(2 * MIB + 1)).message).toMatch(/the limit is 2097152 \(--record-bytes-max\)$/);
  expect([entry.apply(name, argsFor(2 * MIB)).ok, entry.entry!.value.length]).toEqual([true, 2 * MIB]);
  expect([MIB + 1, MIB].map((bytes) => entryAt(BEFORE).apply(name, argsFor(bytes)).ok)).toEqual([false, true]);
});

test('a bit beyond 1 MiB needs the level, and a record without the flag that only reads one writes nothing', () => {
  const levels = [8 * MIB - 1, 8 * MIB].flatMap((at) => [
    levelOfCommand('getbit', words(at)),
    levelOfCommand('bitfield', words('get', 'u1', at)),
  ]);
  expect(levels).toEqual([1, 1, LEVEL_OF.largeValues, LEVEL_OF.largeValues]);
  expect(entryAt(BEFORE).run('bitfield', 'set', 'u1', 0, 1, 'get', 'u1', 8 * MIB)).toBe('index-out-of-range');
});

test('a result may be as long as the largest value only if its record has the flag', () => {
  const taken = [BEFORE, LEVEL_OF.largeValues].map((level) => {
    const entry = entryAt(level);
    entry.put('x'.repeat(9 * MIB));
    return entry.apply('getdel').code;
  });
  expect(taken).toEqual(['record-too-large', '']);
});

test('commands that compute no long value have the same bytes from senders with different limits', () => {
  for (const name of ['incrby', 'hset', 'xadd', 'set', 'rename', 'put-if', 'guard', 'steps']) {
    const [one, other] = [MIB, 2 * MIB].map((limit) => flaggedCommand(encodeOp(name, []), LEVEL_OF.largeValues, limit));
    expect(one).toEqual(other);
  }
});

test("a script's put of more than 1 MiB is rejected while a node would not apply it", () => {
  const codes = [BEFORE, LEVEL_OF.largeValues].map((level) => {
    const copies = new EntryCopies(BUILT_IN_COMMANDS, asLogTime(0), null, level);
    const key = Buffer.from('k');
    copies.add(key, null, 0);
    return copies.apply({ key, value: Buffer.alloc(MIB + 1) }).code;
  });
  expect(codes).toEqual(['record-too-large', '']);
});
