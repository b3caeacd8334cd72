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
