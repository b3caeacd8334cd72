import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { Kafka, logLevel, type KafkaMessage } from 'kafkajs';
import { RespClient } from '../../support/resp-client.js';
import { startReleaseNode, unpack, type ReleaseNode } from '../release-node.js';
import { GROUP, KAFKA_RECORDS, LARGE_FIELDS, SCRIPT, SCRIPT_KEYS, STREAM, largeField } from './contents.js';

/** The folder was left by a node that was killed. Each test reads before it writes. */
describe('a data folder of release 0.2.0', () => {
  const directory = mkdtempSync(join(tmpdir(), 'tideline-0.2.0-'));
  let node: ReleaseNode;
  let redis: RespClient;

  const start = async () => {
    node = await startReleaseNode(['dist/test/releases/0.1.0/node.js', '--data-dir', directory]);
    redis = await RespClient.connect(node.basePort + 3);
  };
  const stop = async () => {
    redis.close();
    await node.stop();
  };
  beforeAll(async () => {
    unpack('test/releases/0.2.0/stored', directory);
    await start();
  });
  afterAll(async () => {
    await stop();
    rmSync(directory, { recursive: true, force: true });
  });

  test("has the records of a Kafka producer, their view, and a group's offset", async () => {
    const kafka = new Kafka({ brokers: [`127.0.0.1:${node.basePort + 5}`], logLevel: logLevel.NOTHING });
    const consumer = kafka.consumer({ groupId: 'reader', maxWaitTimeInMs: 100 });
    await consumer.subscribe({ topic: 'prices', fromBeginning: true });
    const read: KafkaMessage[] = [];
    await new Promise((resolve, reject) => {
      const eachMessage = async ({ message }: { message: KafkaMessage }) => {
        if (read.push(message) === KAFKA_RECORDS.length) resolve(null);
      };
      consumer.run({ eachMessage }).catch(reject);
    });
    await consumer.disconnect();
    expect(
      read.map(({ key, value, timestamp, headers }) => ({
        key: String(key),
        value: value && String(value),
        timestamp,
        headers: { trace: String(headers?.['trace']) },
      })),
    ).toEqual(KAFKA_RECORDS);
    expect(await node.ask('GET', '/v1/views/prices/entries/tea')).toEqual({ cents: 500 });
    await expect(node.ask('GET', '/v1/views/prices/entries/rice')).rejects.toThrow('404');

    const admin = kafka.admin();
    const [{ partitions }] = await admin.fetchOffsets({ groupId: GROUP.name, topics: ['prices'] });
    await admin.disconnect();
    expect(partitions).toEqual([{ partition: 0, offset: read[GROUP.nextRecord].offset, metadata: GROUP.metadata }]);
  });

  test('has its stream, which goes on after its last id', async () => {
    expect(await redis.ask(['XRANGE', 'events', '-', '+'])).toEqual(STREAM);
    expect(await redis.ask(['XADD', 'events', STREAM[2][0], 'item', 'again'])).toBeInstanceOf(Error);
    expect(await redis.ask(['XADD', 'events', '1700000005000-*', 'item', 'oil'])).toBe('1700000005000-1');
  });

  test('has its large collection', async () => {
    const fields = Array.from({ length: LARGE_FIELDS }, (_, index) => largeField(index));
    expect(await redis.ask(['HLEN', 'large'])).toBe(LARGE_FIELDS + 1);
    expect(await redis.ask(['HMGET', 'large', 'late', ...fields.map(([field]) => field)])).toEqual([
      'after the snapshot',
      ...fields.map(([, value]) => value),
    ]);
  });

  test('has the effects of a script, which runs on', async () => {
    expect(await redis.ask(['ZRANGE', 'jobs:waiting', '0', '-1', 'WITHSCORES'])).toEqual(['1', '10', '2', '20']);
    expect(await redis.ask(['HGET', 'job:1', 'data'])).toBe('["first"]');
    expect(await redis.ask(['HGET', 'job:2', 'data'])).toBe('["second"]');
    expect(await redis.ask(['EVAL', SCRIPT, ...SCRIPT_KEYS, 'third'])).toBe(3);
    expect(await redis.ask(['XLEN', 'jobs:events'])).toBe(3);
  });

  test('has the winner of a lock, and the state of its projection', async () => {
    expect(await redis.ask(['GET', 'lock'])).toBe('ada');
    expect(await node.ask('GET', '/v1/views/order-totals/entries/o1')).toEqual({ customer: 'ada', cents: 500 });
  });

  test("has the same after a restart from this version's snapshots", async () => {
    const read = async () => [
      await redis.ask(['XRANGE', 'events', '-', '+']),
      await redis.ask(['XRANGE', 'jobs:events', '-', '+']),
      await redis.ask(['HLEN', 'large']),
      await node.ask('GET', '/v1/views/order-totals/entries/o1'),
    ];
    const before = await read();
    for (const view of ['default', 'order-totals']) await node.ask('POST', `/v1/views/${view}/snapshots`, {});
    await stop();
    await start();
    expect(await read()).toEqual(before);
  });
});
