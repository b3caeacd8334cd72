import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, expect, test } from '@jest/globals';
import { restoreBackup, salvageDirectory, type BackupSource, type RestoreResult } from '#backup';
import { META_GROUP, TidelineError, type GroupId } from '#kernel';
import { events } from '#views';
import { JoiningClient } from '../../support/joining-client.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { callRest } from '../repartition/split-node.js';
import { KafkajsProducers } from '../transactions/kafkajs-producers.js';
import { backUpNode, beforeCut, offlineSite } from './test-backups.js';
import { copyFolder } from '../../support/copy-folder.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-backup-'));
const OUTPUTS = ['invoices', 'mails'];
const SETUP = {
  topics: ['orders', ...OUTPUTS, 'copies'],
  views: [events('invoices').to('copies', { name: 'copier', version: 1 })],
};
let names = 0;
const newPath = (): string => join(folder, `path-${++names}`);

let node: TestNode;
let live: string;
let root: string;
let producers: KafkajsProducers;
/** The groups of the topics above. Any later one is that of the groups topic. */
let knownGroups: GroupId[];
const started: TestNode[] = [];

const groupOf = async (topic: string): Promise<GroupId> => (await node.client.describeTopic(topic)).partitions[0].group;
const isGroupsLog = (group: GroupId): boolean => group !== META_GROUP && !knownGroups.includes(group);

beforeEach(async () => {
  live = newPath();
  node = await startTestNode({ ...SETUP, options: { 'data-dir': live } });
  started.push(node);
  root = newPath();
  producers = new KafkajsProducers(node.kafkaPort);
  knownGroups = await Promise.all(['default', ...SETUP.topics].map(groupOf));
  await node.client.append(
    'orders',
    Array.from({ length: 20 }, () => ({ value: 'order' })),
  );
});
afterEach(async () => {
  await producers.close();
  for (const each of started.splice(0)) await each.stop();
});
afterAll(() => rmSync(folder, { recursive: true }));

/** Opens the transaction that handles order `n`: it writes both outputs, and commits `n` as the group's offset. */
const open = async (n: number, by = producers) => {
  const transaction = await by.open('biller', String(n), OUTPUTS);
  const topics = [{ topic: 'orders', partitions: [{ partition: 0, offset: String(n) }] }];
  await transaction.sendOffsets({ consumerGroupId: 'billing', topics });
  return transaction;
};

const handle = async (n: number, by = producers): Promise<void> => (await open(n, by)).commit();

/** Starts a node, and waits until it has no open transaction. */
const startOn = async (dataDir: string): Promise<TestNode> => {
  const founded = await startTestNode({ ...SETUP, options: { 'data-dir': dataDir } });
  started.push(founded);
  const listed = async () => (await callRest(founded, 'GET', '/transactions')).body.transactions;
  await untilTrue('the end of all transactions', async () => (await listed()).length === 0, 10_000);
  return founded;
};

const restore = async (until: number | null = null): Promise<[TestNode, RestoreResult]> => {
  const dataDir = newPath();
  const result = await restoreBackup({ ...offlineSite(dataDir, node.clock), root, until });
  return [await startOn(dataDir), result];
};

/** Returns the keys in the logs of both outputs and of the stream's target, and the group's offset. */
const stateOf = async (of: TestNode) => {
  await of.drained();
  const keysOf = async (topic: string): Promise<string> => {
    const { body } = await callRest(of, 'GET', `/topics/${topic}/records?partition=0&from=earliest`);
    return body.records.map(({ key }: { key: string }) => key).join();
  };
  const { body } = await callRest(of, 'GET', '/groups/billing');
  const [invoices, mails, copies] = await Promise.all([...OUTPUTS, 'copies'].map(keysOf));
  return { invoices, mails, copies, offset: body.partitions?.[0]?.committedOffset ?? null };
};

const stateWith = (keys: string, offset: number | null) => ({ invoices: keys, mails: keys, copies: keys, offset });

const backUpAround = (work: () => Promise<unknown>) => backUpNode(node, root, { change: beforeCut(work) });

test('a transaction that commits during a backup is restored with none of its records, offsets and copies', async () => {
  await handle(1);
  const late = await open(2);
  await producers.open('stuck', 'never', ['mails']);
  await node.client.set('invoices', 'plain', 'behind the open transaction');
  await backUpAround(async () => {
    await late.commit();
    await node.drained();
  });
  expect((await stateOf(node)).copies).toBe('1,2,plain');

  const [restored, { notes }] = await restore();
  expect(notes).toEqual([]);
  expect(await stateOf(restored)).toEqual({ ...stateWith('1,plain', 1), mails: '1' });
  const successors = new KafkajsProducers(restored.kafkaPort);
  await handle(2, successors).finally(() => successors.close());
  expect(await stateOf(restored)).toEqual({ ...stateWith('1,plain,2', 2), mails: '1,2' });
});

