import { result, type Result } from '#wire';
import {
  type CommandEffect,
  type CommandRecord,
  type CommandState,
  type DataType,
  type Problem,
  type Read,
  type Write,
} from '../data-type.js';
import { integerOf, integersAt, isWord, scoreOf, scoreProblem, withinProblem } from '../arguments.js';
import { answer, reject } from '../effects.js';
import { changeRow, isHugeRange, readAt, removal, rowOf, type Row } from '../row.js';
import { RESULT_TOO_LONG } from '../run-command.js';
import { REPEATED_MIN, chosenOf, randomProblem } from '../random-choice.js';
import {
  boundsProblem,
  limitedSpan,
  membersOf,
  rangeOptions,
  spanOf,
  type RangeKind,
  type RangeOptions,
  type Span,
} from './score-range.js';
import { ScoredItems, type ScoredMember } from './scored-items.js';
import { SCORED_ROW, inOrder, insertions, itemsOf, rankOf, type FoundItem } from './scored-row.js';

const scoreResult = (item: { readonly score: number } | undefined): Result =>
  item === undefined ? result.none : result.double(item.score);

export const membersResult = (members: readonly ScoredMember[], withScores: boolean): Result =>
  withScores
    ? result.pairs(members.map(({ member, score }) => [result.bytes(member), result.double(score)]))
    : result.list(members.map(({ member }) => result.bytes(member)));

/** `changed` has the members that are new or get another score. */
const putScores = (
  state: CommandState | null,
  record: CommandRecord,
  row: Row,
  {
    found,
    changed,
    answer,
  }: {
    readonly found: ReadonlyMap<string, FoundItem>;
    readonly changed: ReadonlyMap<string, ScoredMember>;
    readonly answer: Result;
  },
): CommandEffect => {
  const gone = [...changed.keys()].flatMap((name) => found.get(name) ?? []);
  const edits = inOrder([
    ...insertions(row, [...changed.values()]),
    ...gone.map(({ block, from, to }) => ({ block, from, to, insert: null })),
  ]);
  return changeRow(state, record, row, { count: row.count + changed.size - gone.length, edits, answer });
};

const FLAGS = ['nx', 'xx', 'gt', 'lt', 'ch', 'incr'] as const;
type Flag = (typeof FLAGS)[number];

/** zadd's flags, and where its pairs begin. */
const flagsOf = (args: readonly Buffer[]): { flags: Set<Flag>; pairsAt: number } => {
  const flags = new Set<Flag>();
  let pairsAt = 0;
  for (; pairsAt < args.length; pairsAt++) {
    const flag = FLAGS.find((word) => isWord(args[pairsAt], word));
    if (!flag) break;
    flags.add(flag);
  }
  return { flags, pairsAt };
};

const zadd: Write = {
  usage: 'key [NX|XX] [GT|LT] [CH] [INCR] (score member)…',
  validate: (args) => {
    const { flags, pairsAt } = flagsOf(args);
    const rest = args.length - pairsAt;
    if (rest === 0 || rest % 2 !== 0)
      return reject('syntax', 'zadd takes nx, xx, gt, lt, ch, incr, then pairs of score and member');
    if (flags.has('nx') && flags.has('xx')) return 'nx does not go with xx';
    if (flags.has('nx') && (flags.has('gt') || flags.has('lt'))) return 'nx does not go with gt and lt';
    if (flags.has('gt') && flags.has('lt')) return 'gt does not go with lt';
    if (flags.has('incr') && rest > 2) return 'incr takes one pair of increment and member';
    for (let i = pairsAt; i < args.length; i += 2) {
      const problem = scoreProblem(args[i], 'a score');
      if (problem !== null) return problem;
    }
    return null;
  },
  apply: (state, args, record) => {
    const { flags, pairsAt } = flagsOf(args);
    const row = rowOf(SCORED_ROW, state);
    const members = args.filter((_, i) => i >= pairsAt && (i - pairsAt) % 2 === 1);
    const found = itemsOf(row, members);
    const changed = new Map<string, ScoredMember>();
    let added = 0;
    let updated = 0;
    let last: number | null = null;
    for (const [i, member] of members.entries()) {
      const name = member.toString('latin1');
      const old = (changed.get(name) ?? found.get(name))?.score;
      const given = scoreOf(args[pairsAt + 2 * i])!;
      const score = flags.has('incr') ? (old ?? 0) + given + 0 : given;
      if (flags.has(old === undefined ? 'xx' : 'nx')) continue;
      if (Number.isNaN(score)) return reject('not-a-number', 'the score would not be a number');
      if (old !== undefined && ((flags.has('gt') && score <= old) || (flags.has('lt') && score >= old))) continue;
      last = score;
      if (old === undefined) added++;
      else if (score === old) continue;
      else updated++;
      changed.set(name, { member, score });
    }
    // A member that ends with its old score is unchanged.
    for (const [name, { score }] of changed) if (found.get(name)?.score === score) changed.delete(name);
    const made = flags.has('incr')
      ? last === null
        ? result.none
        : result.double(last)
      : result.integer(flags.has('ch') ? added + updated : added);
    return changed.size === 0 ? answer(made) : putScores(state, record, row, { found, changed, answer: made });
  },
};

