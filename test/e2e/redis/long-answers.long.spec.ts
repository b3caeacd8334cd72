import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import type { TestGateway } from '../support/test-gateway.js';
import { RawRedis, encodeCommand } from './support/raw-redis.js';
import { startRedisGateway } from './support/redis-gateway.js';

const LENGTH = 1_000_000;
const ELEMENT = Buffer.alloc(LENGTH, 'x');
const COUNT = 40;

let gateway: TestGateway;
let redis: RawRedis;
beforeAll(async () => {
  gateway = await startRedisGateway();
});
afterAll(() => gateway.stop());
beforeEach(async () => {
  redis = await RawRedis.connect(gateway.respPort);
});
afterEach(() => redis.close());

const pipelineOf = (command: (key: string) => readonly (string | Buffer | number)[], count = COUNT): Buffer =>
  Buffer.concat(Array.from({ length: count }, (_, i) => encodeCommand(command(`k${i}`))));
const elementsIn = (answer: string): number => answer.split(`$${LENGTH}\r\n`).length - 1;

test('pipelined LPOP and GETDEL return every value, even 40 MB in total', async () => {
  for (const [fill, take] of [
    ['RPUSH', 'LPOP'],
    ['SET', 'GETDEL'],
  ]) {
    await redis.exchange(pipelineOf((key) => [fill, key, ELEMENT]));
    expect(elementsIn(await redis.exchange(pipelineOf((key) => [take, key])))).toBe(COUNT);
  }
});

test('reads in a pipeline, a transaction or MGET return every value, even 40 MB in total', async () => {
  await redis.command('SET', 'page', ELEMENT);
  const reads = pipelineOf(() => ['GET', 'page']);
  expect(elementsIn(await redis.exchange(reads))).toBe(COUNT);
  expect(
    elementsIn(await redis.exchange(Buffer.concat([encodeCommand(['MULTI']), reads, encodeCommand(['EXEC'])]))),
  ).toBe(COUNT);
  expect(elementsIn(await redis.command('MGET', ...Array.from({ length: COUNT }, () => 'page')))).toBe(COUNT);
});

test('a transaction whose reply would exceed the limit is refused, and deletes nothing', async () => {
  const count = 80;
  await redis.exchange(pipelineOf((key) => ['SET', key, ELEMENT], count));
  const takes = pipelineOf((key) => ['GETDEL', key], count);
  const answer = await redis.exchange(Buffer.concat([encodeCommand(['MULTI']), takes, encodeCommand(['EXEC'])]));
  expect(answer.split('\r\n').at(-2)).toBe('-ERR commands in one step answer with at most 67108864 bytes together');
  expect(await redis.exchange(pipelineOf((key) => ['EXISTS', key], count))).toBe(':1\r\n'.repeat(count));
});
