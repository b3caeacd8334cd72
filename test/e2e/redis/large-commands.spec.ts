import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Redis } from 'ioredis';
import type { TestGateway } from '../support/test-gateway.js';
import { startRedisGateway } from './support/redis-gateway.js';

let gateway: TestGateway;
let redis: Redis;
beforeAll(async () => {
  gateway = await startRedisGateway();
  redis = new Redis({ port: gateway.respPort, host: '127.0.0.1' });
});
afterAll(async () => {
  redis.disconnect();
  await gateway.stop();
});

const elements = Array.from({ length: 300 }, (_, n) => String(n).padEnd(5000, 'x'));

test('one command may add or remove more than 1 MiB of a collection', async () => {
  expect(
    await redis.hset(
      'hash',
      elements.flatMap((element, n) => [n, element]),
    ),
  ).toBe(300);
  expect([await redis.lpush('list', ...elements), await redis.lindex('list', 0)]).toEqual([300, elements[299]]);
  await redis.zadd('sorted', 7, elements[299]);
  expect(await redis.zadd('sorted', 'NX', ...elements.flatMap((element) => [1, element]))).toBe(299);
  expect([await redis.zscore('sorted', elements[299]), await redis.zrem('sorted', elements)]).toEqual(['7', 300]);
  await expect(redis.sadd('hash', elements)).rejects.toThrow(/^WRONGTYPE/);
});

test('a command that overfills a collection names the limit, and says if a part of it has taken effect', async () => {
  const element = Buffer.alloc(1_000_000);
  expect(await redis.rpush('full', ...Array.from({ length: 15 }, () => element))).toBe(15);
  await expect(redis.rpush('full', element, element)).rejects.toThrow(/^UNKNOWN a part .* the limit is 16777216/);
  await expect(redis.rpush('full', element)).rejects.toThrow(/^ERR .* the limit is 16777216/);
});

test('SSCAN returns pages of COUNT members, and each member that stays exactly once', async () => {
  const members = elements.slice(0, 72).map((element) => element.slice(0, 70));
  await redis.sadd('set', members);
  const [cursor, first] = await redis.sscan('set', 0, 'COUNT', 50);
  await redis.srem('set', first.slice(0, 10));
  const [end, second] = await redis.sscan('set', cursor, 'COUNT', 50);
  expect([first.length, end]).toEqual([50, '0']);
  expect([...first, ...second].toSorted()).toEqual(members.toSorted());
});
