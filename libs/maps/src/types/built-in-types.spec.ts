import { describe, expect, test } from '@jest/globals';
import { dataTypeConformance } from '../testing/data-type.conformance.js';
import { TypedEntry } from '../testing/typed-entry.js';
import { CommandTable } from './command-table.js';
import { BUILT_IN_TYPES, validateCommand } from './built-in-types.js';

describe.each([...BUILT_IN_TYPES])('the type $name', (type) => {
  dataTypeConformance(type);
});

test('commands reject an entry of another type, and plain bytes that they cannot parse', () => {
  const e = new TypedEntry(BUILT_IN_TYPES);
  e.run('sadd', 'a');
  const { offset } = e.entry!;
  const otherTypeCommands: readonly (readonly [string, ...string[]])[] = [
    ['hset', 'f', 'v'],
    ['lpush', 'a'],
    ['zadd', '1', 'a'],
    ['get'],
    ['incr'],
    ['getbit', '1'],
    ['json.get'],
  ];
  for (const [name, ...args] of otherTypeCommands)
    expect(e.apply(name, args)).toMatchObject({ code: 'wrong-type', entryOffset: offset });
  e.put('plain');
  for (const name of ['scard', 'hlen', 'llen', 'zcard', 'json.get']) expect(e.run(name)).toBe('wrong-type');
  expect(e.run('incr')).toBe('not-an-integer');
});

/** All commands of 0.1.0. Nothing is added to them. */
const COMMANDS_OF_010 = `
  put-if del-if del exists type version touch expire pexpireat persist pttl pexpiretime restore-entry get getset getdel getex append strlen getrange setrange set
  setnx incr decr incrby decrby incrbyfloat setbit getbit bitcount bitpos bitfield bitfield_ro hset hsetnx hget hmget hgetall hdel hexists hlen hkeys hvals
  hstrlen hrandfield hincrby hincrbyfloat lpush rpush lpushx rpushx lpop rpop llen lrange lindex lset linsert lrem ltrim lpos sadd srem sismember smismember
  smembers scard spop srandmember zadd zincrby zrem zscore zmscore zcard zrank zrevrank zrange zrevrange zrangebyscore zrevrangebyscore zrangebylex
  zrevrangebylex zcount zlexcount zremrangebyscore zremrangebyrank zremrangebylex zpopmin zpopmax zrandmember json.get json.set json.merge json.del json.type
  json.numincrby json.arrappend json.arrinsert json.arrpop json.arrlen json.objkeys rename renamenx copy msetnx lmove rpoplpush smove sintercard sunion sinter
  sdiff sunionstore sinterstore sdiffstore zunion zinter zdiff zintercard zunionstore zinterstore zdiffstore zrangestore lmpop zmpop bitop lcs`;

test('every command added after 0.1.0 declares its feature level in `since`', () => {
  const first = new Set(COMMANDS_OF_010.trim().split(/\s+/));
  const table = new CommandTable(BUILT_IN_TYPES);
  const withoutSince = table.names.filter((name) => !first.has(name) && table.find(name)!.command.since === undefined);
  expect(withoutSince).toEqual([]);
  expect([...first].filter((name) => table.find(name) === undefined)).toEqual([]);
});

test('an unknown command or a wrong argument count is rejected before the append, naming the arity', () => {
  expect(validateCommand('fly', [])).toMatchObject({ code: 'unknown-command', outcome: 'rejected' });
  expect(validateCommand('hget', [])?.message).toBe('hget takes 1 argument, not 0');
  expect(validateCommand('sadd', [])?.message).toBe('sadd takes at least 1 argument, not 0');
  expect(validateCommand('zrange', [])?.message).toBe('zrange takes 2 to 8 arguments, not 0');
  expect(validateCommand('toString', [])).toMatchObject({ code: 'unknown-command' });
  expect(validateCommand('incrby', [Buffer.from('5')])).toBeNull();
});
