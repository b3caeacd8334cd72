import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { Redis } from 'ioredis';
import { json } from '#client';
import { main } from '../../../apps/cli/src/main.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { NumbersByKey, callRest, keysOf } from './split-node.js';

const KEYS = keysOf(12);
const MANUAL = join(import.meta.dirname, '..', '..', '..', 'docs', 'repartitioning.md');

let node: TestNode;
let folder: string;
beforeAll(async () => {
  node = await startTestNode({ topics: ['carts', 'orders'] });
  folder = mkdtempSync(join(tmpdir(), 'tideline-fewer-'));
});
afterAll(async () => {
  jest.restoreAllMocks();
  rmSync(folder, { recursive: true });
  await node.stop();
});

const tideline = (...words: string[]) =>
  main(['node', 'tideline', ...words, '--address', node.address, '--http', new URL(node.url).host]);

test("the manual's commands give split topics fewer partitions, with all entries and each key's order", async () => {
  const { client } = node;
  const splitWhileWritten = async (topic: string): Promise<void> => {
    const write = (round: number) =>
      client.append(
        topic,
        KEYS.map((key) => ({ key, value: json(round) })),
      );
    await write(1);
    await client.alterTopic(topic, { partitions: 4 });
    await write(2);
  };
  await Promise.all(['carts', 'orders'].map(splitWhileWritten));
  await expect(client.alterTopic('carts', { partitions: 1 })).rejects.toThrow('tideline export and tideline import');

  jest.spyOn(console, 'log').mockImplementation(() => undefined);
  const section = readFileSync(MANUAL, 'utf8').split('## Fewer partitions')[1];
  const ofView = section.match(/^tideline [^#\n]*[^#\s]/gm)!;
  // The manual gives the commands for a topic's records as changes to those for its view.
  expect(section).toContain('`export --log` and `import -t carts`');
  const ofLog = ofView.map((line) =>
    line
      .replace(/^tideline export .*/, '$& --log')
      .replace('--view', '-t')
      .replaceAll('carts', 'orders'),
  );
  for (const line of [...ofView, ...ofLog]) {
    const words = line.split(' ').map((word) => (word.includes('.') ? join(folder, word) : word));
    await tideline(...words.slice(1));
    expect([line, process.exitCode ?? 0]).toEqual([line, 0]);
  }

  for (const topic of ['carts', 'orders']) {
    expect((await client.describeTopic(topic)).partitions).toHaveLength(1);
    for (const key of KEYS) expect(String((await client.get(topic, key))?.value)).toBe('2');
  }
  const read = new NumbersByKey();
  for (const { key, value } of (await callRest(node, 'GET', '/topics/orders/records?from=earliest')).body.records)
    read.add(key, value);
  expect([read.count, read.disordered]).toEqual([2 * KEYS.length, []]);
});

test('the export of a log warns that the clears of several partitions cannot be imported', async () => {
  await node.client.alterTopic('default', { partitions: 2 });
  const redis = new Redis(node.redisPort, '127.0.0.1');
  await redis.flushdb();
  redis.disconnect();
  const errors = jest.spyOn(process.stderr, 'write').mockImplementation(() => true);
  await tideline('export', 'default', join(folder, 'cleared.jsonl'), '--log');
  expect(errors.mock.calls.join()).toContain('the view of default was cleared');
});
