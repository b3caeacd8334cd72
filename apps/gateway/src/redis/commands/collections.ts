import { LEVEL_OF, GlobMatcher } from '#kernel';
import { doubleText, type Reply } from '#redis';
import { RedisError, syntaxError } from '../errors.js';
import { integerOf, wordOf } from './arguments.js';
import { callOf, command, list, mapped, planOne, text, unlessError, type CommandRows } from './command.js';
import { checkedFirst, typeCommand, type TypeCommand } from './type-commands.js';

/** Returns the elements from a reply that holds a whole collection. */
const elementsOf = (reply: Reply): readonly (readonly Reply[])[] => {
  if (reply.tag === 'map' || reply.tag === 'pairs') return reply.value;
  return reply.tag === 'set' || reply.tag === 'list' ? reply.value.map((element) => [element]) : [];
};

/** Reads the answer to `scan-items`. */
const partOf = (reply: Reply): { readonly next: Reply; readonly items: readonly (readonly Reply[])[] } => {
  const [next, items] = reply.tag === 'list' ? reply.value : [];
  return {
    next: text(next?.tag === 'integer' ? String(next.value) : '0'),
    items: items?.tag === 'list' ? items.value.map((item) => (item.tag === 'list' ? item.value : [])) : [],
  };
};

/** HSCAN, SSCAN and ZSCAN return pages as the data types cut them. Hosts of 0.2.0 ignore the count, and those of 0.1.0 cannot page. */
const scanOf = (type: string, name: string, ...args: readonly string[]) =>
  command('read', 'key cursor [MATCH pattern] [COUNT count]', ([key, cursor, ...options], session) => {
    if (!/^\d+$/.test(cursor.toString('latin1'))) throw new RedisError('ERR invalid cursor');
    let pattern: Buffer | null = null;
    let count = COUNT_DEFAULT;
    for (let at = 0; at < options.length; at += 2) {
      const [option, value] = [wordOf(options[at]), options[at + 1]];
      if (option === 'MATCH' && value !== undefined) pattern = value;
      else if (option !== 'COUNT' || value === undefined || integerOf(value) < 1) throw syntaxError();
      else count = Math.min(integerOf(value), Number.MAX_SAFE_INTEGER);
    }
    const inParts = session.server.services.level.has(LEVEL_OF.largeCollections);
    const counted = session.server.services.level.has(LEVEL_OF.keyspaceEvents) ? [String(count)] : [];
    const asked = inParts
      ? [type, cursor.length > CURSOR_DIGITS_MAX ? LAST_CURSOR : String(Number(cursor)), ...counted]
      : args;
    return {
      does: 'read',
      calls: [
        callOf(
          key,
          inParts ? 'scan-items' : name,
          asked.map((arg) => Buffer.from(arg)),
        ),
      ],
      combine: unlessError(([answer]) => {
        const { next, items } = inParts ? partOf(answer) : { next: text('0'), items: elementsOf(answer) };
        const glob = new GlobMatcher();
        const elements = items.filter(
          ([element]) => pattern === null || (element.tag === 'bytes' && glob.matches(pattern, element.value)),
        );
        // Scores are strings here in both protocol versions.
        const flat = elements.flat().map((one) => (one.tag === 'double' ? text(doubleText(one.value)) : one));
        return list([next, list(flat)]);
      }),
    };
  });

/** A longer cursor was not issued by Tideline, and ends the scan. */
const CURSOR_DIGITS_MAX = 10;
const LAST_CURSOR = '9999999999';
const COUNT_DEFAULT = 10;

/** Without a count the reply is a member and its score, not a list of one such pair. */
const popScored = (name: string): TypeCommand => {
  const command = typeCommand(name);
  const flat = (reply: Reply): Reply => (reply.tag === 'pairs' ? list(reply.value.flat()) : reply);
  return {
    ...command,
    plan: (args, session) =>
      args.length > 1 ? command.plan(args, session) : mapped(command.plan(args, session), flat),
  };
};

const RANK_IS_ZERO =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";

/** @throws RedisError */
const checkLpos = (args: readonly Buffer[]): void => {
  for (let at = 2; at + 1 < args.length; at += 2) {
    const option = wordOf(args[at]);
    if (!['RANK', 'COUNT', 'MAXLEN'].includes(option)) continue;
    const given = args[at + 1];
    if (option === 'RANK' && integerOf(given) === 0) throw new RedisError(RANK_IS_ZERO);
    if (option !== 'RANK' && !/^\d+$/.test(given.toString('latin1'))) {
      throw new RedisError(`ERR ${option} can't be negative`);
    }
  }
};

const LEX_BOUND = /^([+-]$|[[(])/;

/** `min max …` of ZRANGE and ZRANGESTORE. @throws RedisError */
const checkRange = ([min, max, ...options]: readonly Buffer[]): void => {
  const words = new Set(options.map(wordOf));
  if (words.has('LIMIT') && !words.has('BYSCORE') && !words.has('BYLEX')) {
    throw new RedisError('ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX');
  }
  if (words.has('WITHSCORES') && words.has('BYLEX')) {
    throw new RedisError('ERR syntax error, WITHSCORES not supported in combination with BYLEX');
  }
  if (
    words.has('BYLEX') &&
    !words.has('BYSCORE') &&
    ![min, max].every((bound) => LEX_BOUND.test(bound.toString('latin1')))
  ) {
    throw new RedisError('ERR min or max not valid string range item');
  }
};

const INFINITE = /^[+-]?inf(inity)?$/i;

/** @throws RedisError */
export const checkFinite = (increment: Buffer, message: string): void => {
  if (INFINITE.test(increment.toString('latin1'))) throw new RedisError(message);
};

/** Collection commands that differ in Redis from those of the data types, or that the data types lack. */
export const collections: CommandRows = {
  hscan: scanOf('hash', 'hgetall'),
  sscan: scanOf('set', 'smembers'),
  zscan: scanOf('sorted-set', 'zrange', '0', '-1', 'withscores'),
  hmset: command('write', 'key (field value)…', ([key, ...pairs]) =>
    mapped(planOne(key, 'hset', pairs), (reply) => (reply.tag === 'error' ? reply : { tag: 'ok' })),
  ),
  hincrbyfloat: checkedFirst(([, , increment]) => checkFinite(increment, 'ERR value is NaN or Infinity')),
  lpos: checkedFirst(checkLpos),
  zrange: checkedFirst(([, ...range]) => checkRange(range)),
  zrangestore: checkedFirst(([, , ...range]) => checkRange(range)),
  zpopmin: popScored,
  zpopmax: popScored,
};
