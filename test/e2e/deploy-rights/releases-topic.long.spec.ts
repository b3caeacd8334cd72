import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { ClientTCP } from '@nestjs/microservices';
import { firstValueFrom } from 'rxjs';
import { z } from 'zod';
import { TidelineClient } from '#client';
import { KafkaError, TOPIC_RESOURCE, alterConfigs, createPartitions, deleteTopics, metadata } from '#kafka';
import { RELEASES_SETTINGS, RELEASES_TOPIC, asGroupId, asLogTime, asOffset } from '#kernel';
import { ask, tcpTransport, type Connection } from '#net';
import { loadOptions } from '#platform';
import { encodeBatch, gatewayServiceV1 } from '#wire';
import { Apply, View, count, events, table, topic as declare } from '../../../apps/package/src/views.js';
import { callTideline } from '../../support/command-call.js';
import { DEADLINE_MS, LONG_DEADLINES } from '../../support/deadlines.js';
import { RespClient } from '../../support/resp-client.js';
import { startTestNode } from '../../support/test-node.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests, record } from '../kafka/requests.js';
import { TransactionRequests } from '../kafka/transaction-requests.js';
import { NodeWithReleases, RELEASE_PARTITIONS } from './node-with-releases.js';

/*
 * One rule protects the topic of releases: its name is reserved, and clients reach no topic with such a name, whatever their rights are.
 * So the caller here is the strongest that there is. The node has no users, which gives everybody all rights, and it has no --deploys.
 */

const CODE = 'the code of the team';
const folder = mkdtempSync(join(tmpdir(), 'tideline-releases-'));
const file = join(folder, 'records.jsonl');

let node: NodeWithReleases;
let client: TidelineClient;
let native: Connection;
let nest: ClientTCP;
let grpc: GrpcClient;
let kafka: RawKafka;
let redis: RespClient;

beforeAll(async () => {
  writeFileSync(file, '{"planted":true}\n');
  node = await NodeWithReleases.start(join(folder, 'data'));
  client = await TidelineClient.connect({ addresses: [node.address], ...LONG_DEADLINES });
  const hello = { nodeId: 0, clusterId: '', service: 'gateway', software: 'test', addresses: {} };
  native = await tcpTransport.connect(node.address, hello, null);
  nest = new ClientTCP({ host: '127.0.0.1', port: node.portOf('nest') });
  grpc = new GrpcClient(node.portOf('grpc'));
  kafka = await RawKafka.connect(node.portOf('kafka'));
  redis = await RespClient.connect(node.portOf('redis'));
});
afterAll(async () => {
  for (const each of [native, nest, grpc, kafka, redis]) each.close();
  await client.close();
  await node.stop();
  rmSync(folder, { recursive: true });
});

/** Each of these rejects with the reason if the node refuses. */
const rest = async (line: string, body?: unknown): Promise<void> => {
  const response = await node.rest(line, body);
  if (!response.ok) throw new Error(await response.text());
  await response.body?.cancel();
};
const byNest = (cmd: string, payload: object): Promise<unknown> => firstValueFrom(nest.send({ cmd }, payload));
const byNative = (name: keyof typeof gatewayServiceV1, request: object): Promise<unknown> =>
  ask(native, gatewayServiceV1[name] as never, request, DEADLINE_MS);
const byKafka = (answer: number | { readonly errorCode: number }): void => {
  const code = typeof answer === 'number' ? answer : answer.errorCode;
  if (code !== KafkaError.none) throw new Error(Object.entries(KafkaError).find(([, each]) => each === code)![0]);
};
const byRedis = async (...args: string[]): Promise<void> => {
  const reply = await redis.ask(args);
  if (reply instanceof Error) throw reply;
};
const nativeTail = (request: object): Promise<void> =>
  new Promise((resolve, reject) => {
    const { method, encodeRequest } = gatewayServiceV1.tail;
    const asked = encodeRequest({ partition: 0, from: asOffset(1), ...request } as never, native.level);
    native.openStream(method, asked, { creditBytes: 1000 }, { item: () => resolve(), end: reject });
  });

