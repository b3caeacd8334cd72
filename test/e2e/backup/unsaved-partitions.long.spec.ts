import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { restoreBackup, verifyBackup, type BackupResult, type BackupSource, type RestoreResult } from '#backup';
import { openCatalog } from '#catalog';
import { GROUPS_TOPIC, META_GROUP, TidelineError, asOffset, partitionOf, type GroupId } from '#kernel';
import { table } from '#views';
import { batchLastOffset, forEachBatch } from '#wire';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { callRest, keysOf } from '../repartition/split-node.js';
import { backUpNode, fs, offlineSite, trim } from './test-backups.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-backup-'));
const KEYS = keysOf(8);
const PUBLISHING = {
  topics: ['stock:2', 'mirror:2'],
  views: [table('stock').view({ name: 'mirrored', version: 1, publishTo: 'mirror' })],
};
let names = 0;
const newPath = (): string => join(folder, `path-${++names}`);

let node: TestNode;
const started: TestNode[] = [];

const write = (topic: string, value: string, { client } = node): Promise<unknown> =>
  Promise.all(KEYS.map((key) => client.set(topic, key, value)));

/** Returns for each of two partitions the values of its keys, without repeats. */
const valuesOf = async ({ client }: TestNode, topic: string): Promise<string[]> => {
  const values = await Promise.all(KEYS.map(async (key) => String((await client.get(topic, key))?.value ?? 'none')));
  const of = (partition: number): string[] =>
    values.filter((_, i) => partitionOf(Buffer.from(KEYS[i]), 2) === partition);
  return [0, 1].map((partition) => [...new Set(of(partition))].join());
};

const create = async (name: string, settings: object = {}): Promise<void> => {
  expect(await callRest(node, 'POST', '/topics', { name, ...settings })).toMatchObject({ status: 200 });
  await write(name, 'first');
};

const groupOf = async (topic: string, partition = 0): Promise<GroupId> =>
  (await node.client.describeTopic(topic)).partitions[partition].group;

const split = async (topic: string): Promise<void> => {
  expect(await callRest(node, 'PATCH', `/topics/${topic}`, { partitions: 2 })).toMatchObject({ status: 200 });
  await untilTrue('the split', async () => (await node.client.describeTopic(topic)).partitions.length === 2);
};

/** Backs up while the partition has no leader. */
const backUpWithout = (root: string, down: GroupId): Promise<BackupResult> => {
  const failing =
    <Request extends { group: GroupId }, Answer>(call: (request: Request) => Promise<Answer>) =>
    (request: Request): Promise<Answer> =>
      request.group === down ? Promise.reject(new TidelineError('no-leader', 'it is away')) : call(request);
  const change = (source: BackupSource): BackupSource => ({
    ...source,
    logEnd: failing(source.logEnd),
    logBase: failing(source.logBase),
    readLog: failing(source.readLog),
  });
  return backUpNode(node, root, { change });
};

const restore = async (root: string, until: number | null = null): Promise<[TestNode, RestoreResult['deviations']]> => {
  const dataDir = newPath();
  const url = `sqlite:${join(dataDir, 'catalog.sqlite')}`;
  const site = { ...offlineSite(dataDir, node.clock), openCatalog: () => openCatalog(url) };
  const { deviations } = await restoreBackup({ ...site, root, until });
  started.push(await startTestNode({ ...PUBLISHING, options: { 'data-dir': dataDir, 'catalog-url': url } }));
  return [started.at(-1)!, deviations];
};

const formatOf = (root: string, { run }: BackupResult): number =>
  JSON.parse(readFileSync(join(root, run, 'manifest.json'), 'utf8')).format;

beforeAll(async () => {
  node = await startTestNode({ ...PUBLISHING, options: { 'snapshot-interval-ms': '1000' } });
});

afterEach(() => Promise.all(started.splice(0).map((each) => each.stop())));

afterAll(async () => {
  await node.stop();
  rmSync(folder, { recursive: true });
});

