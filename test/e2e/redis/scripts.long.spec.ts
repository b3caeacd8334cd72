import { createHash } from 'node:crypto';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import request from 'supertest';
import { systemClock, systemScheduler } from '#kernel';
import type { TestGateway } from '../support/test-gateway.js';
import { RawRedis, encodeCommand } from './support/raw-redis.js';
import { startRedisGateway } from './support/redis-gateway.js';

let gateway: TestGateway;
let redis: RawRedis;
beforeAll(async () => {
  gateway = await startRedisGateway({
    topics: [{ name: 'default' }, { name: 'wide', partitions: 4 }],
    argv: ['--resp-databases', 'default,wide'],
    limits: { scriptMsMax: 1000 },
  });
});
afterAll(() => gateway.stop());
beforeEach(async () => {
  redis = await RawRedis.connect(gateway.respPort);
  await redis.command('FLUSHALL');
});
afterEach(() => redis.close());

const run = (text: string, keys: readonly string[] = [], ...args: readonly string[]): Promise<string> =>
  redis.command('EVAL', text, keys.length, ...keys, ...args);

describe('a script', () => {
  test('reads its own writes, which are stored afterwards', async () => {
    const text = `redis.call('rpush', KEYS[1], 'a', 'b') redis.call('rpoplpush', KEYS[1], 'other')
      redis.call('set', 'text', 'x', 'px', ARGV[1]) return redis.call('lrange', 'other', 0, -1)`;
    expect(await run(text, ['list'], '100000')).toBe('*1\r\n$1\r\nb\r\n');
    expect(await redis.command('LRANGE', 'list', 0, -1)).toBe('*1\r\n$1\r\na\r\n');
    // The machine may stall for seconds.
    expect(await redis.command('TTL', 'text')).toMatch(/^:(100|9\d)\r\n$/);
  });

  test('is run by EVALSHA after SCRIPT LOAD, until SCRIPT FLUSH', async () => {
    const digest = (await redis.command('SCRIPT', 'LOAD', 'return ARGV[1]')).split('\r\n')[1];
    expect(await redis.command('EVALSHA', digest, 0, 'x')).toBe('$1\r\nx\r\n');
    expect(await redis.command('SCRIPT', 'EXISTS', digest, 'none')).toBe('*2\r\n:1\r\n:0\r\n');
    await redis.command('SCRIPT', 'FLUSH');
    expect(await redis.command('EVALSHA', digest, 0)).toBe('-NOSCRIPT No matching script. Please use EVAL.\r\n');
  });

  test('may begin with a shebang that names its engine and flags', async () => {
    expect(await run('#!lua\nreturn 7')).toBe(':7\r\n');
    expect(await run("#!lua flags=no-writes,allow-stale\nreturn redis.call('set', 'k', 1)")).toMatch(
      /^-ERR Write commands are not allowed from read-only scripts\. .*user_script:2\.\r\n$/,
    );
    expect(await run('#!js\nreturn 7')).toBe('-ERR Unexpected engine in script shebang: js\r\n');
    expect(await run('#!lua flags=fast\nreturn 7')).toBe('-ERR Unexpected flag in script shebang: fast\r\n');
  });

  test('run by EVAL_RO may call PING, but not PUBLISH', async () => {
    expect(await redis.command('EVAL_RO', "return redis.call('ping')", 0)).toBe('+PONG\r\n');
    expect(await redis.command('EVAL_RO', "return redis.call('publish', 'a', 'b')", 0)).toMatch(
      /^-ERR Write commands /,
    );
  });

  test('returns doubles, maps and sets as tables with those field names', async () => {
    expect(await run('return {{double = 3.5}, {map = {a = 1}}, {set = {b = true}}}')).toBe(
      '*3\r\n$3\r\n3.5\r\n*2\r\n$1\r\na\r\n:1\r\n*1\r\n$1\r\nb\r\n',
    );
  });

  test('gets the types of RESP3 after setresp(3), and the next script gets those of RESP2', async () => {
    await redis.exchange('HSET h f v\r\nSADD s m\r\nZADD z 1.5 m\r\n');
    const text = `redis.setresp(3) local call = redis.call
      return {call('hgetall', 'h').map.f, call('smembers', 's').set.m, tostring(call('zscore', 'z', 'm').double),
        type(call('get', 'none')), call('zrange', 'z', 0, 0, 'withscores')[1][1], false}`;
    expect(await run(text)).toBe('*6\r\n$1\r\nv\r\n:1\r\n$3\r\n1.5\r\n$3\r\nnil\r\n$1\r\nm\r\n:0\r\n');
    expect(await run("return {redis.call('hgetall', 'h')[2], type(redis.call('get', 'none'))}")).toBe(
      '*2\r\n$1\r\nv\r\n$7\r\nboolean\r\n',
    );
    await redis.command('HELLO', 3);
    expect(
      await run("redis.setresp(3) return {redis.call('hgetall', 'h'), redis.call('zscore', 'z', 'm'), true}"),
    ).toBe('*3\r\n%1\r\n$1\r\nf\r\n$1\r\nv\r\n,1.5\r\n#t\r\n');
    expect(await run('redis.setresp(4)')).toMatch(/^-ERR RESP version must be 2 or 3/);
  });

  test('keeps the writes made before an error, as in Redis', async () => {
    expect(await run("redis.call('set', 'before', 1) return redis.call('lpop', 'before')")).toMatch(/^-WRONGTYPE /);
    expect(await redis.command('GET', 'before')).toBe('$1\r\n1\r\n');
  });

  test.each(['while true do end', "return ('x'):rep(1e9)"])('is stopped without effect: %s', async (text) => {
    const other = await RawRedis.connect(gateway.respPort);
    const [stopped, answer] = await Promise.all([
      run(`redis.call('set', 'lost', 1) ${text}`),
      other.exchange(encodeCommand(['EVAL', "return redis.call('incr', 'kept')", 0])),
    ]);
    expect(stopped).toMatch(/^-ERR the script .* was stopped; it has had no effect\r\n$/);
    expect(answer).toBe(':1\r\n');
    expect(await redis.command('MGET', 'lost', 'kept')).toBe('*2\r\n$-1\r\n$1\r\n1\r\n');
    other.close();
  });

  test('that is stopped is counted', async () => {
    const count = async (reason: string): Promise<number> => {
      const { text } = await request(gateway.server).get('/metrics');
      const series = new RegExp(`^tideline_scripts_stopped_total\\{view="default",reason="${reason}".*\\} (\\d+)`, 'm');
      return Number(series.exec(text)?.[1] ?? 0);
    };
    const before = { size: await count('size'), time: await count('time') };
    const reply = await run("local s, t = ('x'):rep(1e6), {} for i = 1, 99 do t[i] = s end return t");
    // On a slow machine, copying the reply reaches the limit on time first.
    expect(reply).toMatch(/^-ERR the script (made a reply of more than 64 MiB|ran for more than 250 ms)/);
    const reason = reply.includes('64 MiB') ? 'size' : 'time';
    expect(await count(reason)).toBe(before[reason] + 1);
  });

  test('does not fail because the scripts beside it write much to one key', async () => {
    const push = encodeCommand(['EVAL', "return redis.call('rpush', 'big', ARGV[1])", 0, 'x'.repeat(40_000)]);
    const clients = await Promise.all(Array.from({ length: 4 }, () => RawRedis.connect(gateway.respPort)));
    const answers = await Promise.all(clients.map((client) => client.exchange(Buffer.concat(Array(20).fill(push)))));
    expect(answers.join('')).toMatch(/^(:\d+\r\n){80}$/);
    for (const client of clients) client.close();
  });

  test('renames a collection that is larger than a record, and moves a member out of one', async () => {
    const text = `for i = 1, 30 do redis.call('sadd', 'a', ('x'):rep(50000) .. i) end redis.call('sadd', 'a', 'm')
      redis.call('pexpire', 'a', 1000000) return 1`;
    expect(await run(text)).toBe(':1\r\n');
    expect(await run("redis.call('rename', 'a', 'b') return redis.call('smove', 'b', 'c', 'm')")).toBe(':1\r\n');
    expect(await run("return {redis.call('exists', 'a'), redis.call('scard', 'b'), redis.call('ttl', 'b') > 0}")).toBe(
      '*3\r\n:0\r\n:30\r\n:1\r\n',
    );
  });

  test('may use more keys than the conditions of one record hold', async () => {
    const text = "for i = 1, 400 do redis.call('incr', ('k'):rep(4000) .. i) end return 1";
    expect(await run(text)).toBe(':1\r\n');
    expect(await redis.command('DBSIZE')).toBe(':400\r\n');
  });

  test('may call INFO, PUBSUB and SORT, and SELECT its own database', async () => {
    const text = `redis.call('select', 0) redis.call('rpush', 'l', 2, 1)
      return {redis.call('info', 'server'):match('redis_mode:(%a+)'), redis.call('pubsub', 'numpat'), redis.call('sort', 'l')[1]}`;
    expect(await run(text)).toBe('*3\r\n$10\r\nstandalone\r\n:0\r\n$1\r\n1\r\n');
    expect(await run("return redis.call('select', 1)")).toMatch(/^-ERR a script works on one database/);
  });

  test('is limited to one partition, also for keys that it has not declared', async () => {
    await redis.command('SELECT', 1);
    const text = "for i = 1, 20 do redis.call('incr', 'k' .. i) end return 1";
    expect(await run(text, ['k1'])).toMatch(/^-CROSSSLOT /);
  });

  test('may call KEYS and PUBLISH', async () => {
    const listener = await RawRedis.connect(gateway.respPort);
    listener.write('SUBSCRIBE news\r\n');
    await listener.next(':1\r\n');
    await redis.command('SET', 'found', 1);
    expect(await run("redis.call('publish', 'news', 'hello') return redis.call('keys', 'f*')")).toBe(
      '*1\r\n$5\r\nfound\r\n',
    );
    expect(await listener.next('hello')).toContain('news');
    listener.close();
  });

  test('inside a transaction sees the writes of the other commands', async () => {
    const commands = [
      ['MULTI'],
      ['SET', 'n', 1],
      ['EVAL', "return redis.call('incr', 'n')", 0],
      ['GET', 'n'],
      ['EXEC'],
    ].map(encodeCommand);
    expect(await redis.exchange(Buffer.concat(commands))).toBe(
      `+OK\r\n${'+QUEUED\r\n'.repeat(3)}*3\r\n+OK\r\n:2\r\n$1\r\n2\r\n`,
    );
  });

  test('is batched with other pipelined scripts, even if each takes some milliseconds', async () => {
    let nowMs = 0;
    const clock = { wallMs: systemClock.wallMs, monotonicMs: () => (nowMs += 2) };
    const slow = await startRedisGateway({ time: { clock, scheduler: systemScheduler } });
    const client = await RawRedis.connect(slow.respPort);
    const count = encodeCommand(['EVAL', "return redis.call('incr', 'n')", 0]);
    await client.exchange(count);
    expect(await client.exchange(Buffer.concat(Array(20).fill(count)))).toMatch(/:21\r\n$/);
    const { headers } = await request(slow.server).get('/v1/views/default/entries/n').expect(200);
    // Each batch of scripts appends a guard and a record.
    expect(Number(headers['tideline-offset'])).toBeLessThan(2 * 5);
    client.close();
    await slow.stop();
  });

  test('increments atomically among concurrent scripts and plain commands', async () => {
    const clients = await Promise.all(Array.from({ length: 8 }, () => RawRedis.connect(gateway.respPort)));
    const script = encodeCommand(['EVAL', "return redis.call('incrby', KEYS[1], 1)", 1, 'n']);
    const plain = encodeCommand(['INCR', 'n']);
    const answers = await Promise.all(
      clients.map((client, i) => client.exchange(Buffer.concat(Array(50).fill(i % 4 === 0 ? plain : script)))),
    );
    const numbers = answers.flatMap((answer) => answer.match(/\d+/g)!.map(Number)).sort((a, b) => a - b);
    expect(numbers).toEqual(Array.from({ length: 400 }, (_, i) => i + 1));
    for (const client of clients) client.close();
  });
});

