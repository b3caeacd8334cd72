import { expect, test } from '@jest/globals';
import { LEVEL_OF } from '#kernel';
import { TypedEntry } from '../testing/typed-entry.js';
import { BUILT_IN_TYPES } from './built-in-types.js';
import { commandsOfCollection } from './collection-commands.js';

const numbers = Array.from({ length: 3000 }, (_, n) => n);
const text = 'x'.repeat(200);

test.each([
  ['hash', 'hset', numbers.flatMap((n) => [`field ${n}`, text])],
  ['list', 'rpush', numbers.map((n) => `${text}${n % 7}`)],
  ['set', 'sadd', numbers.map((n) => `${text}${n}`)],
  ['sorted-set', 'zadd', ['inf', 'a', '-inf', 'b', '1e-7', 'c', ...numbers.flatMap((n) => [n / 3, `${text}${n}`])]],
])('a %s is rebuilt by commands that each fit in a record', (type, name, args) => {
  const original = new TypedEntry(BUILT_IN_TYPES);
  original.run(name, ...args);
  const { value } = original.entry!;
  const commands = commandsOfCollection(type, value)!;
  expect(commands.length).toBeGreaterThan(1);
  const rebuilt = new TypedEntry(BUILT_IN_TYPES);
  for (const command of commands) {
    expect(command.args.reduce((sum, { length }) => sum + length, 0)).toBeLessThan(300_000);
    rebuilt.run(command.name, ...command.args);
  }
  expect(rebuilt.entry!.value.equals(value)).toBe(true);
});

test('a stream is rebuilt with its last id and its counters', () => {
  const [original, rebuilt] = [new TypedEntry(BUILT_IN_TYPES), new TypedEntry(BUILT_IN_TYPES)];
  original.level = rebuilt.level = LEVEL_OF.largeStreams;
  for (const id of ['1-1', '2-18446744073709551615', '3-0']) original.run('xadd', id, 'f', text);
  original.run('xdel', '3-0');
  const { value } = original.entry!;
  for (const { name, args } of commandsOfCollection('stream', value)!) rebuilt.run(name, ...args);
  expect(rebuilt.entry!.value).toEqual(value);
});

test('types that are not collections have no rebuild commands', () => {
  expect(commandsOfCollection('json', Buffer.from('{}'))).toBeNull();
  expect(commandsOfCollection('toString', Buffer.from('{}'))).toBeNull();
});
