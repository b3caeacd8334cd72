import type { Problem } from '../data-type.js';
import { integerOf, integerProblem, isWord, rangeOf, scoreOf } from '../arguments.js';
import { reject } from '../effects.js';
import type { Block } from '../../memory/blocked-value.js';
import { firstBlockNot, itemsBefore, placeAt, type Row } from '../row.js';
import { ScoredItems, type ScoredMember } from './scored-items.js';

/** A range is given by ranks, by scores, or by the bytes of members whose scores are all equal. */
export type RangeKind = 'rank' | 'score' | 'lex';

/** A run of adjacent items. */
export interface Span {
  /** Rank of the first item. */
  readonly from: number;
  readonly count: number;
}

/** A bound of a range of scores: a score, or `(` and a score that is not in the range. */
const scoreBound = (bytes: Buffer): { readonly score: number; readonly exclusive: boolean } | null => {
  const exclusive = bytes[0] === 0x28;
  const score = scoreOf(exclusive ? bytes.subarray(1) : bytes);
  return score === null ? null : { score, exclusive };
};

/** A bound of a range of members is `-`, `+`, `[` and bytes (inclusive), or `(` and bytes (exclusive). */
const isLexBound = (bytes: Buffer): boolean =>
  (bytes.length === 1 && (bytes[0] === 0x2d || bytes[0] === 0x2b)) || bytes[0] === 0x5b || bytes[0] === 0x28;

export const boundsProblem = (kind: RangeKind, min: Buffer, max: Buffer): Problem => {
  if (kind === 'rank') return integerProblem(min, 'start') ?? integerProblem(max, 'stop');
  if (kind === 'score')
    return scoreBound(min) && scoreBound(max)
      ? null
      : reject('not-a-number', 'a bound is a decimal number, inf or -inf, with ( before it to leave it out');
  return isLexBound(min) && isLexBound(max)
    ? null
    : reject('syntax', 'a bound is - or +, or begins with [, or with ( to leave it out');
};

type Side = (item: ScoredItems) => boolean;

/** Whether an item is not below the lower bound, or not above the upper one. */
const sideOf = (kind: 'score' | 'lex', bound: Buffer, lower: boolean): Side => {
  if (kind === 'score') {
    const { score, exclusive } = scoreBound(bound)!;
    if (lower) return (item) => (exclusive ? item.score > score : item.score >= score);
    return (item) => (exclusive ? item.score < score : item.score <= score);
  }
  if (bound.length === 1 && bound[0] !== 0x5b && bound[0] !== 0x28) {
    const holds = (bound[0] === 0x2d) === lower;
    return () => holds;
  }
  const exclusive = bound[0] === 0x28;
  const member = bound.subarray(1);
  return (item) => {
    const compared = lower ? item.compareMember(member) : -item.compareMember(member);
    return exclusive ? compared > 0 : compared >= 0;
  };
};

/** Returns the rank of the first item for which `holds` is true. It must be true for all later items. */
const rankWhere = (row: Row, holds: Side): number => {
  const isBefore = (block: Block): boolean => {
    const first = new ScoredItems(block);
    return first.next() && !holds(first);
  };
  const block = firstBlockNot(row, isBefore) - 1;
  if (block < 0) return 0;
  const item = new ScoredItems(row.blocks[block]);
  while (item.next() && !holds(item));
  return itemsBefore(row, block) + (holds(item) ? item.index : row.blocks[block].items);
};

/** Scans all items, because members are in byte order only among equal scores. */
const spanByScanning = ({ blocks }: Row, isFrom: Side, isUpTo: Side): Span => {
  let from = 0;
  let count = 0;
  for (const block of blocks) {
    for (const item = new ScoredItems(block); item.next();) {
      if (count === 0 && !isFrom(item)) from++;
      else if (isUpTo(item)) count++;
      else return { from, count };
    }
  }
  return { from, count };
};

const hasOneScore = ({ blocks }: Row): boolean => {
  const first = new ScoredItems(blocks[0]);
  const last = new ScoredItems(blocks[blocks.length - 1]);
  first.next();
  while (last.next());
  return first.score === last.score;
};

/** With `reverse`, ranks count from the highest score. */
export const spanOf = (row: Row, kind: RangeKind, min: Buffer, max: Buffer, reverse = false): Span => {
  if (kind === 'rank') {
    const { from, to } = rangeOf(min, max, row.count);
    return { from: reverse ? row.count - to : from, count: to - from };
  }
  const isFrom = sideOf(kind, min, true);
  const isUpTo = sideOf(kind, max, false);
  if (row.blocks.length === 1 || (kind === 'lex' && !hasOneScore(row))) return spanByScanning(row, isFrom, isUpTo);
  const from = rankWhere(row, isFrom);
  return { from, count: Math.max(0, rankWhere(row, (item) => !isUpTo(item)) - from) };
};

export const membersOf = (row: Row, { from, count }: Span): ScoredMember[] => {
  const members: ScoredMember[] = [];
  if (count === 0) return members;
  const place = placeAt(row, from);
  let start = place.at;
  for (let { block } = place; members.length < count; start = row.blocks[++block]?.start ?? 0) {
    const item = new ScoredItems({ bytes: row.blocks[block].bytes, start });
    while (members.length < count && item.next()) members.push({ member: item.member, score: item.score });
  }
  return members;
};

export interface RangeOptions {
  readonly kind: RangeKind;
  readonly reverse: boolean;
  readonly withScores: boolean;
  readonly limit: readonly [offset: Buffer, count: Buffer] | null;
}

/** Parses the options after the bounds of a range. Returns null if they are invalid or conflict. */
export const rangeOptions = (args: readonly Buffer[], given: Partial<RangeOptions>): RangeOptions | null => {
  let { kind = 'rank', reverse = false } = given;
  const isFixed = given.kind !== undefined || given.reverse !== undefined;
  let withScores = false;
  let limit: RangeOptions['limit'] = null;
  for (let i = 0; i < args.length; i++) {
    if (isWord(args[i], 'withscores')) withScores = true;
    else if (isWord(args[i], 'limit') && i + 2 < args.length) {
      limit = [args[i + 1], args[i + 2]];
      i += 2;
    } else if (isFixed) return null;
    else if (isWord(args[i], 'byscore')) kind = 'score';
    else if (isWord(args[i], 'bylex')) kind = 'lex';
    else if (isWord(args[i], 'rev')) reverse = true;
    else return null;
  }
  if ((kind === 'rank' && limit !== null) || (kind === 'lex' && withScores)) return null;
  return { kind, reverse, withScores, limit };
};

/** Returns the part of a span that the option `limit` selects. A count below 0 is no limit. */
export const limitedSpan = (span: Span, { limit, reverse }: RangeOptions): Span => {
  if (limit === null) return span;
  const [offset, wanted] = limit.map((arg) => integerOf(arg)!);
  if (offset < 0 || offset >= span.count) return { from: 0, count: 0 };
  const count = Math.min(span.count - offset, wanted < 0 ? Infinity : wanted);
  return { from: reverse ? span.from + span.count - offset - count : span.from + offset, count };
};
