import { once } from 'node:events';
import { connect } from 'node:net';
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { ClientProxyFactory, Transport } from '@nestjs/microservices';
import { Redis } from 'ioredis';
import { Kafka, logLevel } from 'kafkajs';
import { firstValueFrom } from 'rxjs';
import { GatewayServices } from '#apps/gateway';
import { ViewHost } from '#apps/materializer';
import { TidelineClient } from '#client';
import { fetch as kafkaFetch } from '#kafka';
import { systemClock, systemScheduler } from '#kernel';
import { untilTrue } from '../../support/until-true.js';
import { GrpcClient, type Answer } from '../grpc/grpc-client.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

interface PortClient {
  write(key: string): Promise<unknown>;
  /** Waits a minute for data that never comes. */
  poll(): Promise<unknown>;
  /** The error of a late write. A client that gets none sees its connection end, or tries again. */
  readonly refusal?: RegExp;
}

const WAIT_MS = 60_000;
const HOST = '127.0.0.1';

let gateway: TestGateway;
let views: ViewHost;
let cleanups: (() => unknown)[];

beforeEach(async () => {
  // With this limit, whatever holds the stop makes the test time out.
  gateway = await startTestGateway({
    argv: ['--shutdown-timeout-ms=10m'],
    viewQuery: (log) => (views = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler })).reader,
  });
  cleanups = [];
});

afterEach(async () => {
  await Promise.all(cleanups.map((cleanup) => cleanup()));
  views.close();
  await gateway.stop();
  gateway.log.node.stop();
});

const CLIENTS: Record<string, () => Promise<PortClient>> = {
  REST: async () => ({
    async write(key) {
      const answer = await fetch(`${gateway.url}/v1/views/default/entries/${key}`, { method: 'PUT', body: 'v' });
      const text = await answer.text();
      if (!answer.ok) throw new Error(text);
    },
    poll: () => fetch(`${gateway.url}/v1/topics/wide/records?partition=0&waitMs=${WAIT_MS}`),
    refusal: /shutting-down/,
  }),
  async native() {
    const client = await TidelineClient.connect({ addresses: [`${HOST}:${gateway.nativePort}`] });
    const impatient = await TidelineClient.connect({ addresses: [`${HOST}:${gateway.nativePort}`], timeoutMs: 1000 });
    cleanups.push(() => Promise.all([client.close(), impatient.close()]));
    const from = await client.endOffset('wide');
    return {
      write: (key) => (key === 'late' ? impatient : client).set('default', key, 'v'),
      poll: () => client.fetch('wide', { from, maxWaitMs: WAIT_MS }),
    };
  },
  async 'Nest TCP'() {
    const client = ClientProxyFactory.create({
      transport: Transport.TCP,
      options: { host: HOST, port: gateway.nestPort },
    });
    cleanups.push(() => client.close());
    return {
      write: (key) => firstValueFrom(client.send({ cmd: 'set' }, { key, value: 'v' })),
      poll: () => firstValueFrom(client.send({ cmd: 'fetch' }, { topic: 'wide', partition: 0, waitMs: WAIT_MS })),
      refusal: /is stopping/,
    };
  },
  async gRPC() {
    const client = new GrpcClient(gateway.grpcPort);
    cleanups.push(() => client.close());
    return {
      write: (key) => client.call('Put', { key, value: Buffer.from('v') }),
      poll: () => client.call('Read', { topic: 'wide', waitMs: WAIT_MS }),
      refusal: /UNAVAILABLE.*is stopping/,
    };
  },
  async Redis() {
    const [client, blocked] = [redisClient(), redisClient()];
    return { write: (key) => client.set(key, 'v'), poll: () => blocked.blpop('none', 0) };
  },
  async Kafka() {
    const retry = { retries: 0 };
    const kafka = new Kafka({
      brokers: [`${HOST}:${gateway.kafkaPort}`],
      logLevel: logLevel.NOTHING,
      connectionTimeout: 20_000,
      retry,
    });
    const producer = kafka.producer({ retry });
    await producer.connect();
    cleanups.push(() => producer.disconnect());
    const consumer = await RawKafka.connect(gateway.kafkaPort);
    const topics = [{ name: 'wide', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }] }];
    return {
      write: (key) => producer.send({ topic: 'default', messages: [{ key, value: 'v' }] }),
      poll: () => consumer.ask(kafkaFetch, { maxWaitMs: WAIT_MS, minBytes: 1000, maxBytes: 1000, topics }, 11),
    };
  },
};

