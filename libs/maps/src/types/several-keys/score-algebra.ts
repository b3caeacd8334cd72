import { result } from '#wire';
import {
  type CommandRecord,
  type CommandState,
  type MultiKeyRead,
  type MultiKeyWrite,
  type Problem,
  type Rejection,
} from '../data-type.js';
import { isWord, scoreOf, scoreProblem } from '../arguments.js';
import { reject } from '../effects.js';
import { SET_ROW, changeRow, elementsOf, rowOf } from '../row.js';
import { RESULT_TOO_LONG } from '../run-command.js';
import { membersInRange, membersResult, rangeProblem } from '../sorted-set/sorted-set.js';
import type { ScoredMember } from '../sorted-set/scored-items.js';
import { SCORED_ROW, insertions, membersIn, ordered } from '../sorted-set/scored-row.js';
import { countedKeys, countedKeysProblem } from './counted-keys.js';
import { intersectionSize } from './set-algebra.js';
import { NOTHING, asType, typeProblem } from './typed-state.js';
import { scanWork } from '../scan-work.js';

type Operation = 'union' | 'inter' | 'diff';

/** The members of all keys that one command names. A key counts each time, because each time has its own weight. */
const NAMED_MEMBERS_MAX = 2 ** 27;

const AGGREGATES = {
  sum: (a: number, b: number) => a + b,
  min: Math.min,
  max: Math.max,
} as const;

interface Options {
  readonly weights: readonly number[];
  readonly aggregate: (a: number, b: number) => number;
  readonly withScores: boolean;
}

/** `[weights w …] [aggregate sum|min|max] [withscores]`; a difference has no weights. */
const optionsOf = (args: readonly Buffer[], keys: number, operation: Operation): Options | Problem => {
  let weights: readonly number[] = [];
  let aggregate: Options['aggregate'] = AGGREGATES.sum;
  let withScores = false;
  for (let i = 0; i < args.length; i++) {
    if (isWord(args[i], 'withscores')) withScores = true;
    else if (operation !== 'diff' && isWord(args[i], 'weights') && i + keys < args.length) {
      const given = args.slice(i + 1, i + 1 + keys);
      const problem = given.map((one) => scoreProblem(one, 'a weight')).find((one) => one !== null);
      if (problem !== undefined) return problem;
      weights = given.map((one) => scoreOf(one)!);
      i += keys;
    } else if (operation !== 'diff' && isWord(args[i], 'aggregate') && i + 1 < args.length) {
      const name = (Object.keys(AGGREGATES) as (keyof typeof AGGREGATES)[]).find((word) => isWord(args[i + 1], word));
      if (name === undefined) return reject('syntax', 'aggregate is sum, min or max');
      aggregate = AGGREGATES[name];
      i++;
    } else return reject('syntax', 'after the keys come weights, aggregate and withscores');
  }
  return { weights, aggregate, withScores };
};

/** Redis takes infinity minus infinity as 0. */
const orZero = (score: number): number => (Number.isNaN(score) ? 0 : score + 0);

/** Members of a set have the score 1. */
const scoredMembersOf = (state: CommandState | null): readonly ScoredMember[] =>
  state?.dataType === 'set'
    ? elementsOf(rowOf(SET_ROW, state)).map((member) => ({ member, score: 1 }))
    : membersIn(rowOf(SCORED_ROW, state));

const sourcesProblem = (states: readonly (CommandState | null)[]): Rejection | null => {
  const problem = typeProblem(states, 'set', 'sorted-set');
  if (problem !== null) return problem;
  let count = 0;
  for (const state of states) count += rowOf(state?.dataType === 'set' ? SET_ROW : SCORED_ROW, state).count;
  if (count <= NAMED_MEMBERS_MAX) return null;
  return reject('record-too-large', `the keys have ${count} members together, the limit is ${NAMED_MEMBERS_MAX}`);
};

/** A member's score so far, and the number of keys that have had the member. */
interface Total {
  readonly member: Buffer;
  score: number;
  keys: number;
}

const PLAIN: Options = { weights: [], aggregate: AGGREGATES.sum, withScores: false };