const key = Buffer.from('k');
const records = [{ key: 'k', value: 'planted' }];
const batch = encodeBatch([{ key, value: key }], { createTime: 1 });
const unchanged = { copies: null, retention: null, regions: null, spread: null, reads: null };
const timeoutMs = DEADLINE_MS;
const inKafka = (name: string): TopicRequests => new TopicRequests(kafka, name);

/** A refusal must give one of these reasons, or a request that is merely malformed would pass for one. */
const HIDDEN = /belongs to the system|kept for the system|no view is named|there is no topic|^Error: unknownTopic/;

type Way = [name: string, attempt: (topic: string) => Promise<unknown>, reason?: RegExp];

const WAYS: Way[] = [
  ['REST creates', (name) => rest('POST /topics', { name, partitions: 2, view: { kind: 'none' } })],
  ['REST describes', (topic) => rest(`GET /topics/${topic}`)],
  ['REST appends', (topic) => rest(`POST /topics/${topic}/records`, { records })],
  ['REST puts', (topic) => rest(`PUT /views/${topic}/entries/k`, {})],
  ['REST commands', (topic) => rest(`POST /views/${topic}/entries/k/commands`, { op: 'incrby', args: ['1'] })],
  ['REST deletes entries', (topic) => rest(`POST /views/${topic}/delete-many`, { where: { $key: 'k' } })],
  ['REST transacts in one view', (topic) => rest(`POST /views/${topic}/transactions`, { commands: records })],
  ['REST transacts', (topic) => rest('POST /transactions', { commands: [{ topic, ...records[0] }] })],
  [
    'REST transacts across topics',
    (topic) =>
      rest('POST /transactions', { commands: ['default', topic].map((name) => ({ topic: name, ...records[0] })) }),
  ],
  ['REST reads', (topic) => rest(`GET /topics/${topic}/records?from=earliest`)],
  ['REST searches', (topic) => rest(`GET /topics/${topic}/search`)],
  ['REST tails', (topic) => rest(`GET /topics/${topic}/tail?from=earliest`)],
  ['REST reads a history', (topic) => rest(`GET /views/${topic}/entries/k/history`)],
  ['REST exports', (topic) => rest(`GET /views/${topic}/export`)],
  ['REST sets a retention', (topic) => rest(`PATCH /topics/${topic}`, { retention: { ms: 1 } })],
  ['REST splits', (topic) => rest(`PATCH /topics/${topic}`, { partitions: 4, unordered: true, force: true })],
  ['REST trims', (topic) => rest(`POST /topics/${topic}/trim`, { before: 'latest' })],
  ['REST erases', (topic) => rest(`POST /topics/${topic}/erase`, { key: 'k' })],
  ['REST unbinds', (topic) => rest(`DELETE /topics/${topic}/intake`)],
  ['REST deletes', (topic) => rest(`DELETE /topics/${topic}`)],
  ['REST points a group at it', (topic) => rest('PUT /groups/readers/offsets', { topic, to: 'earliest' })],
  [
    'a new topic has it as expiredTo',
    (expiredTo) => rest('POST /topics', { name: 'brief', expiredTo }),
    /expiredTo is/,
  ],
  ['a topic gets it as expiredTo', (expiredTo) => rest('PATCH /topics/default', { expiredTo }), /expiredTo is/],

  ['Nest TCP appends', (topic) => byNest('append', { topic, records })],
  ['Nest TCP sets', (view) => byNest('set', { view, ...records[0] })],
  ['Nest TCP transacts', (topic) => byNest('transact', { commands: [{ topic, ...records[0] }] })],
  ['Nest TCP reads', (topic) => byNest('fetch', { topic })],
  ['Nest TCP tails', (topic) => byNest('tail', { topic, from: 'earliest' })],

  ['gRPC creates', (name) => grpc.call('CreateTopic', { name })],
  ['gRPC appends', (topic) => grpc.call('Append', { topic, records: [{ value: key }] })],
  ['gRPC puts', (view) => grpc.call('Put', { view, key: 'k', value: key })],
  ['gRPC transacts', (topic) => grpc.call('Transact', { commands: [{ topic, record: { key: 'k', value: key } }] })],
  ['gRPC reads', (topic) => grpc.call('Read', { topic })],
  ['gRPC tails', (topic) => grpc.take(1, 'Tail', { topic, from: 'earliest' })],
  ['gRPC alters', (name) => grpc.call('AlterTopic', { name, copies: 1 })],
  ['gRPC deletes', (name) => grpc.call('DeleteTopic', { name })],

  ['the native protocol creates', (name) => byNative('createTopic', { name, ...RELEASES_SETTINGS })],
  [
    'the native protocol appends',
    (topic) => byNative('append', { topic, partition: 0, acks: 'quorum', timeoutMs, batch }),
  ],
  ['the native protocol opens a producer', (topic) => byNative('openSession', { topic, partition: 0 })],
  [
    'the native protocol transacts',
    (topic) => {
      const writes = [{ topic, record: { key, value: key } }];
      const request = { conditions: [], writes, consumed: null, idempotencyKey: null, retryForMs: null };
      return byNative('transact', { request, timeoutMs });
    },
  ],
  [
    'the native protocol reads',
    (topic) => byNative('fetch', { topic, partition: 0, from: asOffset(1), maxBytes: 1000, maxWaitMs: 0 }),
  ],
  ['the native protocol asks for the extent', (topic) => byNative('extent', { topic, partition: 0 })],
  [
    'the native protocol asks for a time',
    (topic) => byNative('offsetAtTime', { topic, partition: 0, time: asLogTime(1) }),
  ],
  ['the native protocol tails', (topic) => nativeTail({ topic, topicGroup: asGroupId(0) })],
  ['the native protocol alters', (name) => byNative('alterTopic', { name, ...unchanged, copies: 1 })],
  ['the native protocol deletes', (name) => byNative('deleteTopic', { name })],
  [
    'a consumer replays dead letters from it',
    (deadLetterTopic) => byNative('replayPartitions', { group: 'g', topic: 'default', deadLetterTopic, isFirst: true }),
  ],
  ['the client appends, as it does dead letters', (topic) => client.append(topic, records)],
  [
    'the command line imports',
    async (topic) => {
      const { code, stderr } = await callTideline(['--address', node.address, 'import', file, '--topic', topic]);
      if (code !== 0) throw new Error(stderr);
    },
  ],

  ['Kafka creates', (name) => TopicRequests.create(kafka, name)],
  [
    'Kafka creates on first use',
    async (name) =>
      byKafka((await kafka.ask(metadata, { topics: [{ name }], allowAutoTopicCreation: true })).topics[0]),
    /invalidTopic/,
  ],
  ['Kafka produces', (name) => inKafka(name).send(record('planted')).then(byKafka)],
  [
    'Kafka adds it to a transaction',
    async (name) => byKafka(await (await TransactionRequests.init(kafka, 'a')).add(name)),
  ],
  [
    'Kafka produces in a transaction',
    async (name) => byKafka(await (await TransactionRequests.init(kafka, 'b', { protocol: 2 })).send(name, 'planted')),
  ],
  ['Kafka fetches', (name) => inKafka(name).read(1).then(byKafka)],
  ['Kafka deletes records', (name) => inKafka(name).deleteBefore(-1).then(byKafka)],
  ['Kafka alters one config', (name) => inKafka(name).configure({ 'retention.ms': '1' }).then(byKafka)],
  [
    'Kafka replaces the configs',
    async (resourceName) => {
      const resources = [
        { resourceType: TOPIC_RESOURCE, resourceName, configs: [{ name: 'retention.ms', value: '1' }] },
      ];
      byKafka((await kafka.ask(alterConfigs, { resources, validateOnly: false })).responses[0]);
    },
  ],
  [
    'Kafka adds partitions',
    async (name) => {
      const topics = [{ name, count: 4, assignments: null }];
      byKafka((await kafka.ask(createPartitions, { topics, timeoutMs, validateOnly: false })).results[0]);
    },
  ],
  [
    'Kafka deletes',
    async (name) => {
      const topics = [{ name, topicId: Buffer.alloc(16) }];
      byKafka((await kafka.ask(deleteTopics, { topics, timeoutMs })).topics[0]);
    },
  ],

  // Redis's commands and scripts name no topic. They reach only the database that is selected.
  ['Redis selects it', (name) => byRedis('SELECT', name), /not an integer|invalid DB index|out of range/],
];

