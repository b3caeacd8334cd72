import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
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
  await other.command('MSET', 'a', 1, 'b', 1, 'c', 1);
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
