import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { status } from '@grpc/grpc-js';
import { ClientTCP } from '@nestjs/microservices';
import { FlowProducer, Queue, Worker, type Job } from 'bullmq';
import { firstValueFrom } from 'rxjs';
import type { TidelineClient } from '#client';
import { KafkaError } from '#kafka';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { RespClient } from '../../support/resp-client.js';
import { untilTrue } from '../../support/until-true.js';
import { countsText } from '../../support/views-file.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests, batchOf, record } from '../kafka/requests.js';

const REASON = /the views of node \d+ take .*, and --memory-max is 24 ?MiB: this write would grow them. Delete entries/;

describe.each([
  ['one node', false],
  ['a split cluster', true],
])('%s whose views have reached --memory-max', (_shape, split) => {
  let cluster: RealCluster;
  let client: TidelineClient;
  let redis: RespClient;
  let port: number;
  let queue: Queue;
  let acceptedBytes = 0;
  const views = mkdtempSync(join(tmpdir(), 'tideline-views-'));

  const atNode = () => ({ connection: { host: '127.0.0.1', port: port + 3 } });
  const rest = (path: string, method = 'GET', body?: string) =>
    fetch(`http://127.0.0.1:${port}/v1/${path}`, {
      method,
      ...(body && { body, headers: { 'content-type': 'application/json' } }),
    });

  beforeAll(async () => {
    writeFileSync(join(views, 'counts.ts'), countsText('default', 1));
    cluster = await startRealCluster({
      nodes: 1,
      split,
      given: { memory: '12MiB', 'memory-max': '24MiB', views },
    });
    port = cluster.launcher.gateways[0].basePort;
    client = await cluster.connect();
    redis = await RespClient.connect(port + 3);
    await client.createTopic('plain', { view: { kind: 'none' } });
    await redis.ask(['RPUSH', 'jobs', 'a', 'b', 'c']);
    queue = new Queue('letters', atNode()).on('error', () => undefined);
    const options = [{}, { jobId: 'unwanted' }, { priority: 1 }, { delay: 1 }, { attempts: 2, backoff: 1 }];
    await queue.addBulk(options.map((opts) => ({ name: 'letter', data: {}, opts })));
    const flows = new FlowProducer(atNode());
    await flows.add({ name: 'parent', queueName: 'letters', children: [{ name: 'child', queueName: 'letters' }] });
    await flows.close();
    await client.set('default', 'brief', 'v');
    await client.append('default', [{ key: 'event', type: 'bad', value: 'v' }]);
    const value = Buffer.alloc(500_000, 'v');
    let n = 0;
    const isRefused = async () => {
      const puts = Array.from({ length: 8 }, () => client.set('default', `large${n++}`, value));
      const ends = await Promise.allSettled(puts);
      acceptedBytes += value.length * ends.filter((end) => end.status === 'fulfilled').length;
      // Writes are accepted for as long as a host takes to answer, so the next round follows an answer.
      await client.get('default', 'brief');
      return ends.some((end) => end.status === 'rejected' && REASON.test(String(end.reason)));
    };
    await untilTrue('a refusal', isRefused, 60_000);
  });
  afterAll(async () => {
    redis.close();
    await queue.close();
    await client.close();
    await cluster.stop();
    rmSync(views, { recursive: true });
  });

  test('refuses a write that would grow them at every door, in its own words and with the remedy', async () => {
    const refusal = { code: 'storage-full', outcome: 'rejected' };
    await expect(client.set('default', 'new', 'v')).rejects.toMatchObject({
      ...refusal,
      message: expect.stringMatching(REASON),
    });
    expect(await (await rest('views/default/entries/new', 'PUT', '1')).json()).toMatchObject({
      ...refusal,
      detail: expect.stringMatching(REASON),
    });
    expect(
      await (await rest('topics/default/records', 'POST', '{"records":[{"key":"new","value":1}]}')).json(),
    ).toMatchObject(refusal);
    for (const command of [
      ['SET', 'new', 'v'],
      ['RPUSH', 'jobs', 'd'],
      ['EVAL', "return redis.call('SET', 'new', 'v')", '0'],
      ['EVAL', "return redis.call('RPUSH', 'jobs', string.rep('x', 70000))", '0'],
    ])
      expect(String(await redis.ask(command))).toMatch(/^Error: OOM .*--memory-max/);
    const transaction = await Promise.all([['MULTI'], ['INCR', 'new'], ['EXEC']].map((command) => redis.ask(command)));
    expect(String(transaction[2])).toMatch(/OOM .*--memory-max/);

    const grpc = new GrpcClient(port + 4);
    expect(await grpc.failure('Put', { view: 'default', key: 'new', value: Buffer.from('v') })).toMatchObject({
      ...refusal,
      status: status.RESOURCE_EXHAUSTED,
    });
    grpc.close();
    const nest = new ClientTCP({ host: '127.0.0.1', port: port + 2 });
    await expect(firstValueFrom(nest.send({ cmd: 'set' }, { key: 'new', value: 1 }))).rejects.toMatchObject(refusal);
    nest.close();
    if (!split) {
      const kafka = await RawKafka.connect(port + 5);
      const topic = new TopicRequests(kafka, 'default');
      const refused = { errorCode: KafkaError.policyViolation, errorMessage: expect.stringMatching(REASON) };
      expect(await topic.send(record('v'))).toMatchObject(refused);
      expect(
        await topic.sendBatch(batchOf([record('v')], { producerId: 7, producerEpoch: 0, baseSequence: 0 })),
      ).toMatchObject(refused);
      expect(await topic.send(record(null))).toMatchObject({ errorCode: 0 });
      kafka.close();
    }
    expect(await client.get('default', 'new')).toBeNull();
  });

  test('goes on with reads, removals, expiry, consumer groups and topics without a view', async () => {
    const pipeline = [
      ['SET', 'new', 'v'],
      ['LPOP', 'jobs'],
      ['PEXPIRE', 'brief', '1'],
      ['EVAL', "return redis.call('LPOP', 'jobs')", '0'],
    ];
    expect(await Promise.all(pipeline.map((command) => redis.ask(command)))).toEqual([expect.any(Error), 'a', 1, 'b']);
    await untilTrue('the expiry', async () => (await client.get('default', 'brief')) === null);
    await client.append('plain', [{ key: 'k', value: 'v' }]);
    expect((await rest('groups/readers/offsets', 'PUT', '{"topic":"plain","to":"latest"}')).status).toBe(200);
  });

  test('takes no job, but lets a queue be worked off and cleaned', async () => {
    await expect(queue.add('letter', {})).rejects.toThrow(/^OOM /);
    expect(await queue.remove('unwanted')).toBe(1);
    const work = async (job: Job, token?: string): Promise<string> => {
      await job.extendLock(token!, 30_000);
      if (job.opts.attempts === 2 && job.attemptsMade === 0) throw new Error('the first attempt fails');
      return 'a result that takes memory';
    };
    const worker = new Worker('letters', work, atNode()).on('error', () => undefined);
    try {
      await untilTrue('all jobs', async () => (await queue.getCompletedCount()) === 6);
    } finally {
      await worker.close(true);
    }
    expect(await queue.clean(0, 2, 'completed')).toHaveLength(2);
    await queue.obliterate();
    expect(await redis.ask(['KEYS', 'bull:*'])).toEqual([]);
    expect(String(await redis.ask(['SET', 'new', 'v']))).toMatch(/^Error: OOM /);
  });

  test('shows the limit and its use to Redis monitors', async () => {
    const limit = 24 * 1024 * 1024;
    const info = String(await redis.ask(['INFO', 'memory']));
    expect(info).toContain(`\nmaxmemory:${limit}\r`);
    const used = Number(/used_memory:(\d+)/.exec(info)![1]);
    expect(used / limit).toBeCloseTo(1, 0);
    expect(used / acceptedBytes).toBeCloseTo(1, 0);
    expect(await redis.ask(['CONFIG', 'GET', 'maxmemory'])).toEqual(['maxmemory', String(limit)]);
  });

  test('gives the true share in its status, and warns in its log', async () => {
    const problems = async () =>
      ((await (await rest('cluster')).json()) as { problems: { code: string; detail: string }[] }).problems;
    await untilTrue('the problem', async () => (await problems()).some(({ code }) => code === 'memory-full'));
    const { detail } = (await problems()).find(({ code }) => code === 'memory-full')!;
    expect(Number(/(\d+) %/.exec(detail)![1])).toBeGreaterThanOrEqual(200);
    const logs = cluster.launcher.processes.map((process) => readFileSync(process.logFile, 'utf8'));
    expect(logs.join('')).toMatch(/writes that would grow them are refused/);
  });

  test('refuses to compact a topic whose view could not be rebuilt beside the old one, and leaves it as it is', async () => {
    await expect(client.alterTopic('default', { compact: true })).rejects.toMatchObject({
      code: 'no-room',
      message: expect.stringMatching(/^compacting default rebuilds its view.* more than --memory-max leaves on node/),
    });
    expect((await client.describeTopic('default')).compact).toBeFalsy();
  });

  test('migrates a projection, and discards its dead letters', async () => {
    writeFileSync(join(views, 'counts.ts'), countsText('default', 2));
    const hosts = cluster.launcher.processes.filter(({ app }) => app === 'standalone' || app === 'materializer');
    await Promise.all(hosts.map((host) => host.stop()));
    for (const host of hosts) host.start();
    await cluster.launcher.ready(60_000);
    redis.close();
    redis = await RespClient.connect(port + 3);
    await untilTrue('the migration', async () => (await client.view('counts').get('large0')) === 1001);
    await untilTrue('a refusal', async () =>
      REASON.test(String(await client.set('default', 'new', 'v').catch(String))),
    );
    expect(await (await rest('views/counts/dead-letters')).json()).toMatchObject({ events: [{ key: 'event' }] });
    expect(await (await rest('views/counts/dead-letters/discard', 'POST')).json()).toMatchObject({ deadLetters: 0 });
  });

  test('takes writes again after entries are deleted', async () => {
    expect(await redis.ask(['FLUSHDB'])).toBe('OK');
    await untilTrue('a write', async () => (await redis.ask(['SET', 'new', 'v'])) === 'OK');
  });

  test('says at the creation of a topic with a retention that its view keeps every key', async () => {
    const created = async (settings: object) =>
      (
        (await (await rest('topics', 'POST', JSON.stringify({ retention: { ms: 60_000 }, ...settings }))).json()) as {
          notice?: string;
        }
      ).notice;
    expect(await created({ name: 'kept' })).toMatch(/keeps every key.*--ttl.*--view none/);
    expect(await created({ name: 'bounded', view: { defaultTtlMs: 1000 } })).toBeUndefined();
  });
});