const INCR = Buffer.from('incr');
const zincrby: Write = {
  usage: 'key increment member',
  validate: ([by]) => scoreProblem(by, 'increment'),
  apply: (state, args, record) => zadd.apply(state, [INCR, ...args], record, {}),
};

const zrem: Write = {
  usage: 'key member…',
  apply: (state, args, record) => {
    const row = rowOf(SCORED_ROW, state);
    const edits = inOrder(
      [...itemsOf(row, args).values()].map(({ block, from, to }) => ({ block, from, to, insert: null })),
    );
    const removed = edits.length;
    if (removed === 0) return answer(result.integer(0));
    return changeRow(state, record, row, { count: row.count - removed, edits, answer: result.integer(removed) });
  },
};

const zscore: Read = {
  usage: 'key member',
  read: (state, args) => scoreResult(itemsOf(rowOf(SCORED_ROW, state), args).values().next().value),
};

const zmscore: Read = {
  usage: 'key member…',
  read: (state, args) => {
    const found = itemsOf(rowOf(SCORED_ROW, state), args);
    return result.list(args.map((member) => scoreResult(found.get(member.toString('latin1')))));
  },
};

const zcard: Read = {
  usage: 'key',
  read: (state) => result.integer(rowOf(SCORED_ROW, state).count),
};

const rank = (reverse: boolean): Read => ({
  usage: 'key member [WITHSCORE]',
  validate: ([, word]) =>
    word === undefined || isWord(word, 'withscore') ? null : reject('syntax', 'after the member comes withscore'),
  read: (state, [member, withScore]) => {
    const row = rowOf(SCORED_ROW, state);
    const item = itemsOf(row, [member]).values().next().value;
    if (item === undefined) return withScore === undefined ? result.none : result.noList;
    const rank = rankOf(row, item);
    const place = result.integer(reverse ? row.count - 1 - rank : rank);
    return withScore === undefined ? place : result.list([place, result.double(item.score)]);
  },
});

/** Bounds of a reverse range by scores or members begin with the higher one. */
const boundsOf = ({ kind, reverse }: RangeOptions, [first, second]: readonly Buffer[]): [Buffer, Buffer] =>
  reverse && kind !== 'rank' ? [second, first] : [first, second];

/** Validates `start stop …`. `given` has the options that the command's name implies. */
export const rangeProblem = ([first, second, ...rest]: readonly Buffer[], given: Partial<RangeOptions>): Problem => {
  const options = rangeOptions(rest, given);
  if (options === null) return reject('syntax', 'what comes after the range does not go together');
  return (
    boundsProblem(options.kind, ...boundsOf(options, [first, second])) ??
    (options.limit && integersAt([0, 'offset'], [1, 'count'])(options.limit))
  );
};

/** Returns null if the range is too long for a result. */
export const membersInRange = (
  state: CommandState | null,
  [first, second, ...rest]: readonly Buffer[],
  given: Partial<RangeOptions>,
): { readonly members: readonly ScoredMember[]; readonly withScores: boolean } | null => {
  const options = rangeOptions(rest, given)!;
  const row = rowOf(SCORED_ROW, state);
  const span = limitedSpan(spanOf(row, options.kind, ...boundsOf(options, [first, second]), options.reverse), options);
  if (isHugeRange(row, span.from, span.from + span.count)) return null;
  const members = membersOf(row, span);
  if (options.reverse) members.reverse();
  return { members, withScores: options.withScores };
};

