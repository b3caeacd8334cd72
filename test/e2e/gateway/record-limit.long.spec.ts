import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Redis } from 'ioredis';
import { firstValueFrom } from 'rxjs';
import { TidelineClient } from '#client';
import { KafkaError } from '../../../apps/gateway/src/kafka/errors.js';
import { produce } from '#kafka';
import { TidelineJsonClient } from '#net/nest';
import { GrpcClient } from '../grpc/grpc-client.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { batchOf, record } from '../kafka/requests.js';
import { startRedisGateway } from '../redis/support/redis-gateway.js';
import type { TestGateway } from '../support/test-gateway.js';

const LIMIT = 1_500_000;

let gateway: TestGateway;
let redis: Redis;
let client: TidelineClient;
let grpc: GrpcClient;
let kafka: RawKafka;
let nest: TidelineJsonClient;

beforeAll(async () => {
  gateway = await startRedisGateway({ argv: ['--record-bytes-max', String(LIMIT)] });
  redis = new Redis({ port: gateway.respPort, host: '127.0.0.1' });
  client = await TidelineClient.connect({ addresses: [`127.0.0.1:${gateway.nativePort}`] });
  grpc = new GrpcClient(gateway.grpcPort);
  kafka = await RawKafka.connect(gateway.kafkaPort);
  nest = new TidelineJsonClient({ host: '127.0.0.1', port: gateway.nestPort });
});
afterAll(async () => {
  redis.disconnect();
  for (const each of [grpc, kafka, nest, client]) await each.close();
  await gateway.stop();
});

const rest = async (method: string, path: string, body: string | object): Promise<void> => {
  const json = { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
  const answer = await fetch(`${gateway.url}/v1${path}`, { method, ...(typeof body === 'string' ? { body } : json) });
  if (!answer.ok) throw new Error(await answer.text());
};

/** Each writes the value under the key `k`. */
const WRITES: Readonly<Record<string, (value: string) => Promise<unknown>>> = {
  "REST's PUT": (value) => rest('PUT', '/views/default/entries/k', value),
  "REST's append": (value) => rest('POST', '/topics/default/records', { records: [{ key: 'k', value }] }),
  'Nest TCP': (value) => firstValueFrom(nest.send({ cmd: 'append' }, { records: [{ key: 'k', value }] })),
  gRPC: (value) => grpc.call('Put', { key: 'k', value: Buffer.from(value) }),
  "the client's set": (value) => client.set('default', 'k', value),
  "the client's conditional set": (value) => client.set('default', 'k', value, { ifAbsent: true }),
  "the client's commands": async (value) => {
    await client.set('default', 'k', value.slice(1000));
    await client.command('default', 'k', 'append', [value.slice(0, 1000)]);
  },
  SET: (value) => redis.set('k', value),
  'SET NX': (value) => redis.set('k', value, 'NX'),
  SETRANGE: (value) => redis.setrange('k', value.length - 1, 'x'),
  'a script': (value) => redis.eval("redis.call('set', 'k', string.rep('x', ARGV[1]))", 0, value.length),
  "a script's commands": (value) => redis.eval("redis.call('setbit', 'k', ARGV[1] * 8 - 1, 1)", 0, value.length),
  Kafka: async (value) => {
    const records = batchOf([record(value, { key: Buffer.from('k') })]);
    const topics = [{ name: 'default', partitions: [{ index: 0, records }] }];
    const [answer] = (await kafka.ask(produce, { acks: -1, timeoutMs: 5000, topics })).topics[0].partitions;
    if (answer.errorCode === KafkaError.messageTooLarge) throw new Error(answer.errorMessage!);
  },
};

test.each(Object.keys(WRITES))('%s writes up to --record-bytes-max, and its refusal names the option', async (name) => {
  await redis.del('k');
  await WRITES[name]('x'.repeat(LIMIT - 100));
  expect(await redis.strlen('k')).toBe(LIMIT - 100);
  await redis.del('k');
  await expect(WRITES[name]('x'.repeat(LIMIT + 1))).rejects.toMatchObject({
    message: expect.stringMatching(/1500000.*--record-bytes-max/),
  });
  expect(await redis.strlen('k')).toBeLessThan(LIMIT);
});

test('Redis clients read the limit as proto-max-bulk-len', async () => {
  expect(await redis.config('GET', 'proto-max-bulk-len')).toEqual(['proto-max-bulk-len', String(LIMIT)]);
});

test('concurrent commands whose results do not fit in one answer all get theirs', async () => {
  const keys = Array.from({ length: 12 }, (_, n) => `taken${n}`);
  for (const key of keys) await redis.setrange(key, LIMIT - 1, 'x');
  const taken = await Promise.all(keys.map((key) => client.command<string>('default', key, 'getdel')));
  expect(taken.map(({ result }) => result.length)).toEqual(keys.map(() => LIMIT));
});
