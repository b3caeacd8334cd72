import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import request from 'supertest';
import type { TestGateway } from '../support/test-gateway.js';
import { RawRedis, encodeCommand } from './support/raw-redis.js';
import { startRedisGateway } from './support/redis-gateway.js';

let gateway: TestGateway;
let redis: RawRedis;
beforeAll(async () => {
  gateway = await startRedisGateway({
    topics: [{ name: 'default' }, { name: 'wide', partitions: 4 }],
    argv: ['--resp-databases', 'default,wide', '--record-bytes-max', '1MiB'],
  });
});
afterAll(() => gateway.stop());
beforeEach(async () => {
  redis = await RawRedis.connect(gateway.respPort);
});
afterEach(() => redis.close());

const lines = (...commands: readonly string[]): string => commands.map((command) => `${command}\r\n`).join('');

describe('a connection', () => {
  test('uses RESP3 after HELLO 3, and RESP2 before', async () => {
    expect(await redis.exchange(lines('GET none', 'HELLO 3', 'GET none'))).toMatch(
      /^\$-1\r\n%7\r\n\$6\r\nserver\r\n\$5\r\nredis\r\n.*proto\r\n:3\r\n.*_\r\n$/s,
    );
  });

  test('gets an error for each invalid command, and stays open', async () => {
    expect(await redis.exchange(lines('NOPE a b', 'GET', 'SET k v NX XX', 'INCRBY k x', 'SELECT 9', 'PING'))).toBe(
      "-ERR unknown command 'NOPE', with args beginning with: 'a' 'b' \r\n" +
        "-ERR wrong number of arguments for 'get' command\r\n" +
        '-ERR syntax error\r\n-ERR value is not an integer or out of range\r\n-ERR DB index is out of range\r\n+PONG\r\n',
    );
  });

  test('gets an error for any write to an empty key', async () => {
    const writes = ["SET '' x", "MSET a 1 '' x", "HSET '' f v", "INCR ''", "RPUSH '' x"];
    const replies = (await redis.exchange(lines(...writes))).trimEnd().split('\r\n');
    expect(replies).toEqual(writes.map(() => '-ERR the key is empty: it needs at least one character'));
  });

  test('stays open after a value that is too long', async () => {
    const large = encodeCommand(['SET', 'large', Buffer.alloc(1024 * 1024 + 1)]);
    expect(await redis.exchange(Buffer.concat([large, Buffer.from(lines('PING'))]))).toBe(
      '-ERR string exceeds maximum allowed size: the limit is 1048576 (--record-bytes-max)\r\n+PONG\r\n',
    );
  });

  test('is closed after a protocol error, and silently for an HTTP request', async () => {
    expect(await redis.exchange('*1\r\n!\r\n')).toBe("-ERR Protocol error: expected '$', got '!'\r\n");
    const browser = await RawRedis.connect(gateway.respPort);
    expect(await browser.exchange('POST / HTTP/1.1\r\nHost: localhost\r\n\r\nSET k v\r\n')).toBe('');
    expect([redis.closed, browser.closed]).toEqual([true, true]);
  });

  test('gets the replies to commands sent before a half-close or a protocol error', async () => {
    const half = await RawRedis.connect(gateway.respPort);
    half.end(lines('SET half 1', 'GET half', 'PING'));
    expect(await half.rest()).toBe('+OK\r\n$1\r\n1\r\n+PONG\r\n');
    expect(await redis.exchange(lines('SET half "2 3"', 'PING "'))).toBe(
      '+OK\r\n-ERR Protocol error: unbalanced quotes in request\r\n',
    );
  });

  test('accepts commands with 70,000 arguments', async () => {
    const members = Array.from({ length: 70_000 }, (_, i) => `m${i}`);
    expect(await redis.command('SADD', 'members', ...members)).toBe(':70000\r\n');
    expect(await redis.command('DEL', ...members)).toBe(':0\r\n');
  });

  test('switches to another view with SELECT', async () => {
    expect(await redis.exchange(lines('SELECT 1', 'SET here 1', 'SELECT 0', 'GET here'))).toBe(
      '+OK\r\n+OK\r\n+OK\r\n$-1\r\n',
    );
  });
});

