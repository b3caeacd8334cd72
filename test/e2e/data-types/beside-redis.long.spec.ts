import { deepStrictEqual } from 'node:assert/strict';
import { afterAll, beforeAll, test } from '@jest/globals';
import * as fc from 'fast-check';
import { BUILT_IN_TYPES } from '#maps';
import type { Result } from '#wire';
import { TypedEntry } from '../../../libs/maps/src/testing/index.js';
import { RespClient, type Reply } from '../../support/resp-client.js';
import { startRealRedis, type RealRedis } from '../redis/support/real-redis.js';
import { hasProgram } from '../redis/support/redis-program.js';

const hasRedisServer = hasProgram('redis-server');

let server: RealRedis | undefined;
let redis: RespClient;
beforeAll(async () => {
  if (!hasRedisServer) return;
  server = await startRealRedis();
  redis = await RespClient.connect(server.socket);
});
afterAll(async () => {
  redis?.close();
  await server?.stop();
});

/** Converts a result to its RESP2 reply. */
const replyOf = (result: Result): Reply => {
  switch (result.tag) {
    case 'none':
    case 'no-list':
      return null;
    case 'ok':
      return 'OK';
    case 'double':
      return result.value === Infinity ? 'inf' : result.value === -Infinity ? '-inf' : String(result.value);
    case 'bytes':
      return result.value.toString('latin1');
    case 'list':
    case 'set':
      return result.value.map(replyOf);
    case 'map':
    case 'pairs':
      return result.value.flat().map(replyOf);
    default:
      return result.value;
  }
};

/** Redis returns the elements of these commands in no defined order. */
const UNORDERED = new Set(['smembers', 'hkeys', 'hvals', 'hgetall', 'sunion', 'sinter', 'sdiff']);

const word = fc.constantFrom('', 'a', 'b', 'c', 'aa', 'ab', 'Ä', '5', '-3', '10', '1.5');
const index = fc.constantFrom('0', '1', '2', '-1', '-2', '3', '-4', '100', '-100', '1.5');
const score = fc.constantFrom('0', '1', '2', '-1', '1.5', '2.5', 'inf', '-inf', '1e3', 'x');
const scoreBound = fc.constantFrom('-inf', '+inf', '(1', '1', '2', '(2.5', '0', 'a');
const lexBound = fc.constantFrom('-', '+', '[a', '(a', '[b', '(ab', '[', 'b');
const some = (...of: fc.Arbitrary<string>[]): fc.Arbitrary<string[]> =>
  fc.array(fc.tuple(...of), { minLength: 1, maxLength: 4 }).map((items) => items.flat());
const maybe = (...words: string[][]): fc.Arbitrary<string[]> => fc.constantFrom([], [], ...words);
const command = (name: string, ...parts: fc.Arbitrary<string | string[]>[]): fc.Arbitrary<string[]> =>
  fc.tuple(...parts).map((args) => [name, ...args.flat()]);

const LIMIT = [
  ['limit', '0', '2'],
  ['limit', '1', '-1'],
  ['limit', '1', '1', 'withscores'],
  ['withscores'],
  ['limit', '1'],
];

const fieldStep = fc
  .tuple(
    fc.constantFrom('get', 'set', 'incrby'),
    fc.constantFrom('u8', 'i8', 'u3', 'i5', 'u33', 'i40', 'u64', 'i1'),
    fc.constantFrom('0', '5', '#1', '#3', '17', '-1'),
    fc.constantFrom('0', '1', '-1', '100', '-100', '255', '3'),
    fc.constantFrom('', '', 'overflow sat ', 'overflow fail ', 'overflow wrap ', 'overflow huh '),
  )
  .map(
    ([operation, type, at, value, overflow]) =>
      `${overflow}${operation} ${type} ${at}${operation === 'get' ? '' : ` ${value}`}`,
  );

