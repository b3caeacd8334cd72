/**
 * Wrote the data folder beside this file. In a checkout of the release with this folder and release-node.ts in test/releases:
 *
 *     npm run build && node dist/test/releases/0.2.0/write-data.js test/releases/0.2.0/stored
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { RespClient } from '../../support/resp-client.js';
import { pack, startReleaseNode } from '../release-node.js';
import { GROUP, KAFKA_RECORDS, LARGE_FIELDS, SCRIPT, SCRIPT_KEYS, STREAM, largeField } from './contents.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-release-'));
// The application of 0.1.0, with its projection, runs on this release.
const node = await startReleaseNode([
  'dist/test/releases/0.1.0/node.js',
  '--data-dir',
  folder,
  '--topics',
  'default,orders',
]);

const kafka = new Kafka({ brokers: [`127.0.0.1:${node.basePort + 5}`], logLevel: logLevel.NOTHING });
const configEntries = [{ name: 'cleanup.policy', value: 'compact' }];
await kafka.admin().createTopics({ topics: [{ topic: 'prices', numPartitions: 1, configEntries }] });
const producer = kafka.producer({ idempotent: true });
await producer.connect();
const [{ baseOffset }] = await producer.send({ topic: 'prices', messages: KAFKA_RECORDS });
// The consumer stays in its group, because that release lets the offsets of an empty group expire after a week.
const consumer = kafka.consumer({ groupId: GROUP.name });
await consumer.subscribe({ topic: 'prices', fromBeginning: true });
await new Promise((resolve) => void consumer.run({ autoCommit: false, eachMessage: async () => resolve(null) }));
const offset = String(Number(baseOffset) + GROUP.nextRecord);
await consumer.commitOffsets([{ topic: 'prices', partition: 0, offset, metadata: GROUP.metadata }]);

const redis = await RespClient.connect(node.basePort + 3);
const command = async (...words: string[]): Promise<void> => {
  const reply = await redis.ask(words);
  if (reply instanceof Error) throw reply;
};
for (const [id, fields] of STREAM.slice(0, -1)) await command('XADD', 'events', id, ...fields);
for (let first = 0; first < LARGE_FIELDS; first += 500)
  await command('HSET', 'large', ...Array.from({ length: 500 }, (_, i) => largeField(first + i)).flat());
await command('EVAL', SCRIPT, ...SCRIPT_KEYS, 'first');
await command('SET', 'lock', 'ada', 'NX');
await command('SET', 'lock', 'bob', 'NX');
const item = { key: 'o1', type: 'item-added', value: { customer: 'ada', cents: 500 } };
await node.ask('POST', '/v1/topics/orders/records', { records: [item] });

for (const view of ['default', 'prices', 'orders', 'order-totals'])
  await node.ask('POST', `/v1/views/${view}/snapshots`, {});
await command('XADD', 'events', STREAM[2][0], ...STREAM[2][1]);
await command('HSET', 'large', 'late', 'after the snapshot');
await command('EVAL', SCRIPT, ...SCRIPT_KEYS, 'second');
await command('SET', 'lock', 'eve', 'NX');
// A killed node leaves the most to its next start.
await node.stop('SIGKILL');

rmSync(process.argv[2], { recursive: true, force: true });
pack(folder, process.argv[2]);
rmSync(folder, { recursive: true });
// The Kafka clients would try to reconnect for minutes.
process.exit(0);