describe('a pipeline', () => {
  test('is answered in order, and a read sees earlier writes but no later ones', async () => {
    const commands = ['SET a 1', 'GET a', 'INCR a', 'GET a', 'SET a 9', 'GET a', 'DEL a b', 'GET a', 'PING'];
    expect(await redis.exchange(lines(...commands))).toBe(
      '+OK\r\n$1\r\n1\r\n:2\r\n$1\r\n2\r\n+OK\r\n$1\r\n9\r\n:1\r\n$-1\r\n+PONG\r\n',
    );
  });

  test('may span several partitions', async () => {
    const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
    const commands = ['SELECT 1', `MSET ${keys.map((key) => `${key} ${key}`).join(' ')}`, `MGET ${keys.join(' ')}`];
    const values = keys.map((key) => `$${key.length}\r\n${key}\r\n`).join('');
    expect(await redis.exchange(lines(...commands, `DEL ${keys.join(' ')}`))).toBe(
      `+OK\r\n+OK\r\n*20\r\n${values}:20\r\n`,
    );
  });

  test('batches many writes into at most two appends', async () => {
    const before = gateway.log.node.calls.append;
    const answer = await redis.exchange(lines(...Array.from({ length: 500 }, (_, i) => `SET k${i} v`)));
    expect(answer).toBe('+OK\r\n'.repeat(500));
    expect(gateway.log.node.calls.append - before).toBeLessThanOrEqual(2);
  });
});

describe('an entry', () => {
  test('is shared with REST', async () => {
    await redis.exchange(lines('SET shared text EX 100'));
    const got = await request(gateway.server).get('/v1/views/default/entries/shared').expect(200);
    expect(got.body.toString()).toBe('text');
    expect(Date.parse(got.headers['tideline-expires-at'])).toBeGreaterThan(Date.now() + 90_000);
    await request(gateway.server).put('/v1/views/default/entries/shared').send('other').expect(200);
    expect(await redis.exchange(lines('GET shared', 'TTL shared'))).toBe('$5\r\nother\r\n:-1\r\n');
  });

  test('has the TTL that PX, EXPIRE and PERSIST give it', async () => {
    const commands = ['SET k v PX 100000', 'TTL k', 'PERSIST k', 'TTL k', 'EXPIRE k 50', 'EXPIRE k 60 NX', 'TTL k'];
    expect(await redis.exchange(lines(...commands, 'EXPIRE k 99999999999', 'EXPIRE k -1', 'GET k', 'TTL k'))).toBe(
      '+OK\r\n:100\r\n:1\r\n:-1\r\n:1\r\n:0\r\n:50\r\n:1\r\n:1\r\n$-1\r\n:-2\r\n',
    );
  });
});

describe('a transaction', () => {
  test('answers with the results of its commands, errors among them', async () => {
    const commands = ['MULTI', 'SET t 1', 'INCR t', 'GET t', 'HGET t f', 'PING', 'EXEC'];
    expect(await redis.exchange(lines(...commands))).toBe(
      `+OK\r\n${'+QUEUED\r\n'.repeat(5)}*5\r\n+OK\r\n:2\r\n$1\r\n2\r\n` +
        '-WRONGTYPE Operation against a key holding the wrong kind of value\r\n+PONG\r\n',
    );
  });

  test('is executed despite invalid arguments, which fail only their own commands', async () => {
    const commands = ['SET t 1 EX x', 'LRANGE t a b', 'EVALSHA none 0', 'SET t 2', 'GET t'];
    expect(await redis.exchange(lines('MULTI', ...commands, 'EXEC'))).toBe(
      `+OK\r\n${'+QUEUED\r\n'.repeat(5)}*5\r\n${'-ERR value is not an integer or out of range\r\n'.repeat(2)}` +
        '-NOSCRIPT No matching script. Please use EVAL.\r\n+OK\r\n$1\r\n2\r\n',
    );
    expect(await redis.exchange(lines('MULTI', 'CLIENT NOPE', 'EXEC'))).toMatch(/^\+OK\r\n-ERR .*\r\n-EXECABORT /);
  });

  test('is aborted after a malformed command, or for keys of several partitions', async () => {
    expect(await redis.exchange(lines('MULTI', 'SET t', 'EXEC', 'MULTI', 'DISCARD', 'EXEC'))).toBe(
      "+OK\r\n-ERR wrong number of arguments for 'set' command\r\n" +
        '-EXECABORT Transaction discarded because of previous errors.\r\n+OK\r\n+OK\r\n-ERR EXEC without MULTI\r\n',
    );
    expect(await redis.exchange(lines('SELECT 1', 'MULTI', 'MSET a 1 b 1 c 1 d 1 e 1', 'EXEC'))).toBe(
      "+OK\r\n+OK\r\n-CROSSSLOT Keys in request don't hash to the same slot\r\n" +
        '-EXECABORT Transaction discarded because of previous errors.\r\n',
    );
  });

  test('is limited to one database, including its watched keys', async () => {
    expect(await redis.exchange(lines('MULTI', 'SELECT 0', 'SET t 1', 'EXEC', 'MULTI', 'SELECT 1', 'DISCARD'))).toBe(
      '+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n+OK\r\n' +
        '-ERR SELECT of another database inside MULTI is not allowed\r\n+OK\r\n',
    );
    expect(await redis.exchange(lines('WATCH t', 'SELECT 1', 'MULTI', 'GET t', 'EXEC'))).toMatch(
      /QUEUED\r\n-CROSSSLOT /,
    );
  });

  test('has the confirmation of a SUBSCRIBE in the reply to EXEC', async () => {
    expect(await redis.exchange(lines('MULTI', 'SUBSCRIBE news', 'SET k v', 'EXEC', 'UNSUBSCRIBE', 'GET k'))).toBe(
      '+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n+OK\r\n' +
        '*3\r\n$11\r\nunsubscribe\r\n$4\r\nnews\r\n:0\r\n$1\r\nv\r\n',
    );
  });

  test('with watched keys is executed only if none has changed', async () => {
    const other = await RawRedis.connect(gateway.respPort);
    const counting = lines('MULTI', 'INCR watched', 'EXEC');
    await redis.exchange(lines('DEL watched', 'WATCH watched none'));
    expect(await redis.exchange(counting)).toBe('+OK\r\n+QUEUED\r\n*1\r\n:1\r\n');
    await redis.exchange(lines('WATCH watched'));
    await other.exchange(lines('EXPIRE watched 100'));
    expect(await redis.exchange(counting)).toBe('+OK\r\n+QUEUED\r\n*-1\r\n');
    await redis.exchange(lines('WATCH watched'));
    await other.exchange(lines('SET watched 5'));
    expect(await redis.exchange(lines('MULTI', 'GET watched', 'EXEC'))).toBe('+OK\r\n+QUEUED\r\n*-1\r\n');
    expect(await redis.exchange(counting)).toBe('+OK\r\n+QUEUED\r\n*1\r\n:6\r\n');
    other.close();
  });
});

