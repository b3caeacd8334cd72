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
  for (let length = 11; length <= 66; length += 11)
    expect(await redis.rpush('full', ...Array.from({ length: 11 }, () => element))).toBe(length);
  await expect(redis.rpush('full', element, element)).rejects.toThrow(/^UNKNOWN a part .* the limit is 67108864/);
  await expect(redis.rpush('full', element)).rejects.toThrow(/^ERR .* the limit is 67108864/);
});

test.each([
  ['a full collection', "'rpush', 'full', ('x'):rep(1000):rep(1000)", 'the limit is 67108864'],
  ['a long result', "'lrange', 'full', 0, -1", 'the result is too long'],
  ['a long value', "'set', 'value', ('x'):rep(3000):rep(3000)", '--record-bytes-max'],
  ['a long key', "'get', ('k'):rep(5000)", '4096'],
])('%s stops a script without effect, also within pcall and a transaction', async (_, command, limit) => {
  await redis.set('job', 'active');
  const script = `redis.call('del', 'job') return redis.pcall(${command})`;
  const stopped = new RegExp(`${limit}.* it has had no effect. .*queue.clean`);
  await expect(redis.eval(script, 0)).rejects.toThrow(stopped);
  await expect(redis.multi().set('job', 'moved').eval(script, 0).exec()).rejects.toThrow(stopped);
  expect(await redis.get('job')).toBe('active');
});

test('absent keys do not count among the 100,000 keys of a script', async () => {
  await redis.set('job', 'done');
  const script = `local keys = {}
    for i = 1, 101000 do keys[#keys + 1] = i if #keys == 1000 then redis.call('del', unpack(keys)) keys = {} end end
    return redis.call('del', 'job')`;
  expect([await redis.eval(script, 0), await redis.exists('job')]).toEqual([1, 0]);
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