const FAMILIES: Readonly<Record<string, fc.Arbitrary<string[]>>> = {
  strings: fc.oneof(
    command('set', word, maybe(['nx'], ['xx'], ['get'], ['xx', 'get'], ['nx', 'xx'], ['keepttl'], ['huh'])),
    command('setnx', word),
    command('getset', word),
    command('getdel'),
    command('get'),
    command('append', word),
    command('strlen'),
    command('getrange', index, index),
    command('setrange', index, word),
    command('incr'),
    command('decrby', index),
    command('incrby', index),
    command('incrbyfloat', fc.constantFrom('1.5', '-0.25', '3', '1e2', 'x')),
    command('setbit', index, fc.constantFrom('0', '1', '2')),
    command('getbit', index),
    command('bitcount', maybe(['0', '-1'], ['1', '1'], ['0', '9', 'bit'], ['-5', '-2', 'BIT'], ['1'])),
    command(
      'bitpos',
      fc.constantFrom('0', '1', '2'),
      maybe(['0'], ['1'], ['0', '-1'], ['3', '12', 'bit'], ['-2', '-1']),
    ),
    {
      weight: 3,
      arbitrary: command(
        'bitfield',
        some(fieldStep).map((steps) => steps.join(' ').split(' ')),
      ),
    },
    command('exists'),
    command('type'),
    command('del'),
    command('sadd', word),
  ),
  hashes: fc.oneof(
    command('hset', some(word, word)),
    command('hsetnx', word, word),
    command('hget', word),
    command('hmget', some(word)),
    command('hgetall'),
    command('hdel', some(word)),
    command('hexists', word),
    command('hlen'),
    command('hkeys'),
    command('hvals'),
    command('hstrlen', word),
    command('hincrby', word, index),
    command('hincrbyfloat', word, fc.constantFrom('1.5', '-0.25', '3')),
    command('get'),
  ),
  lists: fc.oneof(
    command('lpush', some(word)),
    command('rpush', some(word)),
    command('lpushx', some(word)),
    command('rpushx', some(word)),
    command('lpop', maybe(['0'], ['1'], ['2'], ['100'], ['-1'])),
    command('rpop', maybe(['0'], ['1'], ['2'], ['100'], ['-1'])),
    command('llen'),
    command('lrange', index, index),
    command('lindex', index),
    command('lset', index, word),
    command('linsert', fc.constantFrom('before', 'AFTER', 'on'), word, word),
    command('lrem', index, word),
    command('ltrim', index, index),
    command(
      'lpos',
      word,
      maybe(['rank', '-1'], ['count', '0'], ['rank', '2', 'count', '2'], ['maxlen', '2'], ['rank', '0']),
    ),
    command('lpos', word, maybe(['rank', '-1', 'maxlen', '3', 'count', '0'], ['count'])),
  ),
  sets: fc.oneof(
    command('sadd', some(word)),
    command('srem', some(word)),
    command('sismember', word),
    command('smismember', some(word)),
    command('smembers'),
    command('scard'),
    command('hlen'),
  ),
  'sorted sets': fc.oneof(
    { weight: 4, arbitrary: command('zadd', some(score, word)) },
    command(
      'zadd',
      maybe(['nx'], ['xx'], ['gt'], ['lt', 'ch'], ['ch'], ['nx', 'gt'], ['xx', 'gt', 'ch']),
      some(score, word),
    ),
    command('zadd', maybe(['incr'], ['nx', 'incr'], ['gt', 'incr']), score, word),
    command('zincrby', score, word),
    command('zrem', some(word)),
    command('zscore', word),
    command('zmscore', some(word)),
    command('zcard'),
    command('zrank', word),
    command('zrevrank', word),
    command('zrange', index, index, maybe(['withscores'], ['rev'], ['rev', 'withscores'], ['limit', '0', '1'])),
    command('zrange', scoreBound, scoreBound, fc.constant('byscore'), maybe(...LIMIT, ['rev', 'limit', '0', '2'])),
    command('zrevrange', index, index, maybe(['withscores'])),
    command('zrangebyscore', scoreBound, scoreBound, maybe(...LIMIT)),
    command('zrevrangebyscore', scoreBound, scoreBound, maybe(...LIMIT)),
    command('zcount', scoreBound, scoreBound),
    command('zremrangebyscore', scoreBound, scoreBound),
    command('zremrangebyrank', index, index),
    command('zpopmin', maybe(['0'], ['1'], ['2'], ['100'], ['-1'])),
    command('zpopmax', maybe(['0'], ['1'], ['2'], ['100'], ['-1'])),
  ),
  'sorted sets of one score': fc.oneof(
    { weight: 5, arbitrary: command('zadd', some(fc.constant('0'), word)) },
    command('zrangebylex', lexBound, lexBound, maybe(['limit', '0', '2'], ['limit', '1', '-1'])),
    command('zrevrangebylex', lexBound, lexBound, maybe(['limit', '0', '2'], ['withscores'])),
    command('zrange', lexBound, lexBound, fc.constant('bylex'), maybe(['rev'], ['limit', '1', '1'], ['withscores'])),
    command('zlexcount', lexBound, lexBound),
    command('zremrangebylex', lexBound, lexBound),
  ),
};

const key = fc.constantFrom('k', 'l', 'm');
const withKeyCount = (name: string, before: fc.Arbitrary<string>[], after: fc.Arbitrary<string[]>) =>
  command(
    name,
    ...before,
    some(key).map((keys) => [String(keys.length), ...keys]),
    after,
  );
