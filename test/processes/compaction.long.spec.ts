import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { ClientTCP } from '@nestjs/microservices';
import { firstValueFrom } from 'rxjs';
import type { TidelineClient } from '#client';
import { EARLIEST, KafkaError, LATEST, compressBatch, recordsOf, type KafkaRecord } from '#kafka';
import { GrpcClient } from '../e2e/grpc/grpc-client.js';
import { RawKafka } from '../e2e/kafka/raw-kafka.js';
import { TopicRequests, batchOf, record } from '../e2e/kafka/requests.js';
import { PORT_OF } from '../e2e/outcomes/mixed-writes.js';
import { callTideline } from '../support/command-call.js';
import type { Ended } from '../support/command-line.js';
import { RespClient } from '../support/resp-client.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const text = (value: string): Buffer => Buffer.from(value);
const pairOf = ({ key, value }: { readonly key: Buffer | null; readonly value: Buffer | null }): string =>
  `${String(key)}=${String(value)}`;

const PROJECTION = `
import { Apply, View } from 'tideline/views';
@View({ topic: 'clicks', name: 'totals', version: 1 })
export class Totals {
  @Apply()
  any(count) {
    return (count ?? 0) + 1;
  }
}`;

const folder = mkdtempSync(join(tmpdir(), 'tideline-compaction-'));
const views = join(folder, 'views.ts');
writeFileSync(views, PROJECTION);
afterAll(() => rmSync(folder, { recursive: true }));

