import { result } from '#wire';
import { type CommandState, type MultiKeyRead, type MultiKeyWrite } from '../data-type.js';
import { integerOf, isWord, withinProblem } from '../arguments.js';
import { reject } from '../effects.js';
import { distinct, elementResults, packed } from '../elements.js';
import { SET_ROW, atEnd, changeRow, elementsOf, rowOf } from '../row.js';
import { countedKeys, countedKeysProblem } from './counted-keys.js';
import { NOTHING, asType, typeProblem } from './typed-state.js';

type Combine = (sets: readonly (CommandState | null)[]) => Buffer[];

const membersOf = (state: CommandState | null): Buffer[] => elementsOf(rowOf(SET_ROW, state));

const union: Combine = (sets) => distinct([...new Set(sets)].flatMap(membersOf));

/** Members of the first set that are in each of the others, or in none. It reads one other set at a time. */
const filtered =
  (isIn: boolean): Combine =>
  ([first, ...others]) => {
    const kept = new Map(membersOf(first).map((member) => [member.toString('latin1'), member]));
    for (const other of new Set(others)) {
      if (kept.size === 0) break;
      const names = new Set(membersOf(other).map((member) => member.toString('latin1')));
      for (const name of isIn ? kept.keys() : names) if (!isIn || !names.has(name)) kept.delete(name);
    }
    return [...kept.values()];
  };

const read = (combine: Combine): MultiKeyRead => ({
  usage: 'key…',
  keys: (args) => args,
  readAll: (states) => typeProblem(states, 'set') ?? result.set(elementResults(combine(states))),
});

/** The record's key is the destination. */
const store = (combine: Combine): MultiKeyWrite => ({
  usage: 'destination key…',
  keys: (args) => args,
  applyAll: ([, ...sources], _args, record) => {
    const problem = typeProblem(sources, 'set');
    if (problem !== null) return problem;
    const members = combine(sources);
    const row = rowOf(SET_ROW, null);
    const count = members.length;
    const edits = [atEnd(row, packed(members))];
    const effect = asType(changeRow(null, record, row, { count, edits, answer: result.none }), 'set');
    return { effects: [effect, ...sources.map(() => NOTHING)], result: result.integer(count) };
  },
});

/** Counts the members that are in all collections. The record's key is the first of the keys. */
export const intersectionSize = (
  types: readonly string[],
  sizeOf: (states: readonly (CommandState | null)[]) => number,
): MultiKeyRead => ({
  usage: 'numkeys key… [LIMIT limit]',
  validate: (args) => {
    const problem = countedKeysProblem(args, 1);
    const [word, limit, ...more] = countedKeys(args, 1).options;
    if (problem !== null || word === undefined) return problem;
    return isWord(word, 'limit') && limit !== undefined && more.length === 0
      ? withinProblem(limit, 'limit', 0)
      : reject('syntax', 'after the keys comes limit and a number');
  },
  keys: (args) => countedKeys(args, 1).keys,
  readAll: (states, args) => {
    const [, limit] = countedKeys(args, 1).options;
    const max = (limit === undefined ? 0 : integerOf(limit)!) || Infinity;
    return typeProblem(states, ...types) ?? result.integer(Math.min(max, sizeOf(states)));
  },
});

export const setAlgebra = {
  sintercard: intersectionSize(['set'], (states) => filtered(true)(states).length),
  sunion: read(union),
  sinter: read(filtered(true)),
  sdiff: read(filtered(false)),
  sunionstore: store(union),
  sinterstore: store(filtered(true)),
  sdiffstore: store(filtered(false)),
};
