import { result } from '#wire';
import { type CommandState, type MultiKeyRead, type MultiKeyWrite } from '../data-type.js';
import { integerOf, isWord, withinProblem } from '../arguments.js';
import { reject } from '../effects.js';
import { distinct, elementResults, packed } from '../elements.js';
import { SET_ROW, atEnd, changeRow, elementsOf, rowOf } from '../row.js';
import { countedKeys, countedKeysProblem } from './counted-keys.js';
import { NOTHING, asType, typeProblem } from './typed-state.js';

type Combine = (sets: readonly (readonly Buffer[])[]) => Buffer[];

const namesOf = (members: readonly Buffer[]): Set<string> => new Set(members.map((one) => one.toString('latin1')));

const union: Combine = (sets) => distinct(sets.flat());

/** Members of the first set that are in each of the others, or in none. */
const filtered =
  (isIn: boolean): Combine =>
  ([first, ...others]) => {
    const names = others.map(namesOf);
    return first.filter((member) => names.every((set) => set.has(member.toString('latin1')) === isIn));
  };

const membersOf = (state: CommandState | null): Buffer[] => elementsOf(rowOf(SET_ROW, state));

const read = (combine: Combine): MultiKeyRead => ({
  usage: 'key…',
  keys: (args) => args,
  readAll: (states) => typeProblem(states, 'set') ?? result.set(elementResults(combine(states.map(membersOf)))),
});

/** The record's key is the destination. */
const store = (combine: Combine): MultiKeyWrite => ({
  usage: 'destination key…',
  keys: (args) => args,
  applyAll: ([, ...sources], _args, record) => {
    const problem = typeProblem(sources, 'set');
    if (problem !== null) return problem;
    const members = combine(sources.map(membersOf));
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
  sintercard: intersectionSize(['set'], (states) => filtered(true)(states.map(membersOf)).length),
  sunion: read(union),
  sinter: read(filtered(true)),
  sdiff: read(filtered(false)),
  sunionstore: store(union),
  sinterstore: store(filtered(true)),
  sdiffstore: store(filtered(false)),
};
