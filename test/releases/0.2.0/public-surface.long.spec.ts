import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { Kafka, logLevel } from 'kafkajs';
import { GrpcClient } from '../../e2e/grpc/grpc-client.js';
import { RespClient } from '../../support/resp-client.js';
import { startReleaseNode, type ReleaseNode } from '../release-node.js';

const EXPORTS = {
  index:
    'ArchivedViewEntry BatchingProducer CONTENT_TYPE_HEADER ItemStream RecordTail TAIL_CREDIT_BYTES TidelineClient TidelineError ' +
    'TypedValue TypedView USER_HEADER ViewEntry ViewExportReader bytesOfRecord decodeOp encodeOp isTidelineError json keyBytes ' +
    'passingKeyBytes positionOf recordBytes recordToJson refillingRecords restoredRecord tailBatches valueBytes',
  nest: 'OnRecord TidelineJsonClient TidelineModule',
  views: 'Apply InjectView View ViewHandle expiring foldView',
  server: 'StandaloneModule startStandalone',
  testing: 'startTestNode',
};

const VIEWS = `
import { Apply, View } from 'tideline/views';

@View({ topic: 'orders', name: 'totals', version: 1, indexes: { customer: (order) => order.customer } })
export class Totals {
  @Apply('placed')
  placed(order, { value }) {
    return { customer: value.customer, cents: (order?.cents ?? 0) + value.cents };
  }
}`;

/**
 * What programs written against release 0.2.0 do, beyond those of 0.1.0. These tests passed there as they are; a change of the product never
 * changes them, unless what 0.2.0 answered was wrong.
 */
