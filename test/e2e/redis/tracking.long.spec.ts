import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { untilTrue } from '../../support/until-true.js';
import type { TestGateway } from '../support/test-gateway.js';
import { RawRedis } from './support/raw-redis.js';
import { startRedisGateway } from './support/redis-gateway.js';

let gateway: TestGateway;
let cache: RawRedis;
let other: RawRedis;
beforeAll(async () => {
  gateway = await startRedisGateway();
});
afterAll(() => gateway.stop());
beforeEach(async () => {
  cache = await RawRedis.connect(gateway.respPort);
  other = await RawRedis.connect(gateway.respPort);
  await cache.command('HELLO', 3);
  // The read makes the view apply the write before a test begins to watch it.
  await other.exchange('MSET a 1 b 1 c 1\r\nGET a\r\n');
});
afterEach(() => {
  cache.close();
  other.close();
});

const invalidated = (key: string): string => `>2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\n${key}\r\n`;

describe('a client with CLIENT TRACKING', () => {
  test('gets one invalidation when a key that it read changes, and none for other keys', async () => {
    expect(await cache.command('CLIENT', 'TRACKING', 'ON')).toBe('+OK\r\n');
    await cache.command('GET', 'a');
    await other.command('SET', 'b', 2);
    await other.command('SET', 'a', 2);
    expect(await cache.next(invalidated('a'))).toBe(invalidated('a'));
    await other.command('SET', 'a', 3);
    await cache.command('GET', 'b');
    await other.command('DEL', 'b');
    expect(await cache.next(invalidated('b'))).toBe(invalidated('b'));
  });

  test('tracks only opted-in reads with OPTIN, also inside a transaction', async () => {
    await cache.command('CLIENT', 'TRACKING', 'ON', 'OPTIN');
    await cache.command('GET', 'a');
    await cache.exchange('CLIENT CACHING YES\r\nMULTI\r\nPTTL b\r\nGET b\r\nEXEC\r\nGET c\r\n');
    for (const key of ['a', 'c', 'b']) await other.command('SET', key, 2);
    expect(await cache.next(invalidated('b'))).toBe(invalidated('b'));
  });

  test('gets an invalidation for a declared key of its script', async () => {
    await cache.command('CLIENT', 'TRACKING', 'ON');
    await cache.command('EVAL_RO', "return redis.call('GET', KEYS[1])", 1, 'a');
    await other.command('SET', 'a', 2);
    expect(await cache.next(invalidated('a'))).toBe(invalidated('a'));
  });

  test('gets an invalidation for a key that its script has read without declaring it', async () => {
    await cache.command('CLIENT', 'TRACKING', 'ON');
    await cache.command('EVAL', "redis.call('SET', 'c', 2) return redis.call('GET', 'b')", 0);
    await other.command('MSET', 'c', 3, 'b', 2);
    expect(await cache.next(invalidated('b'))).toBe(invalidated('b'));
  });

  const OWN_WRITES = [
    ['a command', 'SET a 2\r\n'],
    ['a transaction', 'MULTI\r\nINCR a\r\nGET b\r\nEXEC\r\n'],
    ['a script', `EVAL "redis.call('INCR', 'a')" 0\r\n`],
  ];

  test.each(OWN_WRITES)(
    'gets the invalidation of its own write before its next reply, and only once: %s',
    async (_, write) => {
      for (const mode of ['', ' BCAST']) {
        await cache.exchange(`CLIENT TRACKING OFF\r\nCLIENT TRACKING ON${mode}\r\nMGET a c\r\n`);
        cache.write(write);
        const received = `${await cache.next('\r\n')}${await cache.command('PING')}`;
        expect(received).toContain(`${invalidated('a')}+PONG`);
        await other.command('SET', 'c', 2);
        expect(await cache.next(invalidated('c'))).toBe(invalidated('c'));
      }
    },
  );

  test.each(OWN_WRITES)('gets no invalidation of its own write with NOLOOP: %s', async (_, write) => {
    for (const mode of ['', ' BCAST']) {
      await cache.exchange(`CLIENT TRACKING OFF\r\nCLIENT TRACKING ON NOLOOP${mode}\r\nMGET a c\r\n`);
      expect(await cache.exchange(write)).not.toContain('invalidate');
      await other.command('SET', 'c', 2);
      expect(await cache.next(invalidated('c'))).toBe(invalidated('c'));
    }
  });

  test('gets invalidations while it is blocked, also for a new time to live', async () => {
    await cache.exchange('CLIENT TRACKING ON\r\nGET a\r\n');
    cache.write('BLPOP empty 0\r\n');
    await untilTrue('a blocked client', async () => (await other.command('INFO')).includes('blocked_clients:1'));
    await other.command('EXPIRE', 'a', 1000);
    expect(await cache.next(invalidated('a'))).toBe(invalidated('a'));
  });

  test('is told to invalidate everything after FLUSHDB', async () => {
    await cache.exchange('CLIENT TRACKING ON\r\nGET missing\r\n');
    expect(await other.command('INFO')).toContain('tracking_total_keys:1\r\n');
    await other.command('FLUSHDB');
    expect(await cache.next('_\r\n')).toBe('>2\r\n$10\r\ninvalidate\r\n_\r\n');
  });

  test('may add prefixes that do not overlap', async () => {
    await cache.command('CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', 'a');
    expect(await cache.command('CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', 'ab')).toMatch(
      /^-ERR Prefix 'ab' overlaps/,
    );
    await cache.command('CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', 'b');
    await other.command('MSET', 'a', 2, 'a', 3);
    expect(await cache.next(invalidated('a'))).toBe(invalidated('a'));
  });

  test('is told when the connection that gets its invalidations is gone', async () => {
    const [, id] = (await other.command('CLIENT', 'ID')).split(/[:\r]/);
    await cache.exchange(`CLIENT TRACKING ON REDIRECT ${id}\r\nGET a\r\n`);
    other.write('QUIT\r\n');
    await other.rest();
    await untilTrue('a broken redirect', async () =>
      (await cache.command('CLIENT', 'TRACKINGINFO')).includes('broken_redirect'),
    );
    cache.write('SET a 2\r\n');
    expect(await cache.next('redir-broken')).toContain(`tracking-redir-broken\r\n:${id}\r\n`);
  });

  test('gets invalidations by prefix with BCAST, and on another connection with REDIRECT', async () => {
    await cache.command('CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', 'a');
    await other.command('MSET', 'b', 2, 'a', 2);
    expect(await cache.next(invalidated('a'))).toBe(invalidated('a'));
    const [, id] = (await other.command('CLIENT', 'ID')).split(/[:\r]/);
    other.write('SUBSCRIBE __redis__:invalidate\r\n');
    await other.next(':1\r\n');
    const resp2Client = await RawRedis.connect(gateway.respPort);
    await resp2Client.exchange(`CLIENT TRACKING ON REDIRECT ${id}\r\nGET c\r\nSET c 5\r\n`);
    expect(await other.next('c\r\n')).toBe('*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n*1\r\n$1\r\nc\r\n');
    resp2Client.close();
  });
});
