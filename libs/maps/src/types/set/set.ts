import { result } from '#wire';
import { type DataType, type Read, type Write } from '../data-type.js';
import { integerOf } from '../arguments.js';
import { answer } from '../effects.js';
import { distinct, elementAt, elementResults, packed } from '../elements.js';
import { REPEATED_MIN, chosenOf, randomProblem } from '../random-choice.js';
import { SET_ROW, changeRow, elementsOf, placesAt, placesOf, readAt, rowOf, type Edit } from '../row.js';

const sadd: Write = {
  usage: 'key member…',
  apply: (state, args, record) => {
    const row = rowOf(SET_ROW, state);
    const members = distinct(args);
    const edits: Edit[] = [];
    for (const [i, { block, from, to }] of placesOf(row, members).entries())
      if (from === to) edits.push({ block, from, to, insert: packed([members[i]]) });
    const added = edits.length;
    if (added === 0) return answer(result.integer(0));
    return changeRow(state, record, row, { count: row.count + added, edits, answer: result.integer(added) });
  },
};

const srem: Write = {
  usage: 'key member…',
  apply: (state, args, record) => {
    const row = rowOf(SET_ROW, state);
    const edits = placesOf(row, distinct(args))
      .filter(({ from, to }) => from < to)
      .map((place) => ({ ...place, insert: null }));
    const removed = edits.length;
    if (removed === 0) return answer(result.integer(0));
    return changeRow(state, record, row, { count: row.count - removed, edits, answer: result.integer(removed) });
  },
};

const sismember: Read = {
  usage: 'key member',
  read: (state, members) => {
    const [{ from, to }] = placesOf(rowOf(SET_ROW, state), members);
    return result.yes(from < to);
  },
};

const smismember: Read = {
  usage: 'key member…',
  read: (state, members) =>
    result.list(placesOf(rowOf(SET_ROW, state), members).map(({ from, to }) => result.yes(from < to))),
};

const smembers: Read = {
  usage: 'key',
  read: (state) => result.set(elementResults(elementsOf(rowOf(SET_ROW, state)))),
};

const scard: Read = {
  usage: 'key',
  read: (state) => result.integer(rowOf(SET_ROW, state).count),
};

const spop: Write = {
  usage: 'key random [count]',
  takesContent: true,
  validate: (args) => randomProblem(args, 0),
  apply: (state, [random, countArg], record) => {
    const row = rowOf(SET_ROW, state);
    const { count } = row;
    const chosen = chosenOf(count, random, countArg === undefined ? 1 : integerOf(countArg)!);
    const edits = placesAt(row, chosen).map((place): Edit => ({ ...place, insert: null }));
    const popped = elementResults(edits.map(({ block, from }) => elementAt(row.blocks[block].bytes, from)));
    const made = countArg === undefined ? (popped.at(0) ?? result.none) : result.set(popped);
    if (edits.length === 0) return answer(made);
    return changeRow(state, record, row, { count: count - edits.length, edits, answer: made });
  },
};

const srandmember: Read = {
  usage: 'key random [count]',
  validate: (args) => randomProblem(args, REPEATED_MIN),
  read: (state, [random, countArg]) => {
    const row = rowOf(SET_ROW, state);
    const wanted = countArg === undefined ? 1 : integerOf(countArg)!;
    const chosen = readAt(row, chosenOf(row.count, random, wanted), (bytes, at) => result.bytes(elementAt(bytes, at)));
    return countArg === undefined ? (chosen.at(0) ?? result.none) : result.list(chosen);
  },
};

/** A set is stored as its distinct members, ascending by their bytes. An empty set is deleted. */
export const setType: DataType = {
  name: 'set',
  contentType: 'application/vnd.tideline.set',
  readsInPlace: true,
  commands: { sadd, srem, sismember, smismember, smembers, scard, spop, srandmember },
};
