import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import type { TestGateway } from '../support/test-gateway.js';
import { luaScript } from './support/lua-scripts.js';
import { hasProgram } from './support/redis-program.js';
import { RawRedis, encodeCommand } from './support/raw-redis.js';
import { startRealRedis, type RealRedis } from './support/real-redis.js';
import { startRedisGateway } from './support/redis-gateway.js';

/** Generators of command arguments. Most of the values are valid for their key. */
const key = fc.constantFrom('a', 'b', 'c');
const value = fc.constantFrom('', '0', '7', '-12', '3.5', 'text', '\0\xff', 'x'.repeat(40));
const member = fc.constantFrom('m1', 'm2', 'm3', '5');
const index = fc.integer({ min: -4, max: 6 }).map(String);
const score = fc.constantFrom('1', '2.5', '-3', 'inf', '-inf', '0', 'nan');
const bound = fc.constantFrom('-inf', '(1', '2.5', '+inf', '0');
const seconds = fc.constantFrom('100', '0', '-1', '5000', 'x');
const id = fc.constantFrom('1', '2-1', '2-2', '3-5', '9-1', '0');
type Argument = fc.Arbitrary<string | readonly string[]>;
const some = (one: fc.Arbitrary<string>): Argument => fc.array(one, { minLength: 1, maxLength: 3 });
const maybe = (...words: readonly string[]): Argument => fc.constantFrom<string | readonly string[]>([], ...words);
const pairs = (one: fc.Arbitrary<string>, other: fc.Arbitrary<string>): Argument =>
  fc.array(fc.tuple(one, other), { minLength: 1, maxLength: 3 }).map((list) => list.flat());
const maybeTrimmed = fc.constantFrom<readonly string[]>([], ['MAXLEN', '2'], ['MAXLEN', '=', '1'], ['MINID', '2']);

type Grammar = Readonly<Record<string, readonly Argument[]>>;

const entries: Grammar = {
  SET: [key, value, maybe('NX', 'XX', 'GET', 'KEEPTTL')],
  GET: [key],
  GETSET: [key, value],
  GETDEL: [key],
  SETNX: [key, value],
  APPEND: [key, value],
  STRLEN: [key],
  GETRANGE: [key, index, index],
  SETRANGE: [key, index, value],
  INCR: [key],
  DECRBY: [key, value],
  INCRBYFLOAT: [key, value],
  MGET: [some(key)],
  MSET: [pairs(key, value)],
  DEL: [some(key)],
  EXISTS: [some(key)],
  TYPE: [key],
  EXPIRE: [key, seconds, maybe('NX', 'XX', 'GT', 'LT')],
  PERSIST: [key],
  TTL: [key],
  SETBIT: [key, index, fc.constantFrom('0', '1')],
  GETBIT: [key, index],
  BITCOUNT: [key],
  RPUSH: [key, some(value)],
  LPUSH: [key, some(value)],
  LPUSHX: [key, value],
  LPOP: [key, maybe('1', '2', '0')],
  RPOP: [key],
  LLEN: [key],
  LRANGE: [key, index, index],
  LINDEX: [key, index],
  LSET: [key, index, value],
  LREM: [key, index, value],
  LTRIM: [key, index, index],
  LINSERT: [key, fc.constantFrom('BEFORE', 'AFTER', 'x'), value, value],
  HSET: [key, pairs(member, value)],
  HSETNX: [key, member, value],
  HGET: [key, member],
  HMGET: [key, some(member)],
  HGETALL: [key],
  HDEL: [key, some(member)],
  HLEN: [key],
  HEXISTS: [key, member],
  HINCRBY: [key, member, value],
  HKEYS: [key],
  SADD: [key, some(member)],
  SREM: [key, some(member)],
  SISMEMBER: [key, member],
  SCARD: [key],
  ZADD: [key, maybe('NX', 'XX', 'GT', 'LT', 'CH', 'INCR'), pairs(score, member)],
  ZINCRBY: [key, score, member],
  ZSCORE: [key, member],
  ZMSCORE: [key, some(member)],
  ZRANK: [key, member],
  ZREM: [key, some(member)],
  ZCARD: [key],
  ZRANGE: [key, index, index, maybe('WITHSCORES', 'REV')],
  ZRANGEBYSCORE: [key, bound, bound, maybe('WITHSCORES')],
  ZCOUNT: [key, bound, bound],
  ZPOPMIN: [key, maybe('2')],
  ZREMRANGEBYSCORE: [key, bound, bound],
  NOSUCH: [key],
};