test('rounds that commit during a backup, or just before --until, are restored with all their records or none', async () => {
  const inRound = (n: number) =>
    node.client.transaction(async (tx) => {
      for (const topic of OUTPUTS) tx.set(topic, String(n), String(n));
    });
  await inRound(1);
  await backUpAround(() => inRound(2));
  expect(await stateOf((await restore())[0])).toEqual(stateWith('1', null));
  await node.advance('10s');
  await inRound(3);
  const until = node.clock.wallMs();
  await inRound(4);
  await backUpNode(node, root);
  expect([stateWith('1,2', null), stateWith('1,2,3', null)]).toContainEqual(await stateOf((await restore(until))[0]));
});

test("the cluster's first transactions, which begin during a backup, do not stay open", async () => {
  await backUpAround(async () => {
    await handle(1);
    await open(2);
  });
  const [restored] = await restore();
  expect(await stateOf(restored)).toEqual(stateWith('', null));
});

test('--until takes the records of transactions back as far as the groups go', async () => {
  await handle(1);
  await node.advance('10s');
  const quiet = node.clock.wallMs();
  await node.advance('10s');
  await handle(2);
  const cutThrough = await open(3);
  await node.advance(20);
  const busy = node.clock.wallMs();
  await node.advance(20);
  await cutThrough.commit();
  await node.advance('10s');
  const after = node.clock.wallMs();
  await node.advance('10s');
  await backUpNode(node, root);
  expect(await stateOf((await restore(quiet))[0])).toEqual(stateWith('1', 1));
  const cut = await stateOf((await restore(busy))[0]);
  // The groups go back two seconds, in which a slow machine may not have committed the second one.
  expect([stateWith('1', 1), stateWith('1,2', 2)]).toContainEqual(cut);
  expect(await stateOf((await restore(after))[0])).toEqual(stateWith('1,2,3', 3));
});

const backUpWithout = (isDown: (group: GroupId) => boolean) => {
  const change = (source: BackupSource): BackupSource => ({
    ...source,
    logEnd: (request) =>
      isDown(request.group) ? Promise.reject(new TidelineError('no-leader', 'it is away')) : source.logEnd(request),
  });
  return backUpNode(node, root, { change });
};

test('groups of an earlier run take no transaction back with them', async () => {
  await handle(1);
  await backUpNode(node, root);
  await handle(2);
  await node.advance('10s');
  await open(3);
  await backUpWithout(isGroupsLog);
  const [restored, { deviations }] = await restore();
  expect(deviations).toMatchObject([{ name: '__groups/0' }]);
  expect(await stateOf(restored)).toEqual(stateWith('1,2', 1));
});

test('a restore says that a partition of an earlier run may tear transactions', async () => {
  await handle(1);
  await backUpNode(node, root);
  await handle(2);
  const mails = await groupOf('mails');
  await backUpWithout((group) => group === mails);
  const [restored, { notes }] = await restore();
  expect(notes).toEqual([expect.stringContaining('transactions of mails/0 may be torn')]);
  expect(await stateOf(restored)).toEqual({ ...stateWith('1,2', 2), mails: '1' });
});

test('no transaction stays open after a salvage, also of a disk that lacks the groups', async () => {
  await handle(1);
  await open(2);
  await producers.close();
  await started.pop()!.stop();
  for (const ofGroups of ['log', 'snapshots', 'nothing']) {
    const disk = newPath();
    copyFolder(live, disk);
    const groups = readdirSync(disk).find(
      (name) => name.startsWith('group-') && isGroupsLog(Number(name.slice(6)) as GroupId),
    );
    if (ofGroups !== 'log') rmSync(join(disk, groups!), { recursive: true });
    if (ofGroups === 'nothing') rmSync(join(disk, 'snapshots'), { recursive: true });
    await salvageDirectory({ ...offlineSite(disk, node.clock), confirm: async () => undefined });
    expect(await stateOf(await startOn(disk))).toEqual(stateWith('1', ofGroups === 'nothing' ? null : 1));
  }
});

test('a backup among joined transactions has all that were answered before it, and their successors count on', async () => {
  await node.client.createTopic('counters', { partitions: 4 });
  const joining = await JoiningClient.connect([node.address]);
  let answered = 0;
  await joining
    .countDuring(async () => {
      await joining.loseAnswer();
      answered = Math.max(...joining.counts);
      await backUpNode(node, root);
    })
    .finally(() => joining.client.close());
  const [{ client }, { notes }] = await restore();
  const next = await client.transaction((tx) => tx.command<number>('counters', 'busy', 'incrby', [1]));
  expect(notes).toEqual([]);
  expect(next.result).toBeGreaterThan(answered);
  expect(next.result).toBeLessThanOrEqual(joining.counts.length + 1);
});