describe('all keys', () => {
  test('are scanned with a number as cursor, over several partitions, and counted', async () => {
    const keys = Array.from({ length: 500 }, (_, i) => `scan:${i}`);
    await redis.exchange(
      lines('SELECT 1', 'FLUSHDB', `MSET ${keys.map((key) => `${key} v`).join(' ')}`, 'RPUSH a-list 1'),
    );
    const found = new Set<string>();
    let cursor = '0';
    do {
      const answer = await redis.exchange(lines(`SCAN ${cursor} MATCH scan:* COUNT 50`));
      const [next, ...page] = answer.split('\r\n').filter((line) => /^[^*$]/.test(line));
      for (const key of page) found.add(key);
      cursor = next;
    } while (cursor !== '0');
    expect([...found].sort()).toEqual([...keys].sort());
    expect(await redis.exchange(lines('DBSIZE', 'SCAN 0 TYPE list COUNT 10000'))).toMatch(/^:501\r\n\*2\r\n/);
    expect(await redis.exchange(lines('KEYS *:499', 'FLUSHALL', 'DBSIZE', 'RANDOMKEY'))).toBe(
      '*1\r\n$8\r\nscan:499\r\n+OK\r\n:0\r\n$-1\r\n',
    );
  });
});

describe('indexes and counts', () => {
  const last = '9223372036854775807';
  const first = '-9223372036854775808';
  test.each([
    [`LRANGE places ${first} ${last}`, '*3\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n'],
    [`LINDEX places ${last}`, '$-1\r\n'],
    [`LREM places ${last} ${last}`, ':0\r\n'],
    [`LPOS places b COUNT ${last}`, '*1\r\n:1\r\n'],
    [`GETRANGE text 1 ${last}`, '$2\r\nxt\r\n'],
    [`ZRANGEBYSCORE scores 0 ${last} LIMIT 1 ${last}`, '*1\r\n$1\r\nb\r\n'],
    [`ZRANGE scores 1 ${last} BYSCORE`, '*2\r\n$1\r\na\r\n$1\r\nb\r\n'],
    [`LPOP places ${last}`, '*3\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n'],
    [
      'XRANGE stream 1700000000000000-1 +',
      `*1\r\n*2\r\n$18\r\n1700000000000000-1\r\n*2\r\n$5\r\nlimit\r\n$19\r\n${last}\r\n`,
    ],
    ['LRANGE places 0 9223372036854775808', '-ERR value is not an integer or out of range\r\n'],
    [`INCRBY text2 ${last}`, '-ERR value is not an integer or out of range\r\n'],
  ])('may have 64 bits: %s', async (command, reply) => {
    await redis.exchange(
      lines(
        'DEL places stream',
        'RPUSH places a b c',
        'SET text txt',
        'ZADD scores 1 a 9e18 b',
        `XADD stream 1700000000000000-1 limit ${last}`,
      ),
    );
    expect(await redis.exchange(lines(command))).toBe(reply);
  });
});

