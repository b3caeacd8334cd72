import { result } from '#wire';
import { type CommandEffect, type CommandState, type MultiKeyWrite } from '../data-type.js';
import { isWord } from '../arguments.js';
import { reject, storedValueOf } from '../effects.js';
import { NOTHING } from './typed-state.js';

/** Returns the effect that stores a copy of the entry, with its expiry and types. */
const copyOf = (state: CommandState): CommandEffect => {
  const { expiresAt, dataType, contentType } = state;
  return { effect: 'put', value: storedValueOf(state), expiresAt, dataType, contentType };
};

const renamed = (onlyIfFree: boolean): MultiKeyWrite => ({
  usage: 'key newkey',
  keys: ([to]) => [to],
  applyAll: ([from, to], [key], record) => {
    if (from === null) return reject('unknown-entry', 'there is no entry to rename');
    const made = onlyIfFree ? result.yes(to === null) : result.ok;
    if (record.key.equals(key) || (onlyIfFree && to !== null)) return { effects: [NOTHING, NOTHING], result: made };
    return { effects: [{ effect: 'delete' }, copyOf(from)], result: made };
  },
});

const copy: MultiKeyWrite = {
  usage: 'source destination [REPLACE]',
  validate: ([to, word], { key }) => {
    if (key.equals(to)) return 'an entry is copied to another key';
    return word === undefined || isWord(word, 'replace') ? null : reject('syntax', 'after the key comes replace');
  },
  keys: ([to]) => [to],
  applyAll: ([from, to], [, replace]) => {
    const copies = from !== null && (to === null || replace !== undefined);
    return { effects: copies ? [NOTHING, copyOf(from)] : [NOTHING, NOTHING], result: result.yes(copies) };
  },
};

/** Takes apart `value (key value)…`: `from` 0 gives the values, 1 the keys. */
const everySecond = (args: readonly Buffer[], from: 0 | 1): Buffer[] => args.filter((_, i) => i % 2 === from);

const msetnx: MultiKeyWrite = {
  usage: '(key value)…',
  validate: (args) => (args.length % 2 === 1 ? null : 'msetnx takes a value, then keys and values in turn'),
  keys: (args) => everySecond(args, 1),
  applyAll: (states, args, { key }) => {
    const free = states.every((state) => state === null);
    const values = everySecond(args, 0);
    const keys = [key, ...everySecond(args, 1)];
    // If a key is given several times, its last value counts.
    const lastValues = new Map(keys.map((one, i) => [one.toString('latin1'), values[i]]));
    const valueOf = (one: Buffer): Buffer => lastValues.get(one.toString('latin1'))!;
    const effects = keys.map((one): CommandEffect =>
      free ? { effect: 'put', value: valueOf(one), dataType: '', contentType: null } : NOTHING,
    );
    return { effects, result: result.yes(free) };
  },
};

/** Multi-key commands on entries of any type. */
export const keyCommands = { rename: renamed(false), renamenx: renamed(true), copy, msetnx };