/** Returns all that a refused attempt must leave as it is. */
const stateOfReleases = async (): Promise<unknown> => {
  await node.cluster.refresh();
  const topics = node.cluster.describe().topics.filter(({ name }) => name.toLowerCase() === RELEASES_TOPIC);
  return topics.length === 0 ? null : { topics, records: await node.releases() };
};

const refusalOf = (attempt: Promise<unknown>): Promise<string> =>
  attempt.then(
    () => 'it was taken',
    (error: unknown) => (error instanceof Error ? String(error) : JSON.stringify(error)),
  );

const refusesAll = (): void =>
  test.each(WAYS.map(([name, attempt, reason = HIDDEN]) => ({ name, attempt, reason })))(
    'the node refuses when $name',
    async ({ attempt, reason }) => {
      const before = await stateOfReleases();
      for (const name of [RELEASES_TOPIC, RELEASES_TOPIC.toUpperCase()])
        expect(await refusalOf(attempt(name))).toMatch(reason);
      expect(await stateOfReleases()).toEqual(before);
    },
  );

describe('before the first deploy has created the topic of releases', refusesAll);

describe('when the topic of releases has a release', () => {
  beforeAll(() => node.writeRelease(CODE));

  refusesAll();

  test("a tail that names another topic and this one's id is refused", async () => {
    const { partitions } = node.cluster.describe().topics.find(({ name }) => name === RELEASES_TOPIC)!;
    expect(await refusalOf(nativeTail({ topic: 'default', topicGroup: partitions[0].group }))).toMatch(/was deleted/);
  });

  test("Redis's streams, scripts and FLUSHALL leave it as it is", async () => {
    const before = await stateOfReleases();
    await byRedis('XADD', RELEASES_TOPIC, '*', 'planted', '1');
    await byRedis('EVAL', "redis.call('xadd', KEYS[1], '*', 'planted', '2')", '1', RELEASES_TOPIC);
    await byRedis('FLUSHALL');
    expect(await stateOfReleases()).toEqual(before);
  });

  test('no list names it', async () => {
    const lists = [
      ...(await Promise.all(
        ['topics', 'views', 'cluster'].map(async (path) => (await node.rest(`GET /${path}`)).json()),
      )),
      await client.describe(),
      await grpc.call('ListTopics'),
      await kafka.ask(metadata, { topics: null }),
    ];
    for (const list of lists) {
      expect(JSON.stringify(list)).toContain('default');
      expect(JSON.stringify(list)).not.toContain(RELEASES_TOPIC);
    }
  });

  test('the node itself can trim it', async () => {
    await node.writeRelease('later code');
    const before = await node.releases();
    expect(before[1]).toEqual([expect.stringContaining(CODE), expect.stringContaining('later code')]);
    await node.cluster.deleteBefore(RELEASE_PARTITIONS[1], asOffset(parseInt(before[1][1])));
    expect(await node.releases()).toEqual([before[0], before[1].slice(1)]);
  });
});