describe('a backup during which a partition has no leader', () => {
  test('keeps the state of the last run that saved it, and the next complete run heals that', async () => {
    const root = newPath();
    await create('orders', { partitions: 2 });
    const first = await backUpNode(node, root);
    await write('orders', 'second');
    const lost = await node.client.extent('orders', 1);
    await backUpWithout(root, await groupOf('orders', 1));
    const third = await backUpWithout(root, await groupOf('orders', 1));
    const unsaved = { name: 'orders/1', savedAt: first.time };
    expect(third.unsaved).toEqual([{ ...unsaved, reason: 'no leader answers (it is away)' }]);
    const [partial, deviations] = await restore(root);
    expect(deviations).toEqual([
      { name: 'orders/1', time: first.time, reason: 'it could not be read during the backup' },
    ]);
    expect(await valuesOf(partial, 'orders')).toEqual(['second', 'first']);
    expect((await partial.client.extent('orders', 1)).lastOffset).toBeGreaterThan(lost.lastOffset + 1e6);

    await node.advance('2s');
    await write('orders', 'fourth');
    const fourth = await backUpNode(node, root);
    expect([first, third, fourth].map((run) => formatOf(root, run))).toEqual([1, 2, 1]);
    const { ok, runs } = await verifyBackup({ fs, root });
    expect([ok, runs.map((run) => run.unsaved)]).toEqual([true, [[], [unsaved], [unsaved], []]]);
    for (const [until, value] of [
      [null, 'fourth'],
      [third.time, 'second'],
    ] as const) {
      const [healed, none] = await restore(root, until);
      expect([await valuesOf(healed, 'orders'), none]).toEqual([[value, value], []]);
    }
  });

  test('restores it empty if no run has saved it, above the offsets that groups have committed', async () => {
    const root = newPath();
    await create('scratch', { partitions: 2 });
    await callRest(node, 'PUT', '/groups/sweeping/offsets', { topic: 'scratch', to: 'latest' });
    const { lastOffset } = await node.client.extent('scratch', 0);
    expect((await backUpWithout(root, await groupOf('scratch'))).unsaved).toMatchObject([{ savedAt: null }]);
    const [partial, deviations] = await restore(root);
    expect(deviations).toMatchObject([{ name: 'scratch/0', time: null }]);
    expect(await valuesOf(partial, 'scratch')).toEqual(['none', 'first']);
    expect((await partial.client.extent('scratch', 0)).lastOffset).toBeGreaterThan(lastOffset + 1e6);
  });

  test("has the groups' earlier offsets if that partition is theirs", async () => {
    const root = newPath();
    await create('payments');
    const offsetsOf = async (of: TestNode): Promise<unknown> =>
      (await callRest(of, 'GET', '/groups/billing')).body.partitions[0].committedOffset;
    await callRest(node, 'PUT', '/groups/billing/offsets', { topic: 'payments', to: 'earliest' });
    const earlier = await offsetsOf(node);
    const { run } = await backUpNode(node, root);
    await callRest(node, 'PUT', '/groups/billing/offsets', { topic: 'payments', to: 'latest' });
    expect(await offsetsOf(node)).not.toEqual(earlier);
    await write('payments', 'second');
    const { logs } = JSON.parse(readFileSync(join(root, run, 'manifest.json'), 'utf8')).manifest;
    await backUpWithout(root, logs.find(({ name }: { name: string }) => name === `${GROUPS_TOPIC}/0`).group);
    const [partial, deviations] = await restore(root);
    expect(deviations).toMatchObject([{ name: `${GROUPS_TOPIC}/0` }]);
    expect([await valuesOf(partial, 'payments'), await offsetsOf(partial)]).toEqual([['second', 'second'], earlier]);
  });

  test('lets the target of expiredTo get no entry twice from a source that goes back', async () => {
    const root = newPath();
    await callRest(node, 'POST', '/topics', { name: 'abandoned', view: { kind: 'none' } });
    await callRest(node, 'POST', '/topics', { name: 'carts', expiredTo: 'abandoned' });
    await node.client.set('carts', 'early', 'tea', { ttlMs: 60_000 });
    await backUpNode(node, root);
    await node.advance('2m');
    await backUpWithout(root, await groupOf('carts'));
    const [partial] = await restore(root);
    await partial.client.set('carts', 'late', 'rice', { ttlMs: 1 });
    await partial.advance('1d');
    const keys: string[] = [];
    for (let from = 0; keys.at(-1) !== 'late';) {
      const { records, nextOffset } = await partial.client.fetch('abandoned', { partition: 0, from });
      expect(nextOffset).toBeGreaterThan(from);
      keys.push(...records.map(({ key }) => String(key)));
      from = nextOffset;
    }
    expect(keys).toEqual(['early', 'late']);
  });

  test.each([
    ['stock', ['1', '2']],
    ['mirror', ['2', '2']],
  ])(
    'lets publishTo bring its topic in line with the sources, if the partition is one of %s',
    async (topic, values) => {
      const root = newPath();
      const untilMirrored = (of: TestNode, wanted: string[]): Promise<void> =>
        untilTrue('the changes', async () => (await valuesOf(of, 'mirror')).join() === wanted.join());
      await write('stock', '1');
      await untilMirrored(node, ['1', '1']);
      await backUpNode(node, root);
      await write('stock', '2');
      await untilMirrored(node, ['2', '2']);
      await backUpWithout(root, await groupOf(topic));
      await untilMirrored((await restore(root))[0], values);
    },
  );

  test('is not recorded as the last backup, and a restored cluster has none', async () => {
    const root = newPath();
    const lastBackupOf = async (of: TestNode): Promise<unknown> =>
      (await callRest(of, 'GET', '/cluster')).body.lastBackupAt;
    const { time } = await backUpNode(node, root);
    await backUpWithout(root, await groupOf('default'));
    expect(await lastBackupOf(node)).toBe(new Date(time).toISOString());
    expect(await lastBackupOf((await restore(root))[0])).toBeNull();
  });

  test('fails, and says why, if that partition is the metadata', async () => {
    await expect(backUpWithout(newPath(), META_GROUP)).rejects.toThrow(
      /nothing is saved, because the cluster's metadata/,
    );
  });
});