test('SORT BY a pattern without * keeps the list’s order, or reverses it with DESC', async () => {
  expect(await redis.exchange(lines('DEL l', 'RPUSH l 2 3 1', 'SORT l BY none', 'SORT l BY none DESC'))).toMatch(
    /:3\r\n\*3\r\n\$1\r\n2\r\n\$1\r\n3\r\n\$1\r\n1\r\n\*3\r\n\$1\r\n1\r\n\$1\r\n3\r\n\$1\r\n2\r\n$/,
  );
});

describe('several sets', () => {
  test('are combined by union, intersection and difference', async () => {
    await redis.exchange(lines('DEL s t z', 'SADD s a b c', 'SADD t b c d', 'ZADD z 2 b 5 e'));
    const numbers = lines('SINTERCARD 2 s t', 'ZINTERCARD 2 z s LIMIT 1');
    expect(await redis.exchange(lines('SINTER s t', 'SDIFF s t') + numbers)).toBe(
      '*2\r\n$1\r\nb\r\n$1\r\nc\r\n*1\r\n$1\r\na\r\n:2\r\n:1\r\n',
    );
    expect(await redis.exchange(lines('ZUNION 2 z s WEIGHTS 1 3 WITHSCORES', 'ZDIFF 2 z s'))).toBe(
      '*8\r\n$1\r\na\r\n$1\r\n3\r\n$1\r\nc\r\n$1\r\n3\r\n$1\r\nb\r\n$1\r\n5\r\n$1\r\ne\r\n$1\r\n5\r\n' +
        '*1\r\n$1\r\ne\r\n',
    );
  });
});

describe('commands that write several keys', () => {
  test('move and copy entries unchanged, with their TTL', async () => {
    await redis.exchange(lines('DEL list other', 'RPUSH list a b c', 'EXPIRE list 100'));
    expect(
      await redis.exchange(lines('RENAME list other', 'TTL other', 'LLEN other', 'EXISTS list', 'RENAME list x')),
    ).toBe('+OK\r\n:100\r\n:3\r\n:0\r\n-ERR no such key\r\n');
    expect(
      await redis.exchange(lines('LMOVE other list LEFT RIGHT', 'COPY other list', 'COPY other list REPLACE')),
    ).toBe('$1\r\na\r\n:0\r\n:1\r\n');
  });

  test('lose no element when many clients run them at once', async () => {
    await redis.exchange(lines('DEL from to', `RPUSH from ${Array.from({ length: 20 }, (_, i) => i).join(' ')}`));
    const movers = await Promise.all(Array.from({ length: 5 }, () => RawRedis.connect(gateway.respPort)));
    await Promise.all(
      movers.map((mover) => mover.exchange(lines(...Array.from({ length: 4 }, () => 'RPOPLPUSH from to')))),
    );
    for (const mover of movers) mover.close();
    const moved = (await redis.command('LRANGE', 'to', 0, -1)).split('\r\n').filter((line) => /^\d/.test(line));
    expect(moved.map(Number)).toEqual(Array.from({ length: 20 }, (_, i) => i));
  });

  test('store the results of set and bit operations', async () => {
    await redis.exchange(lines('DEL s t u', 'SADD s a b', 'SADD t b c', 'SET x ab', 'SET y b'));
    const commands = ['SUNIONSTORE u s t', 'ZUNIONSTORE u 2 s t', 'ZSCORE u b', 'BITOP AND u x y', 'MSETNX u 1 v 2'];
    expect(await redis.exchange(lines(...commands))).toBe(':3\r\n:3\r\n$1\r\n2\r\n:2\r\n:0\r\n');
  });
});

test('XADD takes its options in any order', async () => {
  const commands = lines('XADD optional MAXLEN 1 NOMKSTREAM * f v', 'XADD optional LIMIT 5 MAXLEN ~ 1 7-1 f v');
  expect(await redis.exchange(commands)).toBe('$-1\r\n$3\r\n7-1\r\n');
});
