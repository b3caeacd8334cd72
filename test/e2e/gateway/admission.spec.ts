import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { Metadata } from '@grpc/grpc-js';
import { ClientTCP } from '@nestjs/microservices';
import { Redis } from 'ioredis';
import { firstValueFrom } from 'rxjs';
import request from 'supertest';
import { z } from 'zod';
import { GatewayServices } from '#apps/gateway';
import { KafkaError, saslAuthenticate, saslHandshake } from '#kafka';
import { LEVEL_OF, NO_NODE, THIS_PROGRAM, TidelineError, hiddenKey, systemClock, systemScheduler } from '#kernel';
import { ask, tcpTransport } from '#net';
import { topic, type ViewQuery } from '#views';
import { RecordUser, batchIsControl, encodeBatch, encodeOp, gatewayLoginV1, gatewayServiceV1 } from '#wire';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import { transactionErrorNumberOf } from '../../../apps/gateway/src/kafka/errors.js';
import { TransactionalIds } from '../../../apps/gateway/src/kafka/transactional-ids.js';
import { ViewHost } from '../../../apps/materializer/src/view-host.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests, batchOf, record } from '../kafka/requests.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

/** A record with the value 1, or with a command. */
interface Write {
  readonly user: string;
  readonly topic: string;
  readonly key: string | undefined;
  readonly op?: { readonly name: string; readonly args: readonly string[] };
}

const PLAIN: Write = { user: 'root', topic: 'default', key: 'k' };
const HIDDEN = hiddenKey('position', Buffer.from('k')).toString();
const password = 'secret';

let gateway: TestGateway;
let services: GatewayServices;
let host: ViewHost;
const cleanups: (() => unknown)[] = [];

beforeAll(async () => {
  gateway = await startTestGateway({
    topics: [{ name: 'default' }, { name: 'other' }, { name: 'compacted', compact: true }],
    viewQuery: (log) => (host = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler })).reader,
  });
  services = gateway.app.get(GatewayServices, { strict: false });
  for (const [name, allow] of Object.entries({ root: ['admin'], ada: ['read,write default/mine:*', 'write other'] }))
    await rest(PLAIN, 'put', `/users/${name}`, { password, allow });
});
afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) await cleanup();
  jest.restoreAllMocks();
});
afterAll(async () => {
  await gateway.stop();
  host.close();
});

const jsonOf = ({ key, op }: Write, value: unknown = 1): object => (op ? { key, op } : { key, value });
const wordsOf = ({ key, op }: Write): [string, ...string[]] => (op ? [op.name, key!, ...op.args] : ['set', key!, '1']);

const rest = async ({ user }: Write, method: 'put' | 'post', path: string, body: object | string): Promise<void> => {
  const { ok, text } = await request(gateway.server)[method](`/v1${path}`).auth(user, password).type('json').send(body);
  if (!ok) throw new Error(text);
};

const redisOf = ({ user: username }: Write): Redis => {
  const redis = new Redis(gateway.respPort, '127.0.0.1', { username, password, enableReadyCheck: false });
  cleanups.push(() => redis.disconnect());
  return redis;
};

const produce = async (write: Write, producer: Parameters<typeof batchOf>[1]): Promise<void> => {
  const kafka = await RawKafka.connect(gateway.kafkaPort);
  cleanups.push(() => kafka.close());
  await kafka.ask(saslHandshake, { mechanism: 'PLAIN' });
  await kafka.ask(saslAuthenticate, { authBytes: Buffer.from(`\0${write.user}\0${password}`) });
  const batch = batchOf([record('1', { key: write.key ? Buffer.from(write.key) : null })], producer);
  const { errorCode, errorMessage } = await new TopicRequests(kafka, write.topic).sendBatch(batch);
  if (errorCode !== 0) throw new Error(errorMessage!, { cause: errorCode });
};