describe.each([
  ['one node', { nodes: 1 }],
  ['a split cluster', { nodes: 3, split: true }],
])('%s', (_shape, shape) => {
  let cluster: RealCluster;
  let kafka: RawKafka;
  let client: TidelineClient;

  beforeAll(async () => {
    cluster = await startRealCluster({
      ...shape,
      topics: 'default,clicks',
      given: { views, 'resp-databases': 'default,keyed' },
    });
    client = await cluster.connect();
    kafka = await RawKafka.connect(portOf('kafka'));
  });
  afterAll(async () => {
    await client.close();
    await cluster.stop();
    kafka.close();
  });

  const rest = (path: string, init?: RequestInit): Promise<Response> =>
    fetch(`http://${cluster.launcher.gateways[0].httpAddress}/v1${path}`, init);
  const post = (path: string, body: unknown): Promise<Response> =>
    rest(path, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });

  const portOf = (door: keyof typeof PORT_OF): number => cluster.launcher.gateways[0].basePort + PORT_OF[door];
  const tideline = (...args: string[]): Promise<Ended> =>
    callTideline([...args, '--timeout', '60s'], {
      TIDELINE_ADDRESS: cluster.addresses[0],
      TIDELINE_HTTP: cluster.launcher.gateways[0].httpAddress,
    });

  /** Reads as a consumer does that restores a table: up to the end that it was told. */
  const consume = async (topic: TopicRequests): Promise<KafkaRecord[]> => {
    const records: KafkaRecord[] = [];
    const end = await topic.offsetAt(LATEST);
    for (let from = await topic.offsetAt(EARLIEST); from < end;) {
      const { errorCode, batches } = await topic.read(from, { maxWaitMs: 1000 });
      expect([KafkaError.none, KafkaError.notLeaderOrFollower]).toContain(errorCode);
      for (const batch of batches) if (!batch.isControl) records.push(...(await recordsOf(batch)));
      from = (batches.at(-1)?.lastOffset ?? from - 1) + 1;
    }
    return records;
  };

  const tail = async (topic: string, count: number, effects = false): Promise<string[]> => {
    const pairs: string[] = [];
    for await (const each of client.tail(topic, { from: 'earliest', effects }))
      if (pairs.push(pairOf(each)) === count) break;
    return pairs;
  };

  /** The search begins again if a file vanishes under it, because the file may have been renamed. */
  const filesWith = (secret: string, suffix = ''): string[] => {
    try {
      return readdirSync(cluster.directory, { recursive: true, withFileTypes: true })
        .filter((file) => file.isFile() && file.name.endsWith(suffix))
        .map((file) => join(file.parentPath, file.name))
        .filter((path) => readFileSync(path).includes(secret));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      return filesWith(secret, suffix);
    }
  };

  test('every door gives each live key once and then the changes, and a deleted value leaves the disk', async () => {
    const topic = await TopicRequests.create(kafka, 'table', {
      'cleanup.policy': 'compact',
      'max.compaction.lag.ms': '1000',
    });
    const details = { key: text('a'), timestamp: 1234, headers: [{ name: 'h', value: null }] };
    const { baseOffset } = await topic.send(
      record('1', { key: text('a') }),
      record('erase me', { key: text('gone') }),
      record('2', details),
      record(null, { key: text('gone') }),
    );
    await untilTrue(
      'the value to leave the disk',
      async () => {
        await client.extent('table');
        return filesWith('erase me').length === 0;
      },
      90_000,
    );
    await client.createTopic('later');
    await topic.send(record('3', { key: text('b') }));
    const expected = ['a=2', 'gone=null', 'b=3'];
    const records = await consume(topic);
    expect(records.map(pairOf)).toEqual(expected);
    expect(records[0]).toMatchObject({ ...details, offset: baseOffset + 2 });
    expect(await topic.offsetAt(1000)).toBe(baseOffset + 2);
    expect(await tail('table', 3)).toEqual(expected);
    expect(await tail('table', 3, true)).toEqual(expected);
    expect((await client.fetch('table', { from: 0 })).records.map(pairOf).slice(0, 2)).toEqual(expected.slice(0, 2));
    for (const from of ['earliest', '2020-01-01T00:00:00Z'])
      expect(await (await rest(`/topics/table/records?limit=1&from=${from}`)).json()).toMatchObject({
        records: [{ key: 'a', offset: baseOffset + 2 }],
      });

    const grpc = new GrpcClient(portOf('grpc'));
    const nest = new ClientTCP({ host: '127.0.0.1', port: portOf('nest') });
    try {
      const request = { topic: 'table', from: 'earliest' };
      const { records: byGrpc } = await grpc.call('Read', request);
      expect(byGrpc[0]).toMatchObject({ key: 'a', value: text('2'), timestamp: 1234 });
      const { records: byNest } = await firstValueFrom(nest.send({ cmd: 'fetch' }, request));
      expect(byNest.slice(0, 2)).toMatchObject([{ key: 'a', offset: baseOffset + 2 }, { key: 'gone' }]);
    } finally {
      grpc.close();
      nest.close();
    }
  });

  test('a topic that becomes compacted keeps the timestamps, headers and tombstones of its earlier records', async () => {
    await client.createTopic('converted');
    const topic = new TopicRequests(kafka, 'converted');
    const details = { key: text('a'), timestamp: 1234, headers: [{ name: 'h', value: text('v') }] };
    const { baseOffset } = await topic.send(
      record('overwritten', { key: text('gone') }),
      record('1', details),
      record(null, { key: text('gone') }),
    );
    // With two snapshots from before the change, only the rebuild holds the log back.
    for (const key of ['b', 'c']) {
      await client.set('converted', key, key);
      await client.get('converted', key);
      expect((await rest('/views/converted/snapshots', { method: 'POST' })).ok).toBe(true);
    }
    const altered = await tideline('topic', 'alter', 'converted', '--compact', '--retention', '1s');
    expect(altered).toMatchObject({ code: 0, stdout: expect.not.stringContaining('was trimmed') });
    await untilTrue('the trim', async () => (await client.extent('converted')).firstOffset > baseOffset + 2, 90_000);
    const records = await consume(topic);
    expect(records.map(pairOf)).toEqual(['a=1', 'gone=null', 'b=b', 'c=c']);
    expect(records[0]).toMatchObject({ ...details, offset: baseOffset + 1 });
  });

  test('the command line trims a topic, says what a later compaction lacks, and refuses to trim a compacted topic', async () => {
    await client.createTopic('late', { retention: { ms: 3_600_000 } });
    const topic = new TopicRequests(kafka, 'late');
    const { baseOffset } = await topic.send(record('1'), record('2', { key: text('other') }));
    const trim = (name: string): Promise<Ended> =>
      tideline('topic', 'trim', name, '--before', String(baseOffset + 1), '--partition', '0', '--yes');
    expect(await trim('late')).toMatchObject({ code: 0 });
    expect(await tail('late', 1)).toEqual(['other=2']);
    expect((await tideline('topic', 'alter', 'late', '--compact')).stdout).toContain('have no tombstones');
    expect(await tideline('topic', 'create', 'kept', '--compact')).toMatchObject({ code: 0 });
    expect((await trim('kept')).stderr).toContain('keeps every key for its consumers');
    await post('/views/kept/entries/n/commands', { op: 'incr', args: [] });
    expect((await tideline('export', 'kept', join(folder, 'kept.jsonl'), '--log')).stderr).toContain('has commands');
  });

  test('a rejected write is in no page, whether that is new or shared', async () => {
    await client.createTopic('guarded');
    const put = (key: string, body: string): Promise<Response> =>
      rest(`/views/guarded/entries/${key}`, { method: 'PUT', body, headers: { 'if-none-match': '*' } });
    const topic = new TopicRequests(kafka, 'guarded');
    expect((await put('a', 'first')).ok).toBe(true);
    expect((await consume(topic)).map(pairOf)).toEqual(['a=first']);
    expect([(await put('a', 'rejected')).status, (await put('b', 'last')).ok]).toEqual([412, true]);
    for (let round = 0; round < 2; round++) expect((await consume(topic)).map(pairOf)).toEqual(['a=first', 'b=last']);
  });

  test('consumers get the results of commands, and reach the end although the last command changed nothing', async () => {
    await client.createTopic('counts');
    const run = (key: string, command: string, ...args: string[]): Promise<Response> =>
      post(`/views/counts/entries/${key}/commands`, { op: command, args });
    for (const [key, command, ...args] of [
      ['n', 'incrby', '2'],
      ['n', 'incrby', '3'],
      ['s', 'append', 'x'],
      ['s', 'del'],
      ['l', 'rpush', 'x'],
      ['n', 'touch'],
    ])
      expect((await run(key, command, ...args)).status).toBe(200);
    const records = await consume(new TopicRequests(kafka, 'counts'));
    const expected = ['n=5', 's=null', 's=null', 'l='];
    expect(records.map(pairOf)).toEqual(expected);
    expect(records[3].headers).toContainEqual({ name: 'tideline-data-type', value: text('list') });
    expect(await tail('counts', 4, true)).toEqual(expected);
    expect(await (await rest('/topics/counts/records?effects=true&limit=1')).json()).toMatchObject({
      records: [{ key: 'n', offset: records[0].offset }],
    });
    expect((await rest('/topics/counts/records?effects=true&raw=true')).status).toBe(400);
  });

  test('reads take no offsets, also of entries with a TTL and of a projection, and still see time pass', async () => {
    await client.createTopic('read');
    // A topic of Kafka's clients has no map view.
    await client.deleteTopic('clicks');
    await (await TopicRequests.create(kafka, 'clicks')).send(record('1'));
    await rest('/views/read/entries/a?ttl=1h', { method: 'PUT', body: '1' });
    await untilTrue('the projection', async () => (await rest('/views/totals/entries/k')).ok);
    const lastOffsets = async (): Promise<string> =>
      (await Promise.all(['read', 'clicks'].map(async (name) => (await client.extent(name)).lastOffset))).join();
    let [before, sinceMs] = ['', 0];
    // A change of the leader takes an offset too, and so do reads after a slow answer of the views. The count then begins again.
    await untilTrue(
      'reads without an offset, for longer than log time may run ahead',
      async () => {
        for (const entry of ['read/entries/a', 'totals/entries/k'])
          expect(await (await rest(`/views/${entry}`)).text()).toBe('1');
        const last = await lastOffsets();
        if (last !== before) [before, sinceMs] = [last, Date.now()];
        return Date.now() - sinceMs > 3000;
      },
      120_000,
    );
    const { result } = (await (await post('/views/read/entries/a/commands', { op: 'pttl', args: [] })).json()) as {
      result: number;
    };
    expect(result).toBeLessThan(3_600_000 - 1000);
    await rest('/views/read/entries/a?ttl=1500ms', { method: 'PUT', body: '2' });
    await untilTrue('the expiry', async () => (await rest('/views/read/entries/a')).status === 404);
  });

  test('compressed records are stored and fetched compressed, are plain for views and other doors, and are not repeated', async () => {
    const topic = await TopicRequests.create(kafka, 'packed', { 'cleanup.policy': 'compact' });
    const value = 'squeeze me '.repeat(1000);
    const numbered = batchOf([record(value)], { producerId: 3, producerEpoch: 0, baseSequence: 0 });
    const { baseOffset } = await topic.sendBatch(await compressBatch(numbered, 'gzip'));
    expect(await topic.sendBatch(numbered)).toMatchObject({ errorCode: 0, baseOffset });
    await topic.sendBatch(await compressBatch(batchOf([record(value)]), 'gzip'));
    const { batches, values } = await topic.read(baseOffset, { maxWaitMs: 10_000 });
    expect([batches[0].codec, values[0]]).toEqual(['gzip', value]);
    expect(await tail('packed', 2)).toEqual([`k=${value}`, `k=${value}`]);
    expect(await (await rest('/views/packed/entries/k')).text()).toBe(value);
    expect(filesWith(value, '.log')).toEqual([]);
  });

  test('a compacted topic refuses records without a key, by every door', async () => {
    expect(await client.createTopic('keyed', { compact: true })).toMatchObject({
      compact: true,
      retention: { ms: 3_600_000 },
    });
    const topic = new TopicRequests(kafka, 'keyed');
    expect([await topic.offsetAt(EARLIEST), await topic.offsetAt(LATEST)]).toEqual([0, 0]);
    expect(await topic.send(record('x', { key: null }))).toMatchObject({ errorCode: 87 });
    await expect(client.append('keyed', [{ value: text('x') }])).rejects.toThrow('every record needs a key');
    expect(await (await post('/topics/keyed/records', { records: [{ value: 'x' }] })).text()).toContain(
      'every record needs a key',
    );
    const redis = await RespClient.connect(portOf('redis'));
    await redis.ask(['SET', 'kept', '1']);
    expect(String(await redis.ask(['FLUSHALL']))).toContain('it cannot be cleared');
    expect(await redis.ask(['GET', 'kept'])).toBe('1');
    await redis.ask(['SELECT', '1']);
    expect(String(await redis.ask(['FLUSHDB']))).toContain('it cannot be cleared');
    redis.close();
  });
});
