import { result, type Result } from '#wire';
import { type DataType, type MultiKeyWrite } from '../data-type.js';
import { isWord, withinProblem } from '../arguments.js';
import { reject } from '../effects.js';
import { listType } from '../list/list.js';
import { sortedSetType } from '../sorted-set/sorted-set.js';
import { countedKeys, countedKeysProblem } from './counted-keys.js';
import { NOTHING, asType, typeProblem } from './typed-state.js';

const ONE = Buffer.from('1');

/** Pops from the first collection that exists. The record's key is the first of the keys. */
const popFirst = (type: DataType, ends: Readonly<Record<string, string>>): MultiKeyWrite => ({
  usage: `numkeys key… ${Object.keys(ends).join('|').toUpperCase()} [COUNT count]`,
  takesContent: true,
  validate: (args) => {
    const problem = countedKeysProblem(args, 1);
    if (problem !== null) return problem;
    const [end, word, count, ...more] = countedKeys(args, 1).options;
    const isRight = Object.keys(ends).some((name) => isWord(end, name)) && more.length === 0;
    if (!isRight || (word !== undefined && (!isWord(word, 'count') || count === undefined)))
      return reject(
        'syntax',
        `after the keys comes ${Object.keys(ends).join(' or ')}, then perhaps count and a number`,
      );
    return count === undefined ? null : withinProblem(count, 'count', 1);
  },
  keys: (args) => countedKeys(args, 1).keys,
  applyAll: (states, args, record) => {
    const { keys, options } = countedKeys(args, 1);
    const [end, , count = ONE] = options;
    const at = states.findIndex((state) => state !== null);
    if (at < 0) return { effects: states.map(() => NOTHING), result: result.noList };
    const problem = typeProblem([states[at]], type.name);
    if (problem !== null) return problem;
    const command = type.commands[ends[Object.keys(ends).find((name) => isWord(end, name))!]];
    const popped =
      'apply' in command ? command.apply(states[at], [count], { ...record, expiresAt: null }, {}) : NOTHING;
    if (popped.effect === 'reject') return popped;
    const effects = states.map((_, i) => (i === at ? asType(popped, type.name) : NOTHING));
    const key = result.bytes(at === 0 ? record.key : keys[at - 1]);
    return { effects, result: result.list([key, itemsOf(popped.result!)]) };
  },
});

/** Converts pairs to nested lists, which this reply has in both RESP2 and RESP3. */
const itemsOf = (popped: Result): Result =>
  popped.tag === 'pairs' ? result.list(popped.value.map((pair) => result.list(pair))) : popped;

export const firstPops = {
  lmpop: popFirst(listType, { left: 'lpop', right: 'rpop' }),
  zmpop: popFirst(sortedSetType, { min: 'zpopmin', max: 'zpopmax' }),
};
