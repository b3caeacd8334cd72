import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { z } from 'zod';
import { TidelineClient, TidelineError, type TailRecord } from '#client';
import { EARLIEST } from '#kafka';
import { topic } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { trim } from '../backup/test-backups.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests } from '../kafka/requests.js';
import { callRest } from '../repartition/split-node.js';
import { ImportBench } from './import-bench.js';

const START_MS = Date.parse('2020-03-01T00:00Z');
const HOUR_MS = 3_600_000;
const strict = topic('strict', { events: { click: z.strictObject({ page: z.string() }) } });

let node: TestNode;
let bench: ImportBench;
beforeAll(async () => {
  node = await startTestNode({
    topics: ['wide:4', 'refused', 'copy'],
    views: [strict],
    options: { 'snapshot-interval-ms': '1000' },
  });
  bench = new ImportBench({ url: node.url, nativePort: Number(node.address.split(':')[1]) });
});
afterAll(async () => {
  bench.close();
  await node.stop();
});

const recordsOf = async (name: string, partition = 0): Promise<TailRecord[]> => {
  const records: TailRecord[] = [];
  for (let from = 0; ;) {
    const page = await node.client.fetch(name, { from, partition });
    records.push(...page.records);
    if (page.nextOffset > page.commitOffset) return records;
    from = page.nextOffset;
  }
};
const timesOf = async (name: string): Promise<number[]> => (await recordsOf(name)).map(({ timestamp }) => timestamp);

describe('an import with --timestamp', () => {
  const rows = Array.from({ length: 200 }, (_, i) => `u${i % 17},${new Date(START_MS + i * 1000).toISOString()}`);
  const imported = (lines: readonly string[], ...args: string[]): Promise<string> =>
    bench.cli('import', bench.file('clicks.csv', ['user,at', ...lines].join('\n')), '--timestamp', 'at', ...args);

  test("gives each partition its records in the file's order, once, also if it is resumed", async () => {
    const args = ['-t', 'wide', '-k', 'user', '--batch', '30'];
    const append = TidelineClient.prototype.append;
    let calls = 0;
    const failing = jest.spyOn(TidelineClient.prototype, 'append').mockImplementation(async function (
      this: TidelineClient,
      ...given
    ) {
      const ranges = await append.apply(this, given);
      if (++calls === 3) throw new TidelineError('timeout', 'no answer');
      return ranges;
    });
    const printed = await imported(rows, ...args);
    failing.mockRestore();
    expect(await imported(rows, ...args, '--resume', /--resume (\S+)/.exec(printed)![1])).toMatch(/exit 0$/);
    const partitions = await Promise.all([0, 1, 2, 3].map((partition) => recordsOf('wide', partition)));
    expect(partitions.flat()).toHaveLength(rows.length);
    for (const records of partitions) {
      const own = records.map(({ key, timestamp }) => `${key},${new Date(timestamp).toISOString()}`);
      expect(own).toEqual(rows.filter((row) => own.includes(row)));
    }
    expect(partitions.map((records) => records.length)).not.toContain(0);
  });

  test.each([
    [rows[0], /line 202: "at": "2020-03-01T00:00:00.000Z" is earlier than .* in line 201; sort/],
    ['u1,2999-01-01T00:00Z', /line 202: "at": .* is in the future/],
    ['u1,', /line 202: "at" is empty/],
  ])('appends nothing if the last line is %s', async (last, reason) => {
    const printed = await imported([...rows, last], '-t', 'refused', '--batch', '10');
    expect(printed).toMatch(reason);
    expect(printed).toMatch(/nothing was appended[^]*exit 2$/);
    expect(await recordsOf('refused')).toEqual([]);
  });

  test('leaves the column out where a strict schema has no such field', async () => {
    const file = bench.file('strict.csv', 'page,time\n/,1583020800\n');
    const args = ['--type', 'click', '--timestamp', 'time', '--timestamp-unit', 's'];
    expect(await bench.cli('import', file, '-t', 'strict', ...args)).toMatch(/1 records appended to strict\nexit 0$/);
    expect((await recordsOf('strict')).map(({ value, timestamp }) => [String(value), timestamp])).toEqual([
      ['{"page":"/"}', START_MS],
    ]);
  });

  test('refuses options that would have no effect', async () => {
    expect(await imported(rows, '--view', 'default')).toMatch(/--timestamp is for records.*exit 2$/s);
    expect(await bench.cli('import', bench.file('clicks.csv'), '--timezone', 'UTC')).toMatch(/needs --timestamp/);
  });
});

test("a transaction's records have their timestamps, within a topic and across topics", async () => {
  const old = { key: 'old', value: 1, timestamp: START_MS };
  const across = {
    commands: [
      { topic: 'default', ...old },
      { topic: 'refused', ...old },
    ],
  };
  expect((await callRest(node, 'POST', '/views/default/transactions', { commands: [old] })).status).toBe(200);
  expect((await callRest(node, 'POST', '/transactions', across, { 'idempotency-key': 'a' })).status).toBe(200);
  expect([await timesOf('default'), await timesOf('refused')]).toEqual([[START_MS, START_MS], [START_MS]]);
});

test('old timestamps reach Kafka and an export, and neither retention, TTL nor compaction counts from them', async () => {
  const kafka = await RawKafka.connect(node.kafkaPort);
  try {
    const hour = String(HOUR_MS);
    const kept = await TopicRequests.create(kafka, 'kept', { 'retention.ms': hour });
    const compacted = await TopicRequests.create(kafka, 'compacted', {
      'cleanup.policy': 'compact,delete',
      'retention.ms': hour,
      'delete.retention.ms': hour,
    });
    const records = [
      { key: 'a', value: 1, timestamp: START_MS, ttlMs: HOUR_MS },
      { key: 'b', value: 2, timestamp: '2020-03-01T01:00:00.001+01:00' },
      { key: 'c', value: null, timestamp: START_MS + 2 },
    ];
    const times = [START_MS, START_MS + 1, START_MS + 2];
    for (const name of ['kept', 'compacted']) await callRest(node, 'POST', `/topics/${name}/records`, { records });
    await trim(node, 'compacted');
    await node.advance('30m');
    for (const requests of [kept, compacted]) {
      const read = await requests.read(await requests.offsetAt(EARLIEST));
      expect(read.records.slice(0, 3).map(({ timestamp }) => timestamp)).toEqual(times);
    }
    expect((await kept.read(await kept.offsetAt(START_MS + 1))).records[0].timestamp).toBe(START_MS + 1);
    expect(await node.client.view('compacted').get('a')).toBe(1);
    for (const name of ['kept.csv', 'kept.ndjson']) {
      await bench.cli('export', 'kept', bench.file(name), '--log');
      expect(readFileSync(bench.file(name), 'utf8')).toContain('2020-03-01T00:00:00.001Z');
      await bench.cli('import', bench.file(name), '-t', 'copy');
    }
    expect(await timesOf('copy')).toEqual([...times, ...times]);
  } finally {
    kafka.close();
  }
});
