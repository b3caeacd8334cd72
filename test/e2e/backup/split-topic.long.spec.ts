import { mkdtempSync, readFileSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { restoreBackup, salvageDirectory, type BackupSource } from '#backup';
import { batchIsFence, batchLogTime, forEachBatch } from '#wire';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { callRest, keysOf } from '../repartition/split-node.js';
import { backUpNode, offlineSite } from './test-backups.js';
import { copyFolder } from '../../support/copy-folder.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-backup-'));
const [live, root, during, diskBefore, diskAfter] = ['live', 'backup', 'during', 'before', 'after'].map((name) =>
  join(folder, name),
);
const KEYS = keysOf(12);
/** The groups of the metadata, of the parent, and of its child. */
const [METADATA, PARENT, CHILD] = [0, 2, 3].map((group) => `group-000000000${group}`);
let names = 0;
const newPath = (): string => join(folder, `path-${++names}`);

let node: TestNode;
let started: TestNode | null = null;
let entriesBefore: unknown;
let entriesAfter: unknown;
let timeBefore: number;

const write = ({ client }: TestNode, value: string): Promise<unknown> =>
  Promise.all(KEYS.map((key) => client.set('orders', key, value)));

/** Returns the topic's count of partitions, and each key's value and offset. */
const stateOf = async ({ client }: TestNode): Promise<[number, unknown]> => {
  const entries = await Promise.all(KEYS.map((key) => client.get('orders', key)));
  const { partitions } = await client.describeTopic('orders');
  return [partitions.length, entries.map((entry) => entry && [String(entry.value), entry.offset])];
};

const split = async (of: TestNode): Promise<void> => {
  expect(await callRest(of, 'PATCH', '/topics/orders', { partitions: 2 })).toMatchObject({ status: 200 });
  await untilTrue('the split', async () => (await of.client.describeTopic('orders')).partitions.length === 2);
};

const startOn = async (dataDir: string): Promise<TestNode> =>
  (started = await startTestNode({ options: { 'data-dir': dataDir } }));

const restored = async (from: string, until: number | null): Promise<TestNode> => {
  const dataDir = newPath();
  await restoreBackup({ ...offlineSite(dataDir), root: from, until });
  return startOn(dataDir);
};

const expectWritable = async (of: TestNode): Promise<void> => {
  await write(of, 'new');
  expect((await stateOf(of))[1]).toEqual(KEYS.map(() => ['new', expect.any(Number)]));
};

const fenceTime = (): number => {
  const data = join(root, '000002/data');
  let time = 0;
  for (const batches of readdirSync(data).map((name) => readFileSync(join(data, name))))
    forEachBatch(batches, (at) => batchIsFence(batches, at) && (time = batchLogTime(batches, at)));
  return time;
};

beforeAll(async () => {
  node = await startTestNode({ topics: ['orders'], options: { 'data-dir': live } });
  await write(node, 'before');
  [, entriesBefore] = await stateOf(node);
  ({ time: timeBefore } = await backUpNode(node, root));
  copyFolder(live, diskBefore);
  // The topic is split after this backup has read the metadata for its snapshots, and before it reads them for its cut.
  let splitting: Promise<void> | undefined;
  const change = (source: BackupSource): BackupSource => ({
    ...source,
    logBase: async (request) => {
      if (request.group > 0) await (splitting ??= split(node));
      return source.logBase(request);
    },
  });
  await backUpNode(node, during, { change });
  await Promise.all(KEYS.slice(0, 6).map((key) => node.client.set('orders', key, 'after')));
  [, entriesAfter] = await stateOf(node);
  await backUpNode(node, root);
  copyFolder(live, diskAfter);
});

afterEach(async () => {
  await started?.stop();
  started = null;
});

afterAll(async () => {
  await node.stop();
  rmSync(folder, { recursive: true });
});

describe('a topic that was split', () => {
  test('is restored with its partitions, entries and offsets', async () => {
    const fresh = await restored(root, null);
    expect(await stateOf(fresh)).toEqual([2, entriesAfter]);
    await expectWritable(fresh);
  });

  test('is restored from a backup during which it was split', async () => {
    expect(await stateOf(await restored(during, null))).toEqual([2, entriesBefore]);
  });

  test('is restored until before the split, and can be split again', async () => {
    const fresh = await restored(root, timeBefore + 1);
    expect(await stateOf(fresh)).toEqual([1, entriesBefore]);
    await split(fresh);
    expect(await stateOf(fresh)).toEqual([2, entriesBefore]);
    await expectWritable(fresh);
  });

  test('is restored until the moment of its fence, and takes writes', async () => {
    const fresh = await restored(root, fenceTime());
    expect((await stateOf(fresh))[1]).toEqual(entriesBefore);
    await expectWritable(fresh);
  });

  test.each([
    ['has the fence, and whose metadata lack the split', [METADATA], 1],
    ['has the split in its metadata, and lacks fence and birth', [PARENT, CHILD], 2],
  ])('is salvaged from a disk that %s', async (_name, older, count) => {
    const dataDir = newPath();
    copyFolder(diskAfter, dataDir);
    for (const log of older) {
      rmSync(join(dataDir, log), { recursive: true });
      if (log !== CHILD) copyFolder(join(diskBefore, log), join(dataDir, log));
    }
    await salvageDirectory({ ...offlineSite(dataDir), confirm: async () => undefined });
    const salvaged = await startOn(dataDir);
    expect(await stateOf(salvaged)).toEqual([count, entriesBefore]);
    await expectWritable(salvaged);
  });
});