const multiKeyCommand = fc.oneof(
  { weight: 3, arbitrary: command('sadd', key, some(word)) },
  { weight: 2, arbitrary: command('rpush', key, some(word)) },
  command('append', key, word),
  command('del', key),
  command('rename', key, key),
  command('renamenx', key, key),
  command('copy', key, key, maybe(['replace'])),
  command('msetnx', key, word, maybe(['l', 'x'], ['m', 'y', 'm', 'z'])),
  command('lmove', key, key, fc.constantFrom('left', 'right'), fc.constantFrom('LEFT', 'right', 'up')),
  command('rpoplpush', key, key),
  command('smove', key, key, word),
  { weight: 2, arbitrary: command('zadd', key, some(score, word)) },
  withKeyCount('sintercard', [], maybe(['limit', '1'], ['limit'])),
  withKeyCount('zintercard', [], maybe(['limit', '1'], ['limit'])),
  withKeyCount('lmpop', [], fc.constantFrom(['left'], ['right', 'count', '2'], ['up'])),
  withKeyCount('zmpop', [], fc.constantFrom(['min'], ['max', 'count', '2'], ['min', 'count', '0'])),
  ...['zunion', 'zinter', 'zdiff'].flatMap((name) => [
    withKeyCount(name, [], maybe(['withscores'], ['aggregate', 'max', 'withscores'], ['weights', '2'])),
    withKeyCount(`${name}store`, [key], maybe(['aggregate', 'min'], ['aggregate', 'huh'], ['withscores'])),
  ]),
  command('zrangestore', key, key, index, index, maybe(['rev'], ['withscores'])),
  command('zrangestore', key, key, scoreBound, scoreBound, fc.constant('byscore'), maybe(['limit', '0', '1'])),
  command(
    'lcs',
    key,
    key,
    maybe(['len'], ['idx'], ['idx', 'withmatchlen', 'minmatchlen', '2'], ['len', 'idx'], ['huh']),
  ),
  command('bitop', fc.constantFrom('and', 'or', 'xor', 'not'), key, some(key)),
  ...['sunion', 'sinter', 'sdiff'].flatMap((name) => [
    command(name, some(key)),
    command(`${name}store`, key, some(key)),
  ]),
);

(hasRedisServer ? test : test.skip)('multi-key commands give the same replies and state as Redis', async () => {
  const readCommands = ['type', 'get', 'lrange', 'smembers', 'zrange'];
  await fc.assert(
    fc.property(fc.array(multiKeyCommand, { minLength: 1, maxLength: 25 }), async (commands) => {
      const entry = new TypedEntry(BUILT_IN_TYPES);
      await redis.ask(['flushall']);
      const all = commands.flatMap((one) => [
        one,
        ...['k', 'l', 'm'].flatMap((of) =>
          readCommands.map((name) => [name, of, ...(name.endsWith('range') ? ['0', '-1'] : [])]),
        ),
      ]);
      for (const words of all) {
        const reply = await redis.ask(words);
        // The record's key is the command's first key. Some commands have another argument before it.
        const isKeySecond = words[0] === 'bitop' || /^([sz]intercard|[lz]mpop|z(union|inter|diff))$/.test(words[0]);
        const [name, first, ...args] = isKeySecond ? [words[0], words[2], words[1], ...words.slice(3)] : words;
        const { ok, value } = entry.applyTo(first, name, args);
        const normalized = (one: Reply): Reply => (UNORDERED.has(name) && Array.isArray(one) ? one.toSorted() : one);
        const expected = reply instanceof Error ? 'rejected' : normalized(reply);
        deepStrictEqual([words, ok ? normalized(replyOf(value!)) : 'rejected'], [words, expected]);
      }
    }),
    { numRuns: 40 },
  );
});

(hasRedisServer ? test : test.skip).each(Object.keys(FAMILIES))('%s give the same replies as Redis', async (family) => {
  await fc.assert(
    fc.property(fc.array(FAMILIES[family], { minLength: 1, maxLength: 25 }), async (commands) => {
      const entry = new TypedEntry(BUILT_IN_TYPES);
      await redis.ask(['flushall']);
      for (const [name, ...args] of commands) {
        const reply = await redis.ask([name, 'k', ...args]);
        // Some Redis commands skip the validation of their arguments if the key does not exist; ours always validate.
        if (entry.entry === null && entry.problem(name, ...args) !== null) continue;
        const { ok, value } = entry.apply(name, args);
        const expected = reply instanceof Error ? 'rejected' : reply;
        const actual = ok ? replyOf(value!) : 'rejected';
        const normalized = (one: Reply): Reply => (UNORDERED.has(name) && Array.isArray(one) ? one.toSorted() : one);
        deepStrictEqual([name, ...args, normalized(actual)], [name, ...args, normalized(expected)]);
      }
    }),
    { numRuns: 60 },
  );
});
