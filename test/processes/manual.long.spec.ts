/** The examples with which the operator's pages begin. They share the cluster that docs/operations.md starts. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { succeeds, testIf } from '../e2e/kafka/programs.js';
import { blocksOf, type Block } from '../packages/page-steps.js';
import { callForJson } from '../support/command-call.js';
import { untilTrue } from '../support/until-true.js';
import { OperatorShell, type StartedNode } from './operator-shell.js';

const hasJq = succeeds('jq', '--version');
const hasKcat = succeeds('kcat', '-V');
const hasRedis = succeeds('redis-cli', '--version');

const shell = new OperatorShell();
const blocks = (page: string, language: string): Block[] =>
  blocksOf(`docs/${page}.md`).filter((block) => block.language === language);
const example = (page: string): Block => blocks(page, 'console')[0];
const startLines = (page: string): string[] => blocks(page, 'sh')[0].code.trim().split('\n');
const ask = <T>(words: string, { basePort }: StartedNode = shell.first!): Promise<T> =>
  callForJson<T>(words.split(' '), { TIDELINE_ADDRESS: `127.0.0.1:${basePort + 1}` });

const untilReplicated = (): Promise<void> =>
  untilTrue('three replicas of each partition', async () => {
    const { problems, moves, topics } = await ask<Cluster>('cluster status');
    const partitions = topics.flatMap((topic) => topic.partitions);
    return problems.length + moves.length === 0 && partitions.every(({ replicas }) => replicas.length === 3);
  });

beforeAll(async () => {
  const [founder, ...others] = startLines('operations');
  const env = { TIDELINE_REGION: 'eu' };
  await shell.start(founder, env);
  await Promise.all(others.map((line) => shell.start(line, env)));
  await untilReplicated();
});
afterAll(() => shell.close());

test('operations.md starts a cluster without problems', () => shell.type(example('operations')));

test('upgrades.md restarts a node', async () => {
  const [before, after] = blocks('upgrades', 'console');
  await shell.type(before);
  await shell.first!.restart();
  await shell.type(after);
});

testIf(hasJq)('sizing.md measures an entry', () => shell.type(example('sizing')));

testIf(hasJq)('limits.md meets a limit', () => shell.type(example('limits')));

test('repartitioning.md splits a topic', () => shell.type(example('repartitioning')));

test('backup.md restores a backup, from which a node starts with the data', async () => {
  await ask('set saved yes');
  await shell.type(example('backup'));
  const restored = await shell.start('tideline start --data-dir ./restored');
  const answer = await fetch(`http://127.0.0.1:${restored.basePort}/v1/views/default/entries/saved`);
  expect(await answer.text()).toBe('yes');
});

testIf(hasKcat)('kafka.md writes a record, and reads it in both ways', () => shell.type(example('kafka')));

testIf(hasRedis)('redis.md writes an entry, and reads it in both ways', () => shell.type(example('redis')));

testIf(hasKcat && hasRedis)(
  "external-topics.md reads a topic, with the cluster's Kafka port as the broker",
  async () => {
    await ask('topic create customers --compact');
    await shell.type(
      example('external-topics'),
      await shell.start(
        blocks('external-topics', 'sh')
          .find(({ code }) => code.includes('--kafka-topics'))!
          .code.trim(),
      ),
    );
  },
);

test('regions.md adds a region, which gets a replica of its topic', async () => {
  const sydney = await shell.start(startLines('regions')[0]);
  await shell.type(example('regions'), sydney);
  await untilTrue('a far replica in Sydney', async () => {
    const { node, topics } = await ask<Cluster>('cluster status', sydney);
    return topics.some(({ name, partitions }) => name === 'catalogue' && partitions[0].learners.includes(node));
  });
});

// This test is the last one, because the cluster asks for credentials from then on.
testIf(hasJq)('security.md adds users, whose rules hold', () => shell.type(example('security')));
