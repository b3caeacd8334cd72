import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { Redis } from 'ioredis';
import { TidelineError, VIEW_DEFAULTS } from '#kernel';
import { GatewayServices } from '../../../apps/gateway/src/gateway-services.js';
import { untilTrue } from '../../support/until-true.js';
import type { TestGateway } from '../support/test-gateway.js';
import { startRedisGateway } from './support/redis-gateway.js';

let gateway: TestGateway;
let redis: Redis;
beforeAll(async () => {
  gateway = await startRedisGateway({
    topics: [{ name: 'default' }, { name: 'small', view: { kind: 'map', ...VIEW_DEFAULTS, maxEntries: 1 } }],
    argv: ['--resp-databases', 'default,small'],
  });
  redis = new Redis({ port: gateway.respPort, host: '127.0.0.1', enableReadyCheck: false });
});
afterAll(async () => {
  redis.disconnect();
  await gateway.stop();
});

const info = async (): Promise<Record<string, string>> =>
  Object.fromEntries((await redis.info()).split('\r\n').map((line) => line.split(':')));

test('INFO says that the node is loading until every database can be read', async () => {
  const { reads } = gateway.app.get(GatewayServices);
  const getMany = reads.getMany.bind(reads);
  const restoring = jest
    .spyOn(reads, 'getMany')
    .mockImplementation((user, request, ...rest) =>
      request.view === 'small'
        ? Promise.reject(new TidelineError('not-ready', 'is being restored'))
        : getMany(user, request, ...rest),
    );
  expect(await info()).toMatchObject({ loading: '1' });
  restoring.mockRestore();
  await untilTrue('the end of loading', async () => (await info())['loading'] === '0');
});

test('INFO counts keys with a time to live, and those that have expired or were evicted', async () => {
  await redis.multi().set('lasting', 1).set('timed', 1, 'EX', 100).set('brief', 1, 'PX', 1).exec();
  await redis.pipeline().select(1).set('a', 1).set('b', 1).select(0).exec();
  await untilTrue('the expiry', async () => (await info())['expired_keys'] === '1');
  expect(await info()).toMatchObject({
    db0: 'keys=2,expires=1,avg_ttl=0',
    db1: 'keys=1,expires=0,avg_ttl=0',
    evicted_keys: '1',
  });
});

test('INFO counts hits, misses, errors and bytes since CONFIG RESETSTAT', async () => {
  await redis.set('known', 'x'.repeat(1000));
  await redis.config('RESETSTAT');
  await redis.pipeline().get('known').mget('known', 'unknown').incr('known').exec();
  const fields = await info();
  expect(fields).toMatchObject({
    keyspace_hits: '2',
    keyspace_misses: '1',
    total_error_replies: '1',
    total_commands_processed: '4',
  });
  expect(Math.floor(Number(fields['total_net_output_bytes']) / 1000)).toBe(2);
  expect(fields).toMatchObject({ run_id: expect.stringMatching(/^[0-9a-f]{40}$/), arch_bits: '64' });
  expect(Number(fields['used_memory_peak'])).toBeGreaterThanOrEqual(Number(fields['used_memory']));
});

test('the further commands of monitors are answered', async () => {
  const replies = await redis.pipeline().slowlog('GET').slowlog('LEN').latency('LATEST').lastsave().exec();
  expect(replies!.map(([, reply]) => reply)).toEqual([[], 0, [], expect.closeTo(Date.now() / 1000, -3)]);
});