const DOORS: Readonly<Record<string, (write: Write) => Promise<unknown>>> = {
  'REST append': (write) => rest(write, 'post', `/topics/${write.topic}/records`, { records: [jsonOf(write)] }),
  'REST entry': (write) => rest(write, 'put', `/views/${write.topic}/entries/${encodeURIComponent(write.key!)}`, '1'),
  'REST transaction': (write) =>
    rest(write, 'post', `/views/${write.topic}/transactions`, { commands: [jsonOf(write)] }),
  'REST round': (write) => {
    const commands = [{ ...PLAIN, topic: 'other' }, write].map((each) => ({ topic: each.topic, ...jsonOf(each) }));
    return rest(write, 'post', '/transactions', { commands });
  },
  'Nest TCP': async (write) => {
    const tcp = new ClientTCP({ host: '127.0.0.1', port: gateway.nestPort });
    cleanups.push(() => tcp.close());
    await firstValueFrom(tcp.send({ cmd: 'login' }, { user: write.user, password }));
    await firstValueFrom(tcp.send({ cmd: 'append' }, { topic: write.topic, records: [jsonOf(write)] }));
  },
  gRPC: (write) => {
    const metadata = new Metadata();
    metadata.set('authorization', `Basic ${btoa(`${write.user}:${password}`)}`);
    const grpc = new GrpcClient(gateway.grpcPort, metadata);
    cleanups.push(() => grpc.close());
    return grpc.call('Append', { topic: write.topic, records: [jsonOf(write, Buffer.from('1'))] });
  },
  native: async ({ user, key, op, ...write }) => {
    const hello = { nodeId: NO_NODE, clusterId: '', service: 'gateway', software: 'test', addresses: {} } as const;
    const connection = await tcpTransport.connect(`127.0.0.1:${gateway.nativePort}`, hello, null);
    cleanups.push(() => connection.close());
    await ask(connection, gatewayLoginV1, { name: user, secret: password }, 30_000);
    const args = op?.args.map((arg) => Buffer.from(arg));
    const content = op ? { op: encodeOp(op.name, args!) } : { value: Buffer.from('1') };
    const signed = RecordUser.sign({ key: key ? Buffer.from(key) : null, ...content }, new RecordUser(user));
    const batch = encodeBatch([signed], { createTime: 1 });
    const append = { ...write, partition: 0, partitions: 1, acks: 'quorum', timeoutMs: 0, batch } as const;
    await ask(connection, gatewayServiceV1.append, append, 30_000);
  },
  Kafka: (write) => produce(write, {}),
  'Kafka, idempotent': (write) => produce(write, { producerId: 1, producerEpoch: 0, baseSequence: 0 }),
  Redis: (write) => redisOf(write).call(...wordsOf(write)),
  'Redis MULTI': async (write) => {
    const redis = redisOf(write);
    await redis.call('multi');
    await redis.call(...wordsOf(write));
    const [reply] = ((await redis.call('exec')) as unknown[]).flat();
    if (reply !== null && reply !== 'OK') throw reply;
  },
  'Redis script': (write) => redisOf(write).eval('return redis.call(unpack(ARGV))', 1, write.key!, ...wordsOf(write)),
};

interface Rule {
  readonly write?: Partial<Write>;
  readonly arrange?: () => unknown;
  readonly refusal: RegExp;
  /** The doors that cannot express the write. */
  readonly notAt?: RegExp;
}

/** Binds a topic to an intake until the end of the test. */
const bind = async (name: string): Promise<void> => {
  const { cluster } = gateway.log.ports;
  const [{ group }] = cluster!.describe().topics.find((each) => each.name === name)!.partitions;
  const change = async (intake: string | null): Promise<void> => {
    await cluster!.controller.bindTopic({ group, intake });
    await cluster!.refresh();
  };
  cleanups.push(() => change(null));
  await change('postgres');
};

const FOLLOWS = /topic default follows PostgreSQL and takes no writes: write there/;