const streams: Grammar = {
  XADD: [key, maybe('NOMKSTREAM'), maybeTrimmed, id, pairs(member, value)],
  XLEN: [key],
  XDEL: [key, some(id)],
  XTRIM: [key, fc.constantFrom('MAXLEN', 'MINID'), index],
  XRANGE: [key, fc.constantFrom('-', '(1', '(2', '2-1', 'x'), fc.constantFrom('+', '3', '(3', '(3-1')],
  XREVRANGE: [key, fc.constantFrom('+', '(2'), fc.oneof(id, fc.constant('(2')), fc.constant('COUNT'), index],
  XREAD: [fc.constant('COUNT'), fc.constantFrom('1', '5'), fc.constant('STREAMS'), key, fc.oneof(id, fc.constant('2'))],
  DEL: [key],
  TYPE: [key],
};

const pattern = fc.constantFrom('w*', 'h*->m1', '#', 'none');
const sorting: Grammar = {
  SORT: [
    fc.constantFrom('a', 'b'),
    fc.constantFrom<readonly string[]>([], ['BY', 'w*'], ['BY', 'h*->m1'], ['BY', 'none']),
    fc.constantFrom<readonly string[]>([], ['LIMIT', '1', '2'], ['LIMIT', '0', '-1']),
    fc.array(pattern, { maxLength: 2 }).map((all) => all.flatMap((one) => ['GET', one])),
    maybe('DESC', 'ALPHA'),
    fc.constantFrom<readonly string[]>([], ['STORE', 'c']),
  ],
  RPUSH: [key, some(fc.constantFrom('1', '2', '10', 'm1'))],
  SADD: [key, some(fc.constantFrom('1', '2', '10'))],
  SET: [fc.constantFrom('w1', 'w2', 'w10'), fc.constantFrom('5', '3', '20')],
  HSET: [fc.constantFrom('h1', 'h2'), member, fc.constantFrom('1', '7')],
  LRANGE: [fc.constant('c'), fc.constant('0'), fc.constant('-1')],
};

/** Generates Lua expressions that mix numbers, strings and replies, and are valid often enough. */
const { lua } = fc.letrec<{ lua: string }>((tie) => ({
  lua: fc.oneof(
    { maxDepth: 3, withCrossShrink: true },
    fc.constantFrom(
      '0',
      '1',
      '-7',
      '2.5',
      '1e15',
      '3000000000',
      "'x'",
      "'12'",
      "''",
      'nil',
      'true',
      'false',
      'ARGV[1]',
    ),
    fc
      .tuple(tie('lua'), fc.constantFrom('+', '-', '*', '/', '%', '..', '==', '<', 'and', 'or'), tie('lua'))
      .map(([one, operator, other]) => `(${one} ${operator} ${other})`),
    fc
      .tuple(
        fc.constantFrom(
          'tostring',
          'tonumber',
          'type',
          'math.floor',
          'string.len',
          'string.upper',
          'cjson.encode',
          'bit.tobit',
          'redis.sha1hex',
        ),
        tie('lua'),
      )
      .map(([name, argument]) => `${name}(${argument})`),
    fc.tuple(tie('lua'), tie('lua')).map((items) => `{${items.join(', ')}}`),
    fc.tuple(tie('lua'), tie('lua')).map(([text, count]) => `string.sub(${text}, ${count})`),
    tie('lua').map((value) => `cmsgpack.unpack(cmsgpack.pack(${value}))`),
    tie('lua').map((value) => `cjson.decode(cjson.encode({${value}}))[1]`),
    fc
      .tuple(fc.constantFrom('call', 'pcall'), fc.constantFrom('get', 'incr', 'lrange', 'hgetall', 'type', 'nosuch'))
      .map(([how, name]) => `redis.${how}('${name}', KEYS[1]${name === 'lrange' ? ', 0, -1' : ''})`),
    tie('lua').map((value) => `redis.pcall('set', KEYS[1], ${value})`),
  ),
}));