describe('a program written against release 0.2.0', () => {
  const directory = mkdtempSync(join(tmpdir(), 'tideline-surface-'));
  let node: ReleaseNode;
  let client: TidelineClient;

  beforeAll(async () => {
    writeFileSync(join(directory, 'views.ts'), VIEWS);
    const options = ['--data-dir', join(directory, 'data'), '--views', join(directory, 'views.ts'), '--region', 'eu'];
    const topics = ['--topics', 'orders,cache', '--resp-databases', 'default,cache', '--durability', 'os'];
    node = await startReleaseNode(['apps/cli/bin/tideline.cjs', 'start', ...options, ...topics]);
    client = await TidelineClient.connect({ addresses: [`127.0.0.1:${node.basePort + 1}`] });
  });
  afterAll(async () => {
    await client.close();
    await node.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  const tideline = async (...args: string[]): Promise<string> => {
    const address = ['--address', `127.0.0.1:${node.basePort + 1}`];
    return (await promisify(execFile)('node', ['apps/cli/bin/tideline.cjs', ...address, ...args])).stdout;
  };

  test.each(Object.entries(EXPORTS))('imports its names from the entry point %s', async (entryPoint, names) => {
    const exported = Object.keys(await import(`../../../apps/package/src/${entryPoint}.js`));
    expect(exported).toEqual(expect.arrayContaining(names.split(' ')));
  });

  test('consumes in a group with exactly-once effects, and manages the group', async () => {
    const value = JSON.stringify({ customer: 'ann', cents: 500 });
    const [{ lastOffset }] = await client.append('orders', [{ key: 'o1', type: 'placed', value }]);
    const stop = new AbortController();
    await client.consume('orders', { group: 'billing', signal: stop.signal }, async (record, { transaction }) => {
      await transaction('default', { commands: [{ key: 'billed', value: String(record.offset) }] });
      stop.abort();
    });
    expect(String((await client.get('default', 'billed'))?.value)).toBe(String(lastOffset));
    expect(await node.ask('GET', '/v1/groups')).toMatchObject({ groups: [{ group: 'billing' }] });
    await node.ask('PUT', '/v1/groups/billing/offsets', { topic: 'orders', to: lastOffset });
    expect(await node.ask('GET', '/v1/groups/billing')).toMatchObject({
      members: [],
      partitions: [{ topic: 'orders', partition: 0, committedOffset: lastOffset }],
    });
    expect(await tideline('group', 'list')).toContain('billing');
    await node.ask('DELETE', '/v1/groups/billing');
  });

  test('uses typed views, index lookups and watches with for await', async () => {
    const orders = client.view<{ cents: number }>('default');
    await orders.set('typed', { cents: 1 });
    const { value, offset } = (await orders.entry('typed'))!;
    await orders.set('typed', { cents: value.cents + 1 }, { ifOffset: offset });
    expect(await orders.get('typed')).toEqual({ cents: 2 });
    const types = [];
    for await (const { type } of client.watch('default', { prefix: 'typed' })) if (types.push(type) === 2) break;
    expect(types).toEqual(['put', 'live']);
    await client.append('orders', [{ key: 'o2', type: 'placed', value: '{"customer":"bob","cents":70}' }]);
    const found = [];
    for await (const entry of client.view('totals').lookup('customer', 'bob')) found.push([entry.key, entry.value]);
    expect(found).toEqual([['o2', { customer: 'bob', cents: 70 }]]);
  });

  test('uses a Kafka client', async () => {
    const kafka = new Kafka({ brokers: [`127.0.0.1:${node.basePort + 5}`], logLevel: logLevel.NOTHING });
    const admin = kafka.admin();
    const configEntries = [
      { name: 'cleanup.policy', value: 'compact' },
      { name: 'segment.bytes', value: '104857600' },
    ];
    await admin.createTopics({ topics: [{ topic: 'prices', numPartitions: 1, replicationFactor: 1, configEntries }] });
    const producer = kafka.producer({ idempotent: true });
    await producer.connect();
    await producer.send({
      topic: 'prices',
      messages: [{ key: 'tea', value: '5', headers: { 'tideline-type': 'set' } }],
    });
    await producer.disconnect();
    expect(await node.ask('GET', '/v1/views/prices/entries/tea')).toBe(5);
    expect(await node.ask('GET', '/v1/topics/prices/search?key=tea')).toMatchObject({ records: [{ type: 'set' }] });
    await admin.deleteTopics({ topics: ['prices'] });
    await admin.disconnect();
  });

  test('uses gRPC', async () => {
    const grpc = new GrpcClient(node.basePort + 4);
    const value = Buffer.from('Ada');
    const { offset } = await grpc.call('Put', { key: 'grpc', value, ttlMs: 60_000 });
    expect(await grpc.call('Get', { key: 'grpc' })).toMatchObject({ value, offset });
    expect(await grpc.failure('Put', { key: 'grpc', ifNoneMatch: '*' })).toMatchObject({ code: 'condition-failed' });
    expect(await grpc.call('Scan', { prefix: 'grpc' })).toMatchObject({ entries: [{ key: 'grpc' }] });
    const [{ record }] = await grpc.take(1, 'Tail', { topic: 'default', from: String(offset), partition: 0 });
    expect(record).toMatchObject({ key: 'grpc', value });
    grpc.close();
  });

  test('uses scripts, streams, databases and Sentinel of Redis', async () => {
    const redis = await RespClient.connect(node.basePort + 3);
    const script = "return { redis.call('INCRBY', KEYS[1], ARGV[1]), cjson.encode({ 1, 'a' }) }";
    expect(await redis.ask(['EVAL', script, '1', 'n', '4'])).toEqual([4, '[1,"a"]']);
    expect(await redis.ask(['XADD', 's', '5-1', 'a', 'b'])).toBe('5-1');
    expect(await redis.ask(['XREAD', 'STREAMS', 's', '0'])).toEqual([['s', [['5-1', ['a', 'b']]]]]);
    expect(await redis.ask(['SENTINEL', 'get-master-addr-by-name', 'mymaster'])).toEqual([
      expect.any(String),
      String(node.basePort + 3),
    ]);
    expect([await redis.ask(['SELECT', '1']), await redis.ask(['SET', 'in', 'cache'])]).toEqual(['OK', 'OK']);
    expect(String((await client.get('cache', 'in'))?.value)).toBe('cache');
    redis.close();
  });

  test('uses the newer commands of the command line, and the history of metrics', async () => {
    await tideline('topic', 'create', 'shell', '--reads', 'stale');
    writeFileSync(join(directory, 'rows.csv'), 'id,city\n1,Oslo\n');
    await tideline('import', join(directory, 'rows.csv'), '--topic', 'shell', '--key', 'id');
    await tideline('export', 'shell', join(directory, 'shell.ndjson'), '--log');
    expect(JSON.parse(readFileSync(join(directory, 'shell.ndjson'), 'utf8'))).toMatchObject({ key: '1' });
    expect(JSON.parse(await tideline('--json', 'command', 'count', 'incrby', '3'))).toMatchObject({ result: 3 });
    expect(await node.ask('GET', '/v1/history')).toMatchObject({ node: 1, stepMs: 10_000 });
  });
});