const RULES: Readonly<Record<string, Rule>> = {
  'without the right to its key': { write: { user: 'ada' }, refusal: /may not write|NOPERM/ },
  'without the right to a topic that does not exist': {
    write: { user: 'ada', topic: 'absent' },
    refusal: /may not write/,
    notAt: /Redis/,
  },
  'to a bound topic': { arrange: () => bind('default'), refusal: FOLLOWS },
  'to a bound topic, whatever its schema says': {
    arrange: () => {
      services.declared.byName = new Map([['default', topic('default', { value: z.int().min(2) })]]);
      cleanups.push(() => (services.declared.byName = new Map()));
      return bind('default');
    },
    refusal: FOLLOWS,
  },
  'to a bound topic that the gateway has yet to look up': {
    arrange: () => {
      jest.spyOn(services.topics, 'intakeOf').mockReturnValue(undefined);
      return bind('default');
    },
    refusal: FOLLOWS,
  },
  'of a hidden key without a guard': { write: { key: HIDDEN }, refusal: /hidden key/, notAt: /script/ },
  'against the schema': {
    arrange: () => {
      services.declared.byName = new Map([['default', topic('default', { value: z.int().min(2) })]]);
      cleanups.push(() => (services.declared.byName = new Map()));
    },
    refusal: /Too small/,
  },
  'without the parent of belongsTo': {
    arrange: () => {
      const other = topic('other', { value: z.any() });
      const value = z.any().transform((): any => ({ owner: 'nobody' }));
      const rows = topic('default', { value, belongsTo: { owner: other } });
      services.declared.byName = new Map([other, rows].map((each) => [each.name, each]));
      cleanups.push(() => (services.declared.byName = new Map()));
    },
    refusal: /topic other has no key \\?"nobody|cannot obey the topic's constraints: write with REST/,
  },
  'that older nodes do not know': {
    write: { key: 'bits', op: { name: 'setbit', args: ['9000000', '1'] } },
    arrange: () => {
      const description = gateway.log.describe();
      const program = { ...THIS_PROGRAM, level: LEVEL_OF.largeValues - 1 };
      const nodes = description.nodes.map((node) => ({ ...node, program }));
      jest.spyOn(gateway.log, 'describe').mockReturnValue({ ...description, level: program.level, nodes });
    },
    // A script runs the command itself, by the limits of the older nodes.
    refusal: /upgrade node 1|limit is 1048576\) and was stopped/,
    notAt: /Kafka|entry/,
  },
  'without a key in a compacted topic': {
    write: { topic: 'compacted', key: undefined },
    refusal: /is compacted/,
    notAt: /Redis|entry|transaction/,
  },
  'that grows a full view': {
    write: { key: 'new' },
    arrange: () =>
      jest.spyOn(services.hostMemory, 'refusalOf').mockReturnValue(new TidelineError('storage-full', 'no room')),
    refusal: /no room/,
  },
};

/** Control batches do not count, because the barrier of a script's read may append one. */
const batchesIn = (name: string): number =>
  gateway.log.cluster.log(name).batches.filter((batch) => !batchIsControl(batch)).length;
const allBatches = (): number[] => ['default', 'other', 'compacted'].map(batchesIn);

describe.each(Object.entries(DOORS))('%s', (door, send) => {
  const rules = Object.entries(RULES).filter(([, { notAt }]) => !notAt?.test(door));

  test.each(rules)('refuses a write %s, and appends nothing', async (_name, { write, arrange, refusal }) => {
    await arrange?.();
    const before = allBatches();
    await expect(send({ ...PLAIN, ...write })).rejects.toHaveProperty('message', expect.stringMatching(refusal));
    expect(allBatches()).toEqual(before);
  });

  test('appends a write that breaks no rule', async () => {
    const before = batchesIn('default');
    await send({ ...PLAIN, user: 'ada', key: `mine:${door}` });
    expect(batchesIn('default')).toBeGreaterThan(before);
  });
});

