import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { restoreBackup } from '#backup';
import { nameOfTopic } from '#views';
import { backUpNode, beforeCut, offlineSite } from '../e2e/backup/test-backups.js';
import { callRest } from '../e2e/repartition/split-node.js';
import { KafkajsProducers } from '../e2e/transactions/kafkajs-producers.js';
import { startTestNode, type TestNode } from '../support/test-node.js';
import { recordOf, sentTo, type TimedWrite } from '../support/timed-writes.js';
import { untilTrue } from '../support/until-true.js';
import { runPage } from './page.js';
import { expectedOf, sorted } from './reference.js';
import { shopWrites } from './shop.js';

const RECIPES = ['settled', 'priced', 'sprees'] as const;
const SOURCES = ['orders', 'payments', 'prices'];
/** No multiple of this comes near the ten or fifteen minutes of a recipe, so a slow machine changes no result. */
const STEP_MS = 130_000;
const IN_TRANSACTION = [
  { topic: 'orders', type: 'order', key: 'cut', value: { customer: 'ann', cents: 1, items: ['tea'] } },
  { topic: 'payments', type: 'payment', key: 'cut', value: { order: 'cut', method: 'card' } },
];

const page = runPage();
const folder = mkdtempSync(join(tmpdir(), 'tideline-recipes-'));
const backupOf = (name: string): string => join(folder, `backup ${name}`);
const coming = shopWrites(1, 0, 4 * 3_600_000).filter(({ topic }) => SOURCES.includes(topic));
let afterCommit: number;

const start = (name: string): Promise<TestNode> =>
  startTestNode({
    topics: [...SOURCES, 'orders-by-customer', 'sold-items', 'settled-orders', 'priced-items', 'sprees'].map(
      (topic) => `${topic}:2`,
    ),
    views: [...RECIPES, 'quoted', 'sold'].map((stream) => page[stream]),
    options: { 'data-dir': join(folder, name) },
  });

/**
 * Returns the node's time, in a millisecond in which no record was appended. The reference knows no order of equal timestamps.
 * `advance` would wait for the open transaction.
 */
const nextTimestamp = async ({ clock }: TestNode): Promise<number> => {
  const lastMs = clock.wallMs();
  while (clock.wallMs() <= lastMs + 1) await setTimeout(1);
  return clock.wallMs();
};

const write = async (node: TestNode, count: number): Promise<void> => {
  for (const each of coming.splice(0, count))
    await node.client.append(each.topic, [recordOf({ ...each, at: await nextTimestamp(node) })]);
};

/** Lets all timers run, and returns the records of the first topics. */
const expectRecordsOfSqlite = async (node: TestNode): Promise<TimedWrite[]> => {
  await node.advance('1h');
  const writes: TimedWrite[] = [];
  for (const topic of SOURCES)
    for (const { key, value, timestamp } of await sentTo(node.client, topic))
      writes.push({ topic, key: key!, value, at: timestamp });
  for (const recipe of RECIPES) {
    const sent = await sentTo(node.client, nameOfTopic(page[recipe].stream.target));
    expect({ [recipe]: sorted(sent) }).toEqual({ [recipe]: expectedOf(recipe, writes) });
  }
  return writes;
};

/** An open transaction holds the time of its partitions, so the events of the others wait. */
beforeAll(async () => {
  const node = await start('original');
  const producers = new KafkajsProducers(node.kafkaPort);
  try {
    for (let step = 0; step < 10; step++) {
      await node.advance(STEP_MS);
      await write(node, 4);
    }
    const transaction = await producers.open('till', 'cut', []);
    for (const { topic, type, key, value } of IN_TRANSACTION) {
      const [headers, timestamp] = [{ 'tideline-type': type }, String(await nextTimestamp(node))];
      await transaction.send({ topic, messages: [{ key, value: JSON.stringify(value), headers, timestamp }] });
    }
    await write(node, 16);
    for (const view of RECIPES)
      await untilTrue(`events that wait in ${view}`, async () => {
        const { body } = await callRest(node, 'GET', `/views/stream.${view}`);
        return body.stream.clock.waitingEvents > 0;
      });
    await backUpNode(node, backupOf('while events wait'));
    const commit = async (): Promise<void> => {
      await transaction.commit();
      await write(node, 8);
      await node.drained();
      afterCommit = node.clock.wallMs();
    };
    await backUpNode(node, backupOf('that cuts a transaction'), { change: beforeCut(commit) });
    await node.advance(STEP_MS);
    await write(node, 4);
    await backUpNode(node, backupOf('until just after a commit'));
    expect((await expectRecordsOfSqlite(node)).filter(({ key }) => key === 'cut')).toHaveLength(2);
  } finally {
    await producers.close();
    await node.stop();
  }
});
afterAll(() => rmSync(folder, { recursive: true }));

// A transaction that has committed in the two seconds before `--until` may be left out.
test.each([
  ['while events wait', [0]],
  ['that cuts a transaction', [0]],
  ['until just after a commit', [0, 2]],
])('after the restore of a backup %s, chains send what follows from the restored topics', async (name, kept) => {
  const clock = { monotonicMs: () => 0, wallMs: () => afterCommit + 1.5 * STEP_MS };
  const until = name.startsWith('until') ? afterCommit : null;
  await restoreBackup({ ...offlineSite(join(folder, name), clock), root: backupOf(name), until });
  const node = await start(name);
  try {
    // The new node's clock begins at the real time, while each partition's log time runs on from the restore's. The clock must overtake them
    // all, or the writes are not punctual, and are ordered by log times that differ between partitions.
    // The joins and sessions of the backup are still open after this jump.
    await node.advance(afterCommit + 2 * STEP_MS - node.clock.wallMs());
    await write(node, 12);
    expect(kept).toContain((await expectRecordsOfSqlite(node)).filter(({ key }) => key === 'cut').length);
  } finally {
    await node.stop();
  }
});