describe('a node does not start with the name of the topic', () => {
  const name = RELEASES_TOPIC;
  test.each(['topics', 'kafka-topics', 'kafka-follow', 'kafka-publish', 'resp-databases'])('in --%s', (option) => {
    const argv = [`--${option}=${name}`, ...(option.startsWith('kafka') ? ['--kafka=127.0.0.1:1'] : [])];
    expect(() => loadOptions({ app: 'standalone', argv, env: {}, readFile: () => '' })).toThrow('kept for the system');
  });

  const own = { name: 'own', version: 1 };
  test.each<[string, () => unknown]>([
    ['as a declared topic', () => declare(name, { value: z.string() })],
    [
      'as the source of a projection',
      () => {
        @View({ ...own, topic: name })
        class Copies {
          @Apply()
          copy(): null {
            return null;
          }
        }
        return Copies;
      },
    ],
    ['as the source of an aggregate', () => events(name).aggregate({ all: count() }).view(own)],
    ['as the source of a stream', () => events(name).to('default', own)],
    ['as the target of a stream', () => events('default').to(name, own)],
    ['as publishTo', () => table('default').view({ ...own, publishTo: name })],
  ])('%s', async (_place, declaration) => {
    const start = async (): Promise<void> => (await startTestNode({ views: [declaration()] })).stop();
    expect(await refusalOf(start())).toMatch(
      new RegExp(`(no name|name of|the system).*${name}|${name}.*(no name|the system)`),
    );
  });
});