const scripts: Grammar = {
  EVAL: [lua.map((value) => `return ${value}`), fc.constant('1'), key, value],
  RPUSH: [key, value],
  HSET: [key, member, value],
  GET: [key],
  DEL: [key],
};

/** Redis promises no order for the fields of these replies, so they are compared sorted. */
const ANY_ORDER = new Set(['HGETALL', 'HKEYS']);
const comparable = ([name]: readonly string[], answer: string): string => {
  // Error messages differ between Lua interpreters.
  if (name === 'EVAL') return answer.replaceAll(/-[^\r]*/g, 'an error');
  return ANY_ORDER.has(name) ? answer.split('\r\n').sort().join(' ') : answer;
};

const commandsOf = (grammar: Grammar): fc.Arbitrary<string[][]> =>
  fc.array(
    fc.oneof(
      ...Object.entries(grammar).map(([name, args]) =>
        fc.tuple(...args).map((given) => [name, ...(given as (string | readonly string[])[]).flat()]),
      ),
    ),
    { minLength: 1, maxLength: 30 },
  );

(hasProgram('redis-server') ? describe : describe.skip)('the replies equal those of a real Redis', () => {
  let gateway: TestGateway;
  let peer: RealRedis;
  beforeAll(async () => {
    peer = await startRealRedis();
    gateway = await startRedisGateway();
  });
  afterAll(async () => {
    await gateway?.stop();
    await peer?.stop();
  });

  test.each([
    ['entries', entries, 2],
    ['entries', entries, 3],
    ['streams', streams, 2],
    ['streams', streams, 3],
    ['scripts', scripts, 2],
    ['sorted entries', sorting, 2],
  ])('for commands on %s (row %#)', async (_what, grammar, version) => {
    const [tideline, redis] = await Promise.all([RawRedis.connect(gateway.respPort), RawRedis.connect(peer.socket)]);
    for (const each of [tideline, redis]) await each.command('HELLO', version);
    await fc.assert(
      fc.property(commandsOf(grammar), async (commands) => {
        for (const each of [tideline, redis]) await each.command('FLUSHALL');
        for (const [i, command] of commands.entries()) {
          const bytes = encodeCommand(command.map((argument) => Buffer.from(argument, 'latin1')));
          const [actual, expected] = await Promise.all([tideline.exchange(bytes), redis.exchange(bytes)]);
          expect({ after: commands.slice(0, i), command, answer: comparable(command, actual) }).toEqual({
            after: commands.slice(0, i),
            command,
            answer: comparable(command, expected),
          });
        }
      }),
      { numRuns: 60 },
    );
    tideline.close();
    redis.close();
  });

  test("for scripts that use Lua's libraries, with the texts of their errors", async () => {
    const clients = await Promise.all([RawRedis.connect(gateway.respPort), RawRedis.connect(peer.socket)]);
    const scripts = await fc.sample(luaScript, { numRuns: 1000 });
    const answers = async (client: RawRedis): Promise<string[]> => {
      await client.command('FLUSHALL');
      const commands = scripts.map((text, i) => encodeCommand(['EVAL', text, 1, `k${i % 50}`, '9']));
      return (await client.exchange(Buffer.concat(commands))).split(/\r\n(?=[$-]\w)/);
    };
    const [actual, expected] = await Promise.all(clients.map(answers));
    expect(expected).toHaveLength(scripts.length);
    const compared = scripts.map((text, i) => [text.slice(text.lastIndexOf('\n')), actual[i], expected[i]]);
    expect(compared.filter(([, ours, theirs]) => ours !== theirs)).toEqual([]);
    for (const client of clients) client.close();
  });
});