const range = (usage: string, given: Partial<RangeOptions> = {}): Read => ({
  usage,
  validate: (args) => rangeProblem(args, given),
  read: (state, args) => {
    const found = membersInRange(state, args, given);
    return found === null ? RESULT_TOO_LONG : membersResult(found.members, found.withScores);
  },
});

const count = (kind: RangeKind): Read => ({
  usage: 'key min max',
  validate: ([min, max]) => boundsProblem(kind, min, max),
  read: (state, [min, max]) => result.integer(spanOf(rowOf(SCORED_ROW, state), kind, min, max).count),
});

const removeSpan = (
  state: CommandState | null,
  record: CommandRecord,
  row: Row,
  { span, answer: made }: { readonly span: Span; readonly answer: Result },
): CommandEffect =>
  span.count === 0
    ? answer(made)
    : changeRow(state, record, row, {
        count: row.count - span.count,
        edits: removal(row, span.from, span.from + span.count),
        answer: made,
      });

const removeRange = (kind: RangeKind): Write => ({
  usage: kind === 'rank' ? 'key start stop' : 'key min max',
  validate: ([min, max]) => boundsProblem(kind, min, max),
  apply: (state, [min, max], record) => {
    const row = rowOf(SCORED_ROW, state);
    const span = spanOf(row, kind, min, max);
    return removeSpan(state, record, row, { span, answer: result.integer(span.count) });
  },
});

const FIRST = Buffer.from('0');

const pop = (highest: boolean): Write => ({
  usage: 'key [count]',
  takesContent: true,
  validate: ([wanted]) => (wanted === undefined ? null : withinProblem(wanted, 'count', 0)),
  apply: (state, [wanted], record) => {
    const row = rowOf(SCORED_ROW, state);
    const taken = wanted === undefined ? 1 : integerOf(wanted)!;
    if (taken === 0) return answer(result.pairs([]));
    const span = spanOf(row, 'rank', FIRST, Buffer.from(String(taken - 1)), highest);
    const popped = membersOf(row, span);
    if (highest) popped.reverse();
    return removeSpan(state, record, row, { span, answer: membersResult(popped, true) });
  },
});

const memberAt = (bytes: Buffer, start: number): ScoredMember => {
  const item = new ScoredItems({ bytes, start });
  item.next();
  return { member: item.member, score: item.score };
};

const zrandmember: Read = {
  usage: 'key random [count [WITHSCORES]]',
  validate: (args) =>
    randomProblem(args, REPEATED_MIN) ??
    (args.length < 3 || isWord(args[2], 'withscores') ? null : reject('syntax', 'after the count comes withscores')),
  read: (state, [random, wanted, withScores]) => {
    const row = rowOf(SCORED_ROW, state);
    const numbers = chosenOf(row.count, random, wanted === undefined ? 1 : integerOf(wanted)!);
    const pairs = readAt(row, numbers, (bytes, at): [Result, Result] => {
      const { member, score } = memberAt(bytes, at);
      return [result.bytes(member), result.double(score)];
    });
    if (wanted === undefined) return pairs.at(0)?.[0] ?? result.none;
    return withScores === undefined ? result.list(pairs.map(([member]) => member)) : result.pairs(pairs);
  },
};

/** A sorted set is stored as its members with their scores, ascending by score and then by bytes. An empty sorted set is deleted. */
export const sortedSetType: DataType = {
  name: 'sorted-set',
  contentType: 'application/vnd.tideline.sorted-set',
  readsInPlace: true,
  commands: {
    zadd,
    zincrby,
    zrem,
    zscore,
    zmscore,
    zcard,
    zrank: rank(false),
    zrevrank: rank(true),
    zrange: range('key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]'),
    zrevrange: range('key start stop [WITHSCORES]', { kind: 'rank', reverse: true }),
    zrangebyscore: range('key min max [WITHSCORES] [LIMIT offset count]', { kind: 'score' }),
    zrevrangebyscore: range('key max min [WITHSCORES] [LIMIT offset count]', { kind: 'score', reverse: true }),
    zrangebylex: range('key min max [LIMIT offset count]', { kind: 'lex' }),
    zrevrangebylex: range('key max min [LIMIT offset count]', { kind: 'lex', reverse: true }),
    zcount: count('score'),
    zlexcount: count('lex'),
    zremrangebyscore: removeRange('score'),
    zremrangebyrank: removeRange('rank'),
    zremrangebylex: removeRange('lex'),
    zpopmin: pop(false),
    zpopmax: pop(true),
    zrandmember,
  },
};