const redisClient = (): Redis => {
  const client = new Redis(gateway.respPort, HOST, { retryStrategy: null }).on('error', () => undefined);
  cleanups.push(() => client.status === 'end' || client.disconnect());
  return client;
};

/** Delays the appends that contain `text` until `release` is called, and keeps all appended bytes. */
const holdAppends = (text: string): { reached: Promise<void>; release: () => void; batches: string[] } => {
  const { node } = gateway.log;
  const append = node.append.bind(node);
  const batches: string[] = [];
  let release!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  const reached = new Promise<void>((resolve) => {
    node.append = async (group, batch) => {
      batches.push(batch.toString('latin1'));
      if (batch.includes(text)) await (resolve(), released);
      return append(group, batch);
    };
  });
  cleanups.push(release);
  return { reached, release, batches };
};

const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'answered',
    ({ message }: Error) => message,
  );

const readiness = async (): Promise<number> => (await fetch(`${gateway.url}/readyz`)).status;

test.each(Object.keys(CLIENTS))(
  '%s: a stop answers the running write, begins no other, and waits for no long poll',
  async (name) => {
    const { write, poll, refusal } = await CLIENTS[name]();
    let polled = 'waiting';
    void outcomeOf(poll()).then((outcome) => (polled = outcome));
    await write('first');
    const held = holdAppends('running');
    const running = outcomeOf(write('running'));
    await held.reached;
    expect([await readiness(), polled]).toEqual([200, 'waiting']);
    const stopped = gateway.app.close();
    expect(await readiness()).toBe(503);
    const late = outcomeOf(write('late'));
    if (refusal) expect(await late).toMatch(refusal);
    expect(await readiness()).toBe(503);
    held.release();
    expect(await running).toBe('answered');
    await stopped;
    expect(await late).not.toBe('answered');
    expect(held.batches.join()).not.toContain('late');
  },
);

test('a blocked Redis client gets the element that it is taking when the stop begins', async () => {
  const [blocked, other] = [redisClient(), redisClient()];
  const popped = blocked.blpop('jobs', 0);
  await untilTrue('a blocked client', async () => (await other.info('clients')).includes('blocked_clients:1'));
  const held = holdAppends('lmpop');
  await other.rpush('jobs', 'mail');
  await held.reached;
  const stopped = gateway.app.close();
  expect(await readiness()).toBe(503);
  held.release();
  expect(await popped).toEqual(['jobs', 'mail']);
  await stopped;
});

test("gRPC's health watch says NOT_SERVING before it ends", async () => {
  const health = loadSync('apps/gateway/src/grpc/health.proto', { enums: String })['grpc.health.v1.Health'];
  const { path, requestSerialize, responseDeserialize } = (health as ServiceDefinition)['Watch'];
  const client = new GrpcClient(gateway.grpcPort);
  cleanups.push(() => client.close());
  const seen: unknown[] = [];
  const watch = client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, {});
  await once(
    watch.on('data', ({ status }: Answer) => seen.push(status)),
    'data',
  );
  await Promise.all([once(watch, 'error'), gateway.app.close()]);
  expect(seen).toEqual(['SERVING', 'NOT_SERVING']);
});

test('clients that are silent, send half a request or never read their tail do not hold the stop', async () => {
  const { nativePort, nestPort, respPort, grpcPort, kafkaPort } = gateway;
  const httpPort = Number(new URL(gateway.url).port);
  const stuck = async (port: number, text = ''): Promise<void> => {
    const socket = connect({ port, host: HOST, allowHalfOpen: true }).on('error', () => undefined);
    cleanups.push(() => socket.destroy());
    await once(socket, 'connect');
    socket.write(text);
  };
  for (const port of [httpPort, nativePort, nestPort, respPort, grpcPort, kafkaPort]) await stuck(port);
  const tail = `GET /v1/topics/default/tail HTTP/1.1\r\nHost: ${HOST}\r\n`;
  const upgrade = `Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${'A'.repeat(22)}==\r\n`;
  await stuck(httpPort, `PUT /v1/views/default/entries/k HTTP/1.1\r\nHost: ${HOST}\r\nContent-Length: 9\r\n\r\nhalf`);
  await stuck(httpPort, `${tail}\r\n`);
  await stuck(httpPort, `${tail}${upgrade}\r\n`);
  const { streams } = gateway.app.get(GatewayServices);
  await untilTrue('both tails', async () => streams.count === 2);
  await gateway.app.close();
  await expect(readiness()).rejects.toThrow();
});
