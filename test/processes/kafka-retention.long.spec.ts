import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { TidelineClient } from '#client';
import { EARLIEST, LATEST, deleteRecords, describeProducers, findCoordinator, offsetCommit } from '#kafka';
import { RawKafka } from '../e2e/kafka/raw-kafka.js';
import { TopicRequests, batchOf, record } from '../e2e/kafka/requests.js';
import { callTideline } from '../support/command-call.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

let cluster: RealCluster;
let kafka: RawKafka;
let client: TidelineClient;

const connect = async (): Promise<void> => {
  kafka = await RawKafka.connect(cluster.launcher.gateways[0].basePort + 5);
  client = await cluster.connect();
};
const disconnect = async (): Promise<void> => {
  kafka.close();
  await client.close();
};
const restart = async (): Promise<void> => {
  await disconnect();
  const [node] = cluster.launcher.gateways;
  await node.stop();
  node.start();
  await cluster.launcher.ready();
  await connect();
};
const get = (path: string): Promise<Response> => fetch(`http://${cluster.launcher.gateways[0].httpAddress}/v1${path}`);

beforeAll(async () => {
  cluster = await startRealCluster({ nodes: 1 });
  await connect();
});
afterAll(async () => {
  await disconnect();
  await cluster.stop();
});

test('a group that has read a quiet topic keeps its place when the log is trimmed past it', async () => {
  const topic = await TopicRequests.create(kafka, 'quiet', { 'retention.ms': '1000' });
  const { baseOffset } = await topic.send(record('old'));
  const end = baseOffset + 1;
  const topics = [{ name: 'quiet', partitions: [{ partition: 0, committedOffset: end, committedMetadata: '' }] }];
  await kafka.ask(findCoordinator, { coordinatorKeys: ['readers'] });
  await untilTrue('the commit', async () => {
    const answer = await kafka.ask(offsetCommit, { groupId: 'readers', generationId: -1, memberId: '', topics });
    return answer.topics[0].partitions[0].errorCode === 0;
  });
  const isTrimmed = async (): Promise<boolean> => {
    // The leader logs the time of a barrier, which takes an offset.
    await client.endOffset('quiet', 0);
    return (await client.extent('quiet')).firstOffset > end;
  };
  await untilTrue('the trim', isTrimmed, 60_000);
  await restart();
  const again = new TopicRequests(kafka, 'quiet');
  expect([await again.offsetAt(EARLIEST), await again.offsetAt(LATEST)]).toEqual([end, end]);
  expect(await (await get('/groups/readers')).json()).toMatchObject({ lag: 0 });
  expect(await again.read(baseOffset)).toMatchObject({ errorCode: 1 });
  await again.send(record('new'));
  expect(await again.read(end)).toMatchObject({ errorCode: 0, values: ['new'] });
  for await (const { value } of client.tail('quiet', { partition: 0, from: end })) {
    expect(String(value)).toBe('new');
    break;
  }
});

test('a compacted topic with the longest name keeps its configs and a large value across a restart', async () => {
  const name = '__'.padEnd(249, 'n');
  const configs = { 'cleanup.policy': 'compact', 'max.message.bytes': '6000000' };
  const topic = await TopicRequests.create(kafka, name, configs);
  expect(await topic.send(record(Buffer.alloc(5_000_000)))).toMatchObject({ errorCode: 0 });
  const url = `http://${cluster.launcher.gateways[0].httpAddress}/v1/views/${name}/snapshots`;
  expect((await fetch(url, { method: 'POST' })).ok).toBe(true);
  await restart();
  expect(await client.describeTopic(name)).toMatchObject({ configs });
  expect((await (await get(`/views/${name}/entries/k`)).arrayBuffer()).byteLength).toBe(5_000_000);
});

const deleteBefore = async (name: string, offset: number) => {
  const topics = [{ name, partitions: [{ partition: 0, offset }] }];
  return (await kafka.ask(deleteRecords, { topics, timeoutMs: 10_000 })).topics[0].partitions[0];
};

test('deleted records are gone for every reader at once and after a restart, and then leave the disk', async () => {
  const topic = await TopicRequests.create(kafka, 'purged');
  const producer = { producerId: 7, producerEpoch: 1, baseSequence: 0 };
  const { baseOffset } = await topic.sendBatch(
    batchOf(
      ['a', 'b', 'c'].map((value) => record(value)),
      producer,
    ),
  );
  const { topics } = await kafka.ask(describeProducers, { topics: [{ name: 'purged', partitions: [0] }] });
  expect(topics[0].partitions[0].producers).toMatchObject([{ producerId: 7, epoch: 1, lastNumber: 2 }]);
  expect(await deleteBefore('purged', baseOffset + 100)).toMatchObject({ errorCode: 1 });
  const start = baseOffset + 2;
  expect(await deleteBefore('purged', start)).toMatchObject({ errorCode: 0, lowWatermark: start });
  expect(await deleteBefore('purged', baseOffset)).toMatchObject({ errorCode: 0, lowWatermark: start });
  const expectOnlyLast = async (): Promise<void> => {
    const again = new TopicRequests(kafka, 'purged');
    expect([await again.offsetAt(EARLIEST), await again.offsetAt(0)]).toEqual([start, start]);
    expect([(await again.read(0)).values, (await again.read(baseOffset)).errorCode]).toEqual([['c'], 1]);
    for (const path of ['records', 'search?key=k'])
      expect(await (await get(`/topics/purged/${path}`)).json()).toMatchObject({ records: [{ offset: start }] });
    expect((await client.fetch('purged', { partition: 0, from: 0 })).records).toMatchObject([{ offset: start }]);
    for await (const { offset } of client.tail('purged', { from: 'earliest' })) {
      expect(offset).toBe(start);
      break;
    }
  };
  await expectOnlyLast();
  await restart();
  await expectOnlyLast();
  const [address] = cluster.addresses;
  const trim = ['topic', 'trim', 'purged', '--before', 'latest', '--yes', '--address', address];
  expect(await callTideline(trim)).toMatchObject({ code: 0, stdout: expect.stringContaining(String(start + 1)) });
  // Only the removal of a segment moves the first offset beyond the deletion.
  await untilTrue(
    'the segments to be removed',
    async () => (await client.extent('purged')).firstOffset > start + 1,
    60_000,
  );
  expect(await new TopicRequests(kafka, 'purged').read(start + 1)).toMatchObject({ errorCode: 0, values: [] });
});

test('records are not deleted from a compacted topic, and with the policy delete their entries go too', async () => {
  expect(await deleteBefore('default', -1)).toMatchObject({ errorCode: 44 });
  const topic = await TopicRequests.create(kafka, 'windows', { 'cleanup.policy': 'compact,delete' });
  await topic.send(record('deleted'));
  expect(await deleteBefore('windows', -1)).toMatchObject({ errorCode: 0 });
  await restart();
  expect((await new TopicRequests(kafka, 'windows').read(0)).values).toEqual([]);
  expect((await get('/views/windows/entries/k')).status).toBe(404);
});