describe.each([
  ['whole', ['second', 'first'], ['1']],
  ['trimmed', ['first', 'first'], ['0', '1']],
])(
  'a %s topic that is split after one run, and lacks a leader at the next',
  (topic, withoutChild, unsavedWithChild) => {
    const roots = [newPath(), newPath()];

    beforeAll(async () => {
      await create(topic);
      if (topic === 'trimmed') await trim(node, topic);
      for (const root of roots) await backUpNode(node, root);
      await split(topic);
      await write(topic, 'second');
      if (topic === 'trimmed') await trim(node, topic);
    });
    afterAll(() => node.client.deleteTopic(topic));

    test.each([
      ['parent', 0, ['first', 'second'], ['0']],
      ['child', 1, withoutChild, unsavedWithChild],
    ])('is restored without its %s, and takes writes', async (_name, down, values, unsaved) => {
      const run = await backUpWithout(roots[down], await groupOf(topic, down));
      expect(run.unsaved.map(({ name }) => name.split('/')[1])).toEqual(unsaved);
      const [partial] = await restore(roots[down]);
      expect(await valuesOf(partial, topic)).toEqual(values);
      await write(topic, 'new', partial);
      expect(await valuesOf(partial, topic)).toEqual(['new', 'new']);
    });
  },
);

test('a topic whose split does not get past its fences keeps its state from before the split', async () => {
  const root = newPath();
  await create('stuck');
  await backUpNode(node, root);
  await split('stuck');
  await write('default', 'meanwhile');
  // The metadata seem to end with the last record that begins the fences of a split.
  const change = (source: BackupSource): BackupSource => ({
    ...source,
    logEnd: async (request) => {
      const end = await source.logEnd(request);
      if (request.group !== META_GROUP) return end;
      const { batches } = await source.readLog({ ...request, from: asOffset(1), maxBytes: 1 << 20 });
      let offset = end.offset;
      forEachBatch(batches, (at, length) => {
        if (batches.subarray(at, at + length).includes('"isFencing":true')) offset = batchLastOffset(batches, at);
      });
      return { ...end, offset };
    },
  });
  expect((await backUpNode(node, root, { change })).unsaved).toMatchObject([
    { name: 'stuck/0', reason: expect.stringContaining('its topic is being split') },
  ]);
  const [partial] = await restore(root);
  expect([await valuesOf(partial, 'stuck'), await valuesOf(partial, 'default')]).toEqual([
    ['first', 'first'],
    ['meanwhile', 'meanwhile'],
  ]);
});

describe('a topic that is trimmed between two runs', () => {
  const root = newPath();
  let first: BackupResult;
  let beforeMistake: number;

  beforeAll(async () => {
    await create('prices');
    await write('default', 'first');
    first = await backUpNode(node, root);
    for (const topic of ['prices', 'default']) await write(topic, 'second');
    await node.advance('5s');
    beforeMistake = node.clock.wallMs();
    await node.advance('5s');
    await write('default', 'mistake');
    await trim(node, 'prices');
  });

  test('keeps its earlier state while no host gives its snapshot', async () => {
    const offerSnapshots = () => Promise.reject(new TidelineError('not-ready', 'the host is away'));
    const { unsaved } = await backUpNode(node, root, { change: (source) => ({ ...source, offerSnapshots }) });
    expect(unsaved).toEqual([
      { name: 'prices/0', savedAt: first.time, reason: 'no host gives a snapshot of its views (the host is away)' },
    ]);
    const [partial] = await restore(root);
    expect([await valuesOf(partial, 'prices'), await valuesOf(partial, 'default')]).toEqual([
      ['first', 'first'],
      ['mistake', 'mistake'],
    ]);
  });

  test('does not keep the other topics from being restored to a time in between', async () => {
    await backUpNode(node, root);
    const [earlier, deviations] = await restore(root, beforeMistake);
    expect(deviations).toEqual([
      { name: 'prices/0', time: first.time, reason: 'its log was trimmed before the next backup' },
    ]);
    expect([await valuesOf(earlier, 'prices'), await valuesOf(earlier, 'default')]).toEqual([
      ['first', 'first'],
      ['second', 'second'],
    ]);
  });

  test('is restored to its earliest state by a backup that begins after the trimming', async () => {
    const late = newPath();
    await backUpNode(node, late);
    const [earlier, deviations] = await restore(late, beforeMistake);
    expect(deviations).toMatchObject([{ name: 'prices/0', reason: 'the backup has no earlier state of it' }]);
    expect([await valuesOf(earlier, 'prices'), await valuesOf(earlier, 'default')]).toEqual([
      ['second', 'second'],
      ['second', 'second'],
    ]);
  });
});
