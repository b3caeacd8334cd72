/** One table of tests for both shapes of a cluster: standalone nodes, and log nodes, materializers and gateways as separate programs. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { Injectable } from '@nestjs/common';
import { ClientProxyFactory, Transport } from '@nestjs/microservices';
import { Test } from '@nestjs/testing';
import { Redis } from 'ioredis';
import { Kafka, logLevel } from 'kafkajs';
import { firstValueFrom } from 'rxjs';
import { TidelineClient, type TailRecord } from '#client';
import { OnRecord, TidelineModule } from '#client/nest';
import { deleteRecords, describeLogDirs, findCoordinator, metadata } from '#kafka';
import type { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { GrpcClient } from '../e2e/grpc/grpc-client.js';
import { RawKafka } from '../e2e/kafka/raw-kafka.js';
import { TopicRequests, record } from '../e2e/kafka/requests.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const SHAPES = [
  { shape: 'three standalone nodes', split: false },
  { shape: 'a split cluster with two gateways', split: true },
];
const PORT = { nest: 2, redis: 3, grpc: 4, kafka: 5 };
const PARTITIONS = 4;
const WAIT_MS = 60_000;
const OFFSET_OUT_OF_RANGE = 1;
const VIEW = `import { Apply, View } from 'tideline/views';
@View({ topic: 'default', name: 'writes', version: 1 })
export class Writes { @Apply() any(count: number | null): number { return (count ?? 0) + 1; } }
`;

const until = (what: string, condition: () => boolean | Promise<boolean>): Promise<void> =>
  untilTrue(what, async () => condition(), WAIT_MS);

describe.each(SHAPES)('$shape', ({ split }) => {
  let cluster: RealCluster;
  let gateways: readonly LaunchedProcess[];
  let client: TidelineClient;
  let kafkajs: Kafka;
  let views: string;
  const cleanUps: (() => unknown)[] = [];

  beforeAll(async () => {
    views = mkdtempSync(join(tmpdir(), 'tideline-views-'));
    writeFileSync(join(views, 'writes.ts'), VIEW);
    const topics = ['default', ...['spread', 'nest', 'lasting'].map((name) => `${name}:${PARTITIONS}`)].join();
    cluster = await startRealCluster({ killable: 'all', split, gateways: 2, topics, given: { views } });
    gateways = cluster.launcher.gateways;
    client = await TidelineClient.connect({ addresses: cluster.addresses, timeoutMs: WAIT_MS });
    const brokers = gateways.map(({ basePort }) => `127.0.0.1:${basePort + PORT.kafka}`);
    kafkajs = new Kafka({ brokers, logLevel: logLevel.NOTHING, retry: { retries: 100, maxRetryTime: 500 } });
  });
  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0)) await cleanUp();
  });
  afterAll(async () => {
    await client.close();
    await cluster.stop();
    rmSync(views, { recursive: true });
  });

  const connect = async ({ basePort }: LaunchedProcess): Promise<RawKafka> => {
    const kafka = await RawKafka.connect(basePort + PORT.kafka);
    cleanUps.push(() => kafka.close());
    return kafka;
  };
  const cli = async (...args: string[]): Promise<string> => {
    const command = ['apps/cli/bin/tideline.cjs', ...args, '--address', gateways[1].nativeAddress];
    return (await promisify(execFile)(process.execPath, command)).stdout;
  };
  const groupOf = async (group: string) => {
    const response = await fetch(`${gateways.find(({ running }) => running)!.url}/v1/groups/${group}`);
    return (await response.json()) as { lag?: number; generation?: number; state?: string };
  };
  let appended = 0;
  /** Appends records to all partitions, and returns their values. */
  const append = async (topic: string): Promise<string[]> => {
    const values = Array.from({ length: 20 }, () => String(appended++));
    await Promise.all(values.map((value, i) => client.set(topic, `k${i}`, value)));
    return values;
  };

  test.each<[string, (gateway: LaunchedProcess) => Promise<unknown>]>([
    ['REST', ({ url }) => fetch(`${url}/v1/views/default/entries/REST`, { method: 'PUT', body: 'v' })],
    [
      'Nest TCP',
      ({ basePort }) => {
        const options = { host: '127.0.0.1', port: basePort + PORT.nest };
        const proxy = ClientProxyFactory.create({ transport: Transport.TCP, options });
        cleanUps.push(() => proxy.close());
        return firstValueFrom(proxy.send({ cmd: 'set' }, { key: 'Nest TCP', value: 'v', contentType: 'text/plain' }));
      },
    ],
    [
      'Redis',
      ({ basePort }) => {
        const redis = new Redis(basePort + PORT.redis, '127.0.0.1');
        cleanUps.push(() => redis.disconnect());
        return redis.set('Redis', 'v');
      },
    ],
    [
      'gRPC',
      ({ basePort }) => {
        const grpc = new GrpcClient(basePort + PORT.grpc);
        cleanUps.push(() => grpc.close());
        return grpc.call('Put', { key: 'gRPC', value: Buffer.from('v') });
      },
    ],
    [
      'Kafka',
      async (gateway) =>
        new TopicRequests(await connect(gateway), 'default').send(record('v', { key: Buffer.from('Kafka') })),
    ],
  ])(
    'a write by %s reaches the map view, a projection, and a Kafka consumer at another gateway',
    async (door, write) => {
      await write(gateways[0]);
      expect((await client.get('default', door))?.value.toString()).toBe('v');
      expect(await client.view('writes').get(door)).toBe(1);
      const { records } = await new TopicRequests(await connect(gateways[1]), 'default').read(0);
      expect(String(records.at(-1)?.key)).toBe(door);
    },
  );

  test('all gateways name the same brokers and leaders, every replica is in sync, and each leader reports its logs', async () => {
    const connections = await Promise.all(gateways.map(connect));
    const ask = () => Promise.all(connections.map((kafka) => kafka.ask(metadata, { topics: [{ name: 'spread' }] })));
    await until('the gateways to agree', async () => {
      const answers = await ask();
      const leaders = answers.map(({ topics }) => topics[0].partitions.map(({ leaderId }) => leaderId).join());
      return answers.every(({ brokers }) => brokers.length === gateways.length) && new Set(leaders).size === 1;
    });
    const [{ brokers, topics }] = await ask();
    expect(new Set(brokers.map(({ port }) => port))).toEqual(
      new Set(gateways.map(({ basePort }) => basePort + PORT.kafka)),
    );
    for (const { partition, leaderId, replicaNodes, isrNodes, offlineReplicas } of topics[0].partitions) {
      expect([replicaNodes.length, replicaNodes[0], isrNodes, offlineReplicas]).toEqual([
        3,
        leaderId,
        replicaNodes,
        [],
      ]);
      const { port } = brokers.find(({ nodeId }) => nodeId === leaderId)!;
      const leader = connections[gateways.findIndex(({ basePort }) => basePort + PORT.kafka === port)];
      await until('the log to be reported', async () => {
        const { results } = await leader.ask(describeLogDirs, {
          topics: [{ topic: 'spread', partitions: [partition] }],
        });
        return results[0]?.topics.length === 1;
      });
    }
  });

  test('records that were deleted through one gateway are not served from the cached pages of another', async () => {
    const [first, second] = await Promise.all(gateways.map(connect));
    const { baseOffset } = await (await TopicRequests.create(first, 'purged')).send(record('a'), record('b'));
    const topic = new TopicRequests(second, 'purged');
    await until('the records', async () => (await topic.read(baseOffset)).values.length === 2);
    const topics = [{ name: 'purged', partitions: [{ partition: 0, offset: baseOffset + 1 }] }];
    await first.ask(deleteRecords, { topics, timeoutMs: WAIT_MS });
    expect(await topic.read(baseOffset)).toMatchObject({ errorCode: OFFSET_OUT_OF_RANGE, values: [] });
    expect((await topic.read(0)).values).toEqual(['b']);
  });

  test('an @OnRecord method gets its records, and the group commands list, reset and delete its group', async () => {
    const seen = new Set<string>();
    @Injectable()
    class Billing {
      @OnRecord('nest', { group: 'billing' })
      bill({ value }: TailRecord): void {
        seen.add(String(value));
      }
    }
    const values = await append('nest');
    const imports = [TidelineModule.forRoot({ addresses: cluster.addresses })];
    const app = await Test.createTestingModule({ imports, providers: [Billing] }).compile();
    await app.init();
    await until('all records', () => seen.size === values.length).finally(() => app.close());
    expect(await groupOf('billing')).toMatchObject({ state: 'empty', lag: 0 });
    expect(await cli('group', 'list')).toContain('billing');
    await cli('group', 'reset', 'billing', 'nest', '--to', 'earliest');
    expect((await groupOf('billing')).lag).toBeGreaterThanOrEqual(values.length);
    await cli('group', 'delete', 'billing');
    expect(await cli('group', 'list')).not.toContain('billing');
  });

  test('groups of the client and of kafkajs miss no record while each gateway and the coordinator are lost in turn', async () => {
    const [ofClient, ofKafkajs] = [new Set<string>(), new Set<string>()];
    const stop = new AbortController();
    const options = { group: 'client', signal: stop.signal, sessionTimeoutMs: WAIT_MS };
    const consuming = client.consume('lasting', options, ({ value }) => void ofClient.add(String(value)));
    const consumer = kafkajs.consumer({
      groupId: 'kafkajs',
      maxWaitTimeInMs: 200,
      heartbeatInterval: 500,
      sessionTimeout: 20_000,
    });
    cleanUps.push(
      () => stop.abort(),
      () => consuming,
      () => consumer.disconnect(),
    );
    await consumer.subscribe({ topic: 'lasting', fromBeginning: true });
    await consumer.run({ eachMessage: async ({ message }) => void ofKafkajs.add(String(message.value)) });
    const consumeMore = async (): Promise<void> => {
      const values = await append('lasting');
      await until('the new records', () => values.every((value) => ofClient.has(value) && ofKafkajs.has(value)));
      for (const group of ['client', 'kafkajs'])
        await until(`the commits of ${group}`, async () => (await groupOf(group)).lag === 0);
    };
    const coordinator = async (): Promise<LaunchedProcess> => {
      const { coordinators } = await (await connect(gateways[0])).ask(findCoordinator, { coordinatorKeys: ['client'] });
      return gateways.find(({ basePort }) => basePort + PORT.kafka === coordinators[0].port) ?? coordinator();
    };
    await consumeMore();
    const { generation } = await groupOf('client');
    // In a split cluster, the log nodes relay the client's calls and keep the roster of gateways.
    const logNodes = split ? cluster.launcher.logNodes : [];
    for (const lost of [...gateways, coordinator, ...logNodes]) {
      const process = typeof lost === 'function' ? await lost() : lost;
      await process.stop('SIGKILL');
      await consumeMore();
      process.start();
      await cluster.launcher.ready(WAIT_MS);
    }
    expect(await groupOf('client')).toMatchObject({ generation, state: 'stable' });
  });
});