/** An entry is read once, however often it is named. Scores are added in the order of the keys, since another order would round otherwise. */
const combined = (
  operation: Operation,
  states: readonly (CommandState | null)[],
  { weights, aggregate }: Options,
): ScoredMember[] => {
  const totals = new Map<string, Total>();
  const shares = new Map<CommandState | null, { readonly totals: Total[]; readonly scores: number[] }>();
  for (const [i, state] of states.entries()) {
    let share = shares.get(state);
    if (share === undefined) {
      shares.set(state, (share = { totals: [], scores: [] }));
      for (const { member, score } of scoredMembersOf(state)) {
        const name = member.toString('latin1');
        let total = totals.get(name);
        if (total === undefined && i > 0 && operation !== 'union') continue;
        if (total === undefined) totals.set(name, (total = { member, score: 0, keys: 0 }));
        share.totals.push(total);
        share.scores.push(score);
      }
    }
    const weight = weights[i] ?? 1;
    scanWork.bytes += share.totals.length;
    for (let at = 0; at < share.totals.length; at++) {
      const total = share.totals[at];
      const score = orZero(share.scores[at] * weight);
      total.score = total.keys++ === 0 ? score : orZero(aggregate(total.score, score));
    }
  }
  const wantedKeys = operation === 'inter' ? states.length : 1;
  return ordered([...totals.values()].filter(({ keys }) => operation === 'union' || keys === wantedKeys));
};

const problemOf = (args: readonly Buffer[], own: 0 | 1, operation: Operation): Problem => {
  const problem = countedKeysProblem(args, own);
  if (problem !== null) return problem;
  const { keys, options } = countedKeys(args, own);
  const read = optionsOf(options, keys.length + own, operation);
  if (read === null || typeof read === 'string' || 'effect' in read) return read;
  return own === 0 && read.withScores ? reject('syntax', 'withscores is for commands that only ask') : null;
};

const SCORES = '[WEIGHTS weight…] [AGGREGATE SUM|MIN|MAX]';

const read = (operation: Operation): MultiKeyRead => ({
  usage: `numkeys key…${operation === 'diff' ? '' : ` ${SCORES}`} [WITHSCORES]`,
  validate: (args) => problemOf(args, 1, operation),
  keys: (args) => countedKeys(args, 1).keys,
  readAll: (states, args) => {
    const options = optionsOf(countedKeys(args, 1).options, states.length, operation) as Options;
    return sourcesProblem(states) ?? membersResult(combined(operation, states, options), options.withScores);
  },
});

/** Stores exactly these members as a sorted set under the record's key. */
const stored = (
  members: readonly ScoredMember[],
  sources: readonly (CommandState | null)[],
  record: CommandRecord,
): ReturnType<MultiKeyWrite['applyAll']> => {
  const row = rowOf(SCORED_ROW, null);
  const change = { count: members.length, edits: insertions(row, members), answer: result.none };
  const effect = asType(changeRow(null, record, row, change), 'sorted-set');
  return { effects: [effect, ...sources.map(() => NOTHING)], result: result.integer(members.length) };
};

/** The record's key is the destination. */
const store = (operation: Operation): MultiKeyWrite => ({
  usage: `destination numkeys key…${operation === 'diff' ? '' : ` ${SCORES}`}`,
  validate: (args) => problemOf(args, 0, operation),
  keys: (args) => countedKeys(args, 0).keys,
  applyAll: ([, ...sources], args, record) => {
    const problem = sourcesProblem(sources);
    if (problem !== null) return problem;
    const options = optionsOf(countedKeys(args, 0).options, sources.length, operation) as Options;
    return stored(combined(operation, sources, options), sources, record);
  },
});

/** The record's key is the destination. */
const zrangestore: MultiKeyWrite = {
  usage: 'destination source min max [BYSCORE|BYLEX] [REV] [LIMIT offset count]',
  validate: ([, ...range]) =>
    range.slice(2).some((word) => isWord(word, 'withscores'))
      ? reject('syntax', 'withscores is for commands that only ask')
      : rangeProblem(range, {}),
  keys: ([source]) => [source],
  applyAll: ([, source], [, ...range], record) => {
    const problem = typeProblem([source], 'sorted-set');
    if (problem) return problem;
    const found = membersInRange(source, range, {});
    return found === null ? RESULT_TOO_LONG : stored(found.members, [source], record);
  },
};

export const scoreAlgebra = {
  zunion: read('union'),
  zinter: read('inter'),
  zdiff: read('diff'),
  zintercard: intersectionSize(
    ['set', 'sorted-set'],
    (states) => combined('inter', [...new Set(states)], PLAIN).length,
  ),
  zunionstore: store('union'),
  zinterstore: store('inter'),
  zdiffstore: store('diff'),
  zrangestore,
};
