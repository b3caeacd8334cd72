import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { compressBatch, produce } from '#kafka';
import { FrameType, gatewayServiceV1 } from '#wire';
import { RawKafka } from '../../e2e/kafka/raw-kafka.js';
import { batchOf, record } from '../../e2e/kafka/requests.js';
import { encodeCommand } from '../../e2e/redis/support/raw-redis.js';
import { RespClient } from '../../support/resp-client.js';
import { untilTrue } from '../../support/until-true.js';
import { CAP_BYTES, CappedNode, MIB } from './capped-node.js';
import * as greedy from './greedy-clients.js';

const { sendOnly, times } = greedy;
const LARGE = 'v'.repeat(1_000_000);
const UNFINISHED = Buffer.alloc(15 * MIB, ' ');
const PARTITIONS = 16;

(process.platform === 'linux' ? describe : describe.skip)('a node under a cap of 1 GiB', () => {
  let node: CappedNode;
  let kafka: RawKafka;

  const produceTo = async (name: string, batches: readonly Buffer[]) => {
    const topics = [{ name, partitions: batches.map((records, index) => ({ index, records })) }];
    return (await kafka.ask(produce, { acks: -1, timeoutMs: 30_000, topics })).topics[0].partitions;
  };

  beforeAll(async () => {
    node = await CappedNode.start(4096);
    kafka = await RawKafka.connect(node.port.kafka);
    await node.rest('/v1/topics', 'POST', { name: 'wide', partitions: PARTITIONS, view: { kind: 'none' } });
    const batch = batchOf(times(9, () => record(Buffer.alloc(100_000, 'v'))));
    for (let round = 0; round < 3; round++)
      await produceTo(
        'wide',
        times(PARTITIONS, () => batch),
      );
    for (let n = 0; n < 20; n++) await node.rest(`/v1/views/default/entries/large${n}`, 'PUT', LARGE);
  });
  // The allocator keeps freed memory, so a process that has met another load says little about this one.
  beforeEach(async () => {
    kafka.close();
    await node.restart();
    kafka = await RawKafka.connect(node.port.kafka);
  });
  afterAll(async () => {
    kafka.close();
    await node.stop();
  });

  const crowd = (count: number, port: number, ...parts: (Uint8Array | string)[]) =>
    Promise.all(times(count, () => sendOnly(port, ...parts)));
  const largeKeys = times(20, (n) => `large${n}`);

  const CASES: Record<string, () => Promise<readonly { destroy(): void }[]>> = {
    '600 Kafka consumers do not read': () => crowd(600, node.port.kafka, greedy.kafkaFetch('wide', PARTITIONS)),
    '300 REST clients do not read their pages': () =>
      crowd(300, node.port.http, greedy.httpGet('/v1/views/default/entries?limit=20').repeat(3)),
    '400 tails over REST are not read': () =>
      crowd(400, node.port.http, greedy.httpGet('/v1/topics/wide/tail?from=earliest')),
    '600 watches over REST are not read': () => crowd(600, node.port.http, greedy.httpGet('/v1/views/default/watch')),
    '200 Redis clients do not read MGET': () => crowd(200, node.port.redis, encodeCommand(['MGET', ...largeKeys])),
    '200 Redis clients do not read their pipelines': () =>
      crowd(200, node.port.redis, ...largeKeys.map((key) => encodeCommand(['GET', key]))),
    '40 native clients do not read': () =>
      crowd(40, node.port.native, greedy.NATIVE_HELLO, ...times(100, (n) => greedy.nativeGet(n + 1, 'large0'))),
    '60 native clients do not read their tails': () =>
      crowd(
        60,
        node.port.native,
        greedy.NATIVE_HELLO,
        ...times(PARTITIONS, (n) => greedy.nativeTail(n + 1, 'wide', n)),
      ),
    '40 Nest clients do not read': () =>
      crowd(40, node.port.nest, ...times(100, (n) => greedy.nestMessage(n, 'get', { key: 'large0' }))),
    '2,000 gRPC answers are not read': async () =>
      times(4, () =>
        greedy.grpcCalls(node.port.grpc, 500, { method: 'Get', request: { view: 'default', key: 'large0' } }),
      ),
    '400 Redis subscribers do not read': async () => {
      const subscribers = await crowd(400, node.port.redis, encodeCommand(['SUBSCRIBE', 'news']));
      const publisher = await RespClient.connect(node.port.redis);
      await untilTrue('the subscribers', async () => (await publisher.ask(['PUBLISH', 'news', 'first'])) === 400);
      for (let n = 0; n < 10; n++) await publisher.ask(['PUBLISH', 'news', LARGE]);
      publisher.close();
      return subscribers;
    },
    '150 clients of five doors do not finish their requests': async () => {
      const { http, native, nest, redis, kafka: kafkaPort } = node.port;
      const size = UNFINISHED.length + 1;
      const post = `POST /v1/topics/wide/records HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ${size}\r\n\r\n`;
      const append = greedy.nativeHeader(FrameType.Request, gatewayServiceV1.append.method, 1, size);
      const argument = Buffer.from(`$${LARGE.length}\r\n${LARGE}\r\n`);
      const crowds = [
        crowd(30, http, post, UNFINISHED),
        crowd(30, native, greedy.NATIVE_HELLO, append, UNFINISHED),
        crowd(30, nest, `${size}#`, UNFINISHED),
        crowd(30, redis, '*50\r\n', ...times(40, () => argument)),
        crowd(30, kafkaPort, Buffer.from([0, 0xf0, 0, 1]), UNFINISHED),
      ];
      return (await Promise.all(crowds)).flat();
    },
    '120 gRPC calls do not finish their requests': async () => [
      greedy.grpcCalls(node.port.grpc, 120, { method: 'Put', request: { value: UNFINISHED }, isCut: true }),
    ],
    '200 small gRPC messages unpack to 15 MiB each': async () => [
      greedy.grpcCalls(node.port.grpc, 200, { method: 'Put', request: { value: UNFINISHED }, isPacked: true }),
    ],
  };

  /** Resolves with the node's peak, once that has not risen for a second. */
  const untilSteady = async (): Promise<number> => {
    let [peak, steadyPolls] = [0, 0];
    await untilTrue(
      'a steady peak',
      async () => {
        await node.rest('/livez');
        const now = node.takePeakBytes();
        steadyPolls = now > peak + 4 * MIB ? 0 : steadyPolls + 1;
        peak = Math.max(peak, now);
        return steadyPolls >= 10 || peak > CAP_BYTES;
      },
      120_000,
    );
    return peak;
  };

  test.each(Object.keys(CASES))('stays below it and serves others while %s', async (name) => {
    const clients = await CASES[name]();
    try {
      expect(await untilSteady()).toBeLessThan(CAP_BYTES);
      expect((await node.rest('/v1/views/default/entries/small', 'PUT', 'v')).status).toBe(200);
      const isServed = async () => (await (await node.rest('/v1/views/default/entries/large1')).text()) === LARGE;
      await untilTrue('a large answer', isServed, 60_000);
      expect(node.takePeakBytes()).toBeLessThan(CAP_BYTES);
    } finally {
      for (const client of clients) client.destroy();
    }
  });

  test('takes or refuses a Kafka request that unpacks to 1.5 GB, and names the limit of one partition', async () => {
    await node.rest('/v1/topics', 'POST', { name: 'packed', partitions: 100, view: { kind: 'none' } });
    const batch = await compressBatch(batchOf(times(15, () => record(Buffer.alloc(1_000_000)))), 'gzip');
    const answers = await produceTo(
      'packed',
      times(100, () => batch),
    );
    expect(answers.filter(({ errorCode }) => errorCode !== 0)).toEqual([]);
    const [refused] = await produceTo('packed', [Buffer.concat(times(100, () => batch))]);
    expect(refused.errorMessage).toMatch(/unpack to more than 16777216 bytes/);
    expect(node.takePeakBytes()).toBeLessThan(CAP_BYTES);
  });

  test('has logged that it dropped clients, with the option that sets the budget', () => {
    expect(node.output).toMatch(/dropped .*--request-memory/);
  });
});
