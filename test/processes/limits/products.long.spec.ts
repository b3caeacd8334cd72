/* Each request here is within the limits of its parts, and would cost their product: gigabytes of memory, or minutes without an answer. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { KafkaError, TOPIC_RESOURCE, compressBatch, describeConfigs, listOffsets, metadata, produce } from '#kafka';
import { cursorAfter, queryOf } from '#views';
import { RawKafka } from '../../e2e/kafka/raw-kafka.js';
import { TopicRequests, batchOf, record } from '../../e2e/kafka/requests.js';
import { TIDELINE } from '../../support/command-line.js';
import { RespClient, type Reply } from '../../support/resp-client.js';
import { startNodeProcess, type NodeProcess } from '../../support/test-process.js';
import { times } from './greedy-clients.js';

const VIEWS = `
  import { topic } from 'tideline/views';
  const value = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
  export const issues = topic('issues', { value, by: [['project', 'title'], ['title', 'project'], ['project', 'tags']] });`;
const PROJECTS = times(2000, (n) => n);
const LONG = 'x'.repeat(300_000);
const MEGABYTE = 'a'.repeat(1_000_000);

const folder = mkdtempSync(join(tmpdir(), 'tideline-products-'));
let node: NodeProcess;
let client: TidelineClient;
let redis: RespClient;

const rest = async (path: string, body?: object): Promise<Record<string, unknown>> => {
  const sent = body && { method: 'POST', body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
  return (await (await fetch(`${node.url}/v1${path}`, sent)).json()) as Record<string, unknown>;
};
const repeated = <Item>(count: number, item: Item): Item[] => times(count, () => item);
const refusal = (text: string): unknown => expect.objectContaining({ message: expect.stringContaining(text) });
const multi = async (commands: readonly string[][]): Promise<Reply> =>
  (await Promise.all([['MULTI'], ...commands, ['EXEC']].map((command) => redis.ask(command)))).at(-1)!;

beforeAll(async () => {
  writeFileSync(join(folder, 'views.mjs'), VIEWS);
  const options = ['--data-dir', join(folder, 'data'), '--views', join(folder, 'views.mjs')];
  node = await startNodeProcess([
    '--max-old-space-size=256',
    TIDELINE,
    'start',
    ...options,
    '--request-timeout-ms=60000',
    '--request-bytes-max=12MiB',
    '--memory-max=200MiB',
  ]);
  client = await TidelineClient.connect({ addresses: [`127.0.0.1:${node.basePort + 1}`], timeoutMs: 60_000 });
  redis = await RespClient.connect(node.basePort + 3);
  const records = PROJECTS.map((n) => ({ key: `i${n}`, value: { project: n, title: `Issue ${n}`, tags: ['a', 'b'] } }));
  await rest('/topics/issues/records', { records });
  await rest('/topics', { name: 'wide', partitions: 16 });
  await redis.ask(['SET', 'text', MEGABYTE]);
  await redis.ask(['SADD', 'set', ...times(10_000, String)]);
});
afterEach(async () => expect(await rest('/views/issues/find', { where: { project: 7 } })).toMatchObject({ total: 1 }));
afterAll(async () => {
  redis.close();
  await client.close();
  await node.stop('SIGKILL');
  rmSync(folder, { recursive: true, force: true });
});

describe('a query', () => {
  const project = PROJECTS;
  const longTitles = times(100, (n) => `${'x'.repeat(2000)}${n}`);

  test.each<[string, object, number]>([
    ['startsWith', { where: { project, title: { startsWith: LONG } } }, 0],
    ['equals', { where: { title: LONG, project } }, 0],
    ['bounds', { where: { project, title: { gt: `A${LONG}`, lt: LONG } } }, 2000],
    ['from', { where: { project }, orderBy: 'title', from: `A${LONG}` }, 2000],
    ['not', { where: { project, tags: { not: MEGABYTE } } }, 2000],
    ['all', { where: { project, tags: { all: ['a', LONG] } } }, 0],
    ['a list', { where: { project: project.slice(0, 100), title: longTitles } }, 0],
    [
      'branches',
      { where: { title: { startsWith: LONG }, or: times(20, (n) => ({ project: times(100, (i) => n * 100 + i) })) } },
      0,
    ],
    ['dotted capitals', { where: { project, title: { contains: 'İ'.repeat(2_000_000), mode: 'insensitive' } } }, 0],
    ['contains', { where: { project, title: { contains: 'ä'.repeat(500_000), mode: 'insensitive' } } }, 0],
  ])('with a list and a long text in %s is answered', async (_, query, total) => {
    expect(await rest('/views/issues/find', { ...query, limit: 1 })).toMatchObject({ total });
  });

  test('with a list and a long cursor is answered', async () => {
    const query = { where: { project }, orderBy: 'title', total: false, limit: 1 };
    const cursor = cursorAfter(Buffer.from(`\x05A${MEGABYTE}\0\0${MEGABYTE}`), queryOf(query));
    expect(await rest('/views/issues/find', { ...query, cursor })).toMatchObject({ entries: [{ key: 'i0' }] });
  });

  test('with a list and a long text is answered in a transaction and in deleteMany', async () => {
    const where = { project, title: { startsWith: LONG } };
    const found = await client.transaction(async (tx) => {
      const { total } = await tx.find('issues', { where });
      tx.set('wide', 'found', String(total));
      return total;
    });
    expect([found, await client.deleteMany('issues', { where })]).toEqual([0, { deleted: 0, dependents: [] }]);
  });

  test("that exceeds the limit of a request is refused on the client's protocol too", async () => {
    const where = { title: MEGABYTE.repeat(13) };
    const error = { code: 'request-too-large', details: { option: 'request-bytes-max', limit: 12 * 1024 * 1024 } };
    await expect(client.find('issues', { where })).rejects.toMatchObject(error);
    await expect(client.deleteMany('issues', { where })).rejects.toMatchObject(error);
    await expect(client.find('issues', { where: { title: MEGABYTE.repeat(24) } })).rejects.toThrow(
      /do not fit in a frame, the limit is \d+/,
    );
  });

  test('whose copies for all partitions are too large is refused', async () => {
    await expect(client.find('wide', { where: { title: MEGABYTE.repeat(9) } })).rejects.toThrow(
      'the limit is 134217728',
    );
  });
});

describe('a command', () => {
  test.each<[string, string[], unknown]>([
    ['SINTERCARD', ['5000', ...repeated(5000, 'set')], 10_000],
    ['SUNIONSTORE', ['union', ...repeated(5000, 'set')], 10_000],
    ['ZUNIONSTORE', ['scores', '1000', ...repeated(1000, 'set')], 10_000],
    ['ZUNION', ['20000', ...repeated(20_000, 'set')], refusal('the limit is 134217728')],
    ['BITOP', ['OR', 'bits', ...repeated(10_000, 'text')], 1_000_000],
    ['MSETNX', times(10_000, (n) => [`n${n}`, '']).flat(), 1],
    ['MGET', repeated(5000, 'text'), refusal('(--request-memory)')],
    ['SORT', ['set', ...repeated(5000, ['GET', '#']).flat()], refusal('4194304 values')],
    ['SORT', ['set', 'BY', MEGABYTE.replace('a', '*').slice(0, 1000), 'GET', MEGABYTE, 'STORE', 'sorted'], 10_000],
    ['KEYS', [`*[${MEGABYTE}]`], refusal('use a shorter pattern')],
    ['EVAL', ["return #redis.call('MGET', unpack(ARGV))", '0', ...repeated(5000, 'text')], refusal('268435456 bytes')],
  ])('%s that multiplies a large entry or argument is answered or refused', async (name, args, expected) => {
    expect(await redis.ask([name, ...args])).toEqual(expected);
  });

  test('that names a long value thousands of times is refused', async () => {
    await redis.ask(['HSET', 'hash', 'field', MEGABYTE]);
    expect(await redis.ask(['HMGET', 'hash', ...repeated(5000, 'field')])).toEqual(refusal('too long'));
    expect(await redis.ask(['HRANDFIELD', 'hash', '-1000000', 'WITHVALUES'])).toEqual(refusal('too long'));
    await client.set('default', 'document', JSON.stringify({ text: MEGABYTE }));
    await expect(client.command('default', 'document', 'json.get', repeated(5000, ''))).rejects.toThrow('too long');
  });

  test('in a transaction shares the limits with the others', async () => {
    const reads = repeated(1000, ['GET', 'text']);
    expect(await multi([['EVAL', 'return 1', '0'], ...reads])).toEqual(refusal('268435456 bytes'));
    const paddings = times(200, (n) => ['SETRANGE', `padded${n}`, '8000000', 'x']);
    expect(await multi(paddings)).toEqual(refusal('the limit is 1073741824'));
    expect(await multi(repeated(5000, ['COMMAND']))).toEqual(refusal('EXECABORT'));
  });

  test('takes many prefixes for tracking', async () => {
    const prefixes = times(30_000, (n) => ['PREFIX', `${n}:`]).flat();
    expect(await redis.ask(['CLIENT', 'TRACKING', 'ON', 'BCAST', ...prefixes])).toBe('OK');
    expect(await redis.ask(['CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', '7:a'])).toEqual(
      refusal("'7:a' overlaps with prefix '7:'"),
    );
    expect(await redis.ask(['CLIENT', 'TRACKING', 'OFF'])).toBe('OK');
  });
});

describe('many commands on a large entry', () => {
  const NO_ROOM = '(--memory-max): send fewer together';
  const TOO_LONG = 'the limit is 8589934592';
  const copies = (source: string): string[][] => times(1000, (n) => ['COPY', source, `copy${n}`]);

  test.each<[string, string[][], string]>([
    ['copies', copies('text'), NO_ROOM],
    [
      'copies of what it has written',
      [['SET', 'new', MEGABYTE], ['RENAME', 'new', 'newer'], ...copies('newer')],
      NO_ROOM,
    ],
    ['BITOP', times(1000, (n) => ['BITOP', 'NOT', `copy${n}`, 'text']), NO_ROOM],
    ['paddings', times(100, (n) => ['SETRANGE', `copy${n}`, '8000000', 'x']), NO_ROOM],
    ['APPEND', repeated(10_000, ['APPEND', 'text', 'x']), TOO_LONG],
  ])('are refused in a MULTI with %s', async (_, commands, reason) => {
    expect(await multi(commands)).toEqual(commands.map(() => refusal(reason)));
    expect([await redis.ask(['EXISTS', 'copy0']), await redis.ask(['STRLEN', 'text'])]).toEqual([0, 1_000_000]);
  });

  test('are refused over REST and in the transactions of a client', async () => {
    const records = repeated(200, { key: 'text', op: { name: 'json.set', args: ['/n', '1'] } });
    expect(await rest('/topics/default/records', { records })).toMatchObject({
      detail: expect.stringContaining(TOO_LONG),
    });
    for (const topics of [['default'], ['default', 'wide']]) {
      const copying = client.transaction(async (tx) => {
        for (const topic of topics) tx.set(topic, 'copied', 'yes');
        for (let n = 0; n < 500; n++) tx.command('default', 'text', 'copy', [`copy${n}`]);
      });
      await expect(copying).rejects.toThrow(NO_ROOM);
    }
  });

  test("keep their order in a client's batches, and are refused only if they must stay together", async () => {
    const count = (key: string) => times(300, () => client.command('default', key, 'json.numincrby', ['/n', '1']));
    await client.set('default', 'counted', '{"n":0}');
    expect((await Promise.all(count('counted'))).map(({ result }) => Number(result))).toEqual(times(300, (n) => n + 1));
    // The client divides a batch of independent commands that is refused, so each of these gets its own answer.
    const ends = await Promise.allSettled(count('text'));
    expect(ends).toEqual(repeated(300, { status: 'rejected', reason: refusal('no JSON document') }));
    const op = { name: 'json.del', args: [Buffer.from('/n')] };
    const commands = repeated(200, { key: 'text', op });
    await expect(client.transaction('default', { commands })).rejects.toThrow(TOO_LONG);
  });

  test('are carried out if the entry is small', async () => {
    await redis.ask(['SET', 'short', 'a']);
    expect(await multi(copies('short'))).toEqual(repeated(1000, 1));
  });

  test('in a pipeline are carried out until the memory is full', async () => {
    const keys = times(1000, (n) => `piped${n}`);
    const commands = [...keys.map((key) => ['COPY', 'text', key]), ['DEL', 'short']];
    const replies = await Promise.all(commands.map((command) => redis.ask(command)));
    expect([replies[0], replies[999], replies[1000]]).toEqual([1, refusal('OOM'), 1]);
    expect(await redis.ask(['DEL', ...keys])).toBeLessThan(250);
  });
});

describe("a request of Kafka's protocol", () => {
  const connect = (): Promise<RawKafka> => RawKafka.connect(node.basePort + 5);

  test('that repeats a topic gets an answer for each mention', async () => {
    const kafka = await connect();
    const { topics } = await kafka.ask(metadata, { topics: repeated(5000, { name: 'wide' }) });
    expect([topics.length, topics.at(-1)!.partitions.length]).toEqual([5000, 16]);
    const resource = { resourceType: TOPIC_RESOURCE, resourceName: 'wide', configurationKeys: ['cleanup.policy'] };
    const { results } = await kafka.ask(describeConfigs, { resources: repeated(5000, resource) });
    expect([results.length, results.at(-1)!.configs]).toMatchObject([5000, [{ name: 'cleanup.policy' }]]);
    kafka.close();
  });

  test('that names as many unknown partitions as it may gets an error for each', async () => {
    const kafka = await connect();
    const partitions = times(125_000, (partition) => ({ partition, timestamp: -1 }));
    const [topic] = (await kafka.ask(listOffsets, { topics: [{ name: 'unknown', partitions }] }, 1)).topics;
    expect(topic.partitions.filter(({ errorCode }) => errorCode === KafkaError.unknownTopicOrPartition).length).toBe(
      125_000,
    );
    kafka.close();
  });

  test('with a long name and many partitions ends its connection, and the log names the limit', async () => {
    const kafka = await connect();
    const partitions = times(20_000, (index) => ({ index, records: null }));
    void kafka.ask(produce, { acks: -1, timeoutMs: 1000, topics: [{ name: LONG, partitions }] });
    await kafka.closed;
    await node.process.until(async () => /at most \d+ topics, partitions or other items/.test(node.process.output));
    expect(kafka.answered).toEqual([]);
  });

  test('whose few compressed bytes make millions of headers is refused', async () => {
    const kafka = await connect();
    const headers = repeated(2_100_000, { name: '', value: null });
    const batch = await compressBatch(batchOf([record('v', { headers })]), 'gzip');
    expect(await new TopicRequests(kafka, 'wide').sendBatch(batch)).toMatchObject({
      errorCode: KafkaError.messageTooLarge,
      errorMessage: expect.stringContaining('2097152 headers'),
    });
    kafka.close();
  });
});