test('Redis puts to a mere parent, but neither deletes, expires nor clears its entries', async () => {
  const parent = topic('default', { value: z.any() });
  const rows = topic('other', { value: z.any(), belongsTo: { owner: parent } });
  services.declared.byName = new Map([parent, rows].map((each) => [each.name, each]));
  cleanups.push(() => (services.declared.byName = new Map()));
  const redis = redisOf(PLAIN);
  await redis.set('parent', 1);
  const script = ['eval', "return redis.call('del', KEYS[1])", '1', 'parent'];
  for (const [name, ...words] of [
    ['del', 'parent'],
    ['getdel', 'parent'],
    ['expire', 'parent', '1'],
    ['set', 'parent', '1', 'ex', '1'],
    ['rename', 'parent', 'x'],
    ['flushdb'],
    ['flushall'],
    script,
  ])
    await expect(redis.call(name, ...words)).rejects.toThrow(/constraints|belong/);
  expect(await redis.ttl('parent')).toBe(-1);
});

test("Kafka's administration neither gives a compacted parent a TTL nor deletes its entries with their records", async () => {
  const parent = topic('compacted', { value: z.any() });
  const rows = topic('other', { value: z.any(), belongsTo: { owner: parent } });
  services.declared.byName = new Map([parent, rows].map((each) => [each.name, each]));
  cleanups.push(() => (services.declared.byName = new Map()));
  const configs = { 'cleanup.policy': 'compact,delete', 'retention.ms': '1000' };
  await expect(services.topics.alter(SYSTEM_USER, 'compacted', {}, configs)).rejects.toThrow('is a parent');
  await expect(
    services.deletion.deleteWithEntries(SYSTEM_USER, { topic: 'compacted', partition: 0 }, null),
  ).rejects.toThrow('delete its keys');
});

test('a bound topic is neither cleared, expired nor cut, and a script reads it after a drain of its intake', async () => {
  const redis = redisOf(PLAIN);
  await redis.set('row', 1);
  await bind('default');
  const before = allBatches();
  for (const [name, ...words] of [['flushdb'], ['flushall'], ['del', 'row'], ['expire', 'row', '1'], ['getdel', 'row']])
    await expect(redis.call(name, ...words)).rejects.toThrow(FOLLOWS);
  await expect(services.writes.clear(SYSTEM_USER, 'default')).rejects.toMatchObject({ code: 'method-not-allowed' });
  await expect(
    services.deletion.deleteWithEntries(SYSTEM_USER, { topic: 'default', partition: 0 }, null),
  ).rejects.toThrow(FOLLOWS);
  const drainIntake = jest.fn(async () => ({ before: 0 }));
  const { drainIntake: own } = host.reader as ViewQuery;
  Object.assign(host.reader, { drainIntake });
  cleanups.push(() => Object.assign(host.reader, { drainIntake: own }));
  expect(await redis.eval("return redis.call('get', KEYS[1])", 1, 'row')).toBe('1');
  expect(drainIntake).toHaveBeenCalledTimes(1);
  expect(await redis.multi().get('row').exec()).toEqual([[null, '1']]);
  expect(allBatches()).toEqual(before);
});

test("Kafka's producers are told not to retry a write to a bound topic", async () => {
  await bind('default');
  await expect(produce(PLAIN, {})).rejects.toHaveProperty('cause', KafkaError.policyViolation);
  const added = new TransactionalIds(services).placeOf(SYSTEM_USER, { topic: 'default', partition: 0 });
  expect(await added.catch(transactionErrorNumberOf)).toBe(KafkaError.policyViolation);
});

test('a refused Redis command does not fail those that are pipelined with it', async () => {
  const replies = await redisOf(PLAIN).pipeline().set('n', 1).set(HIDDEN, 1).incr('n').exec();
  expect(replies!.map(([error, reply]) => error?.message ?? reply)).toEqual(['OK', expect.stringMatching(/hidden/), 2]);
});