test('a loop of SCAN within pcall sees every key once', async () => {
  await redis.command('MSET', ...Array.from({ length: 1000 }, (_, n) => [`key${n}`, 'v']).flat());
  const loop = `local cursor, n = '0', 0
    repeat local page = redis.call('SCAN', cursor, 'COUNT', 2) cursor = page[1] n = n + #page[2] until cursor == '0'
    return n`;
  expect(await run(`return select(2, pcall(function() ${loop} end))`)).toBe(':1000\r\n');
});

test('FLUSHDB in a script removes the stored keys and those that the script has written before it', async () => {
  await redis.command('MSET', 'a', 1, 'b', 2);
  const text =
    "redis.call('set', 'c', 3) redis.call('flushdb') redis.call('incr', 'a') return redis.call('exists', 'b', 'c')";
  expect([await run(text), await redis.exchange('KEYS *\r\nGET a\r\n')]).toEqual([
    ':0\r\n',
    '*1\r\n$1\r\na\r\n$1\r\n1\r\n',
  ]);
  expect(await redis.exchange("MULTI\r\nFLUSHDB\r\nEVAL 'return 1' 0\r\nEXEC\r\nDBSIZE\r\n")).toMatch(
    /\+OK\r\n:1\r\n:0\r\n$/,
  );
});

test('a transaction may load a script and run it', async () => {
  const digest = createHash('sha1').update('return 48').digest('hex');
  expect(await redis.exchange(`MULTI\r\nSCRIPT LOAD 'return 48'\r\nEVALSHA ${digest} 0\r\nEXEC\r\n`)).toMatch(
    /\r\n:48\r\n$/,
  );
});
