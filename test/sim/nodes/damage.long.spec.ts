import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import {
  SourceConnection,
  restoreBackup,
  salvageDirectory,
  takeBackup,
  verifyBackup,
  verifyNodeDirectory,
  type Survey,
} from '#backup';
import { TidelineClient } from '#client';
import { systemScheduler } from '#kernel';
import type { OffsetRange } from '#wire';
import { SimulatedDisk } from '../../../libs/storage/src/testing/index.js';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { FOLDER, onSeededNodes, type SeededCluster } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';
import { trim } from './trim.js';

const ARGS = ['--topics=sales:1', '--segment-bytes=1MiB', '--request-bytes-max=512KiB'];
const SNAPSHOTS = [...ARGS, '--snapshot-interval-ms=1000'];
const VIEWS = `import { Apply, View } from 'tideline/views';
  @View({ topic: 'sales', name: 'counts', version: 1 })
  export class Counts { @Apply('sold') add(count) { return (count ?? 0) + 1; } }`;
const SALES = 24;
const KEYS = Array.from({ length: SALES }, (_, sale) => `sale-${sale}`);

/** Appends one batch for each key. All keys together fill more than a segment. Resolves with their offsets. */
const sell = async ({ simulation }: SeededCluster, node: SeededNode, keys = KEYS): Promise<number[]> => {
  const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
  const offsets: number[] = [];
  for (const key of keys) {
    // Random bytes do not shrink when they are packed.
    const value = Buffer.from(Uint32Array.from({ length: 12_500 }, () => simulation.upTo(2 ** 32 - 1)).buffer);
    await client.append('sales', [{ key, type: 'sold', value: JSON.stringify(value.toString('base64')) }]);
    offsets.push((await client.get('sales', key))!.offset);
  }
  await client.close();
  return offsets;
};

/** Flips a bit in two batches of the topic's first segment, or flips them back. */
const flipBits = ({ disk }: SeededNode): void => {
  const [oldest] = disk.files('00000000000000000001.log').filter((path) => disk.contents(path).length > 900_000);
  for (const position of [300_000, 700_000]) disk.flipBit(oldest, position, 0);
};

const isIn = (ranges: readonly OffsetRange[], offset: number): boolean =>
  ranges.some(({ from, to }) => from <= offset && offset <= to);

/** Resolves with the keys that the log, the topic's view and the projection have. */
const keysOn = async (node: SeededNode) => {
  const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
  const keysIn = async (view: string): Promise<string[]> => {
    const entries = await Promise.all(KEYS.map((key) => client.get(view, key)));
    return KEYS.filter((_, sale) => entries[sale] !== null);
  };
  const log: string[] = [];
  const { firstOffset } = await client.extent('sales', 0);
  for (let from: number = firstOffset, end = from; from <= end;) {
    const { records, nextOffset, commitOffset } = await client.fetch('sales', { from });
    log.push(...records.map(({ key }) => String(key)));
    from = nextOffset;
    end = commitOffset;
  }
  const keys = { log, sales: await keysIn('sales'), counts: await keysIn('counts') };
  await client.close();
  return keys;
};

const siteOf = ({ simulation: { clock, rng } }: SeededCluster, { disk, name }: SeededNode) => {
  if (disk.isDown) disk.restart();
  return { fs: disk, dataDir: `${FOLDER}/${name}`, clock, rng, scheduler: systemScheduler };
};

const salvage = async (cluster: SeededCluster, node: SeededNode) => {
  let survey: Survey | undefined;
  await salvageDirectory({ ...siteOf(cluster, node), confirm: async (found) => void (survey = found) });
  return survey!.partitions.find(({ topic }) => topic === 'sales')!;
};

test(
  'the status names damage in an old segment after a restart, and a salvage keeps both sides and the views',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: SNAPSHOTS, views: VIEWS });
    const offsets = await sell(cluster, node);
    await pause(5000);
    await node.stop();
    flipBits(node);
    node.start();
    await cluster.ready();
    const problems = async () => (await call<Cluster>(node, '/v1/cluster')).problems;
    await untilTrue('the scrub to find the damage', async () => (await problems()).length > 0, 30_000);
    expect(await problems()).toMatchObject([
      {
        code: 'copy-damaged',
        detail: expect.stringMatching(/sales\/0 is damaged at offsets \d+.*tails and consumers wait there/),
      },
    ]);
    await node.stop();

    const { lost, viewLosses } = await salvage(cluster, node);
    const intact = KEYS.filter((_, sale) => !isIn(lost, offsets[sale]));
    expect(intact).toHaveLength(SALES - 2);
    expect(viewLosses).toEqual(['sales', 'counts@1'].map((view) => ({ view, lacks: [] })));
    expect(node.disk.files('00000000000000000001.log').filter((path) => path.includes('/unused/'))).toHaveLength(1);
    node.start();
    await cluster.ready();
    expect(await keysOn(node)).toEqual({ log: intact, sales: KEYS, counts: KEYS });
    expect(await problems()).toEqual([]);

    // Hosts that join must not build their views from the log.
    const joined = [1, 2].map((place) => cluster.launch(`joined-${place}`, place, [cluster.join(0), ...ARGS], VIEWS));
    await cluster.ready();
    await pause(20_000);
    await node.stop();
    expect(await keysOn(joined[0])).toEqual({ log: intact, sales: KEYS, counts: KEYS });
  }),
);

test(
  'readers of a salvaged compacted topic miss the lost records until those have left the recent log',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: SNAPSHOTS.slice(1), views: VIEWS });
    await call(node, '/v1/topics', { body: { name: 'sales', compact: true } });
    await sell(cluster, node);
    await node.stop();
    flipBits(node);
    await salvage(cluster, node);
    node.start();
    await cluster.ready();
    expect((await keysOn(node)).log).toHaveLength(SALES - 2);
    await call(node, '/v1/topics/sales', { method: 'PATCH', body: { retention: { ms: 1000 } } });
    // A gateway remembers for ten seconds where the recent log begins.
    await pause(11_000);
    expect((await keysOn(node)).log).toEqual(KEYS);
  }),
);

test(
  'backup, verify and salvage name a projection whose snapshots are lost',
  onSeededNodes(async (cluster) => {
    const { clock, rng } = cluster.simulation;
    const [node] = await cluster.start({ nodes: 1, args: SNAPSHOTS, views: VIEWS });
    const time = { clock, scheduler: systemScheduler };
    const folder = { fs: new SimulatedDisk(systemScheduler, rng.fork()), root: '/backup' };
    const access = { addresses: [node.nativeAddress], hasTls: false, credentials: null, patienceMs: 3000 };
    const backUp = () =>
      takeBackup({ ...time, ...folder, source: new SourceConnection({ ...time, ...access }).source });
    const startUnbuildable = async (): Promise<void> => {
      node.start();
      await untilTrue('the status to name the view', async () => {
        const status = await call<Cluster>(node, '/v1/cluster').catch(() => null);
        return status?.problems.some(({ code }) => code === 'view-unbuildable') === true;
      });
    };
    const verified = async () => (await verifyNodeDirectory(siteOf(cluster, node))).problems;
    const lost = { what: expect.stringContaining('counts@1'), advice: expect.stringMatching(/from: 'retained'/) };
    await trim(node, 'sales', 'sold');
    const first = await backUp();
    await node.stop();
    const snapshots = node.disk.files('').filter((path) => path.includes('/counts@1-0/'));
    for (const path of snapshots) node.disk.lose(path);

    await startUnbuildable();
    expect((await backUp()).unsaved).toEqual([
      {
        name: 'sales/0',
        savedAt: first.time,
        reason: expect.stringContaining('counts@1, partition 0 cannot be built'),
      },
    ]);
    await node.stop();
    expect(await verified()).toMatchObject([{ severity: 'damage', ...lost }]);
    expect(await salvage(cluster, node)).toMatchObject({ view: 'log', lostViews: ['counts@1'] });
    expect(await verified()).toMatchObject([{ severity: 'warning', ...lost }]);
    await startUnbuildable();
    await node.stop();
    expect(await verified()).toMatchObject([{ severity: 'damage', ...lost }]);
  }),
);

test(
  'a salvage without a snapshot says that the view lacks the lost records',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: ARGS, views: VIEWS });
    const offsets = await sell(cluster, node);
    await node.stop();
    for (const path of node.disk.files('.snap')) node.disk.lose(path);
    flipBits(node);
    const { lost, viewLosses } = await salvage(cluster, node);
    expect(viewLosses).toEqual([{ view: 'sales', lacks: lost }]);
    node.start();
    await cluster.ready();
    const intact = KEYS.filter((_, sale) => !isIn(lost, offsets[sale]));
    expect(await keysOn(node)).toEqual({ log: intact, sales: intact, counts: intact });
  }),
);

test(
  'a backup saves both sides of the damage and the views, and saves the lost records once they can be read',
  onSeededNodes(async (cluster) => {
    const { clock, rng } = cluster.simulation;
    const [node] = await cluster.start({ nodes: 1, args: ARGS, views: VIEWS });
    const folder = { fs: new SimulatedDisk(systemScheduler, rng.fork()), root: '/backup' };
    const backUp = () => {
      const time = { clock, scheduler: systemScheduler };
      const options = {
        ...time,
        addresses: [node.nativeAddress],
        hasTls: false,
        credentials: null,
        patienceMs: 30_000,
      };
      return takeBackup({ ...time, ...folder, source: new SourceConnection(options).source });
    };
    const restart = async (change: () => void): Promise<void> => {
      await node.stop();
      change();
      node.start();
      await cluster.ready([node]);
    };
    const restored = async (place: number, until: number | null) => {
      const other = cluster.node(`restored-${place}`);
      folder.fs.crash();
      other.disk.putBack(folder.fs.snapshot());
      folder.fs.restart();
      const options = { ...siteOf(cluster, other), root: folder.root, until, openCatalog: async () => other.catalog };
      const { losses } = await restoreBackup(options);
      await cluster.ready([cluster.launch(other.name, place, ARGS, VIEWS)]);
      const keys = await keysOn(other);
      await other.stop();
      return { losses, ...keys };
    };
    const offsets = await sell(cluster, node, KEYS.slice(0, 6));
    const whole = await backUp();
    offsets.push(...(await sell(cluster, node, KEYS.slice(6))));
    await restart(() => flipBits(node));

    // The first damaged batch is in the earlier run.
    const { losses, unsaved } = await backUp();
    const lost = [{ from: offsets[10], to: offsets[10] }];
    const viewLosses = ['sales', 'counts@1'].map((view) => ({ view, lacks: [] }));
    expect({ losses, unsaved }).toEqual({ losses: [{ name: 'sales/0', lost, viewLosses }], unsaved: [] });
    expect(await backUp()).toMatchObject({ losses });
    expect((await verifyBackup(folder)).runs.map((run) => run.losses.length)).toEqual([0, 1, 1]);
    expect(await restored(1, null)).toEqual({ losses, log: KEYS.toSpliced(10, 1), sales: KEYS, counts: KEYS });
    const early = KEYS.slice(0, 6);
    expect(await restored(2, whole.time)).toEqual({ losses: [], log: early, sales: early, counts: early });

    await restart(() => flipBits(node));
    expect(await backUp()).toMatchObject({ losses: [] });
    expect(await restored(3, null)).toEqual({ losses: [], log: KEYS, sales: KEYS, counts: KEYS });
  }),
);

test(
  "a region's far replica brings back the snapshots that home has lost, and without it every node says what is lost",
  onSeededNodes(async (cluster) => {
    const home = await cluster.start({ args: [...SNAPSHOTS, '--region=eu'], views: VIEWS });
    const far = cluster.launch('far', 3, [cluster.join(0), ...SNAPSHOTS, '--region=au'], VIEWS);
    await cluster.ready();
    await call(home[0], '/v1/topics', { body: { name: 'other' } });
    await call(home[0], '/v1/views/sales/entries/first', { method: 'PUT', body: 1 });
    await trim(home[0], 'sales', 'sold');
    const userWith = (name: string, allow: string[], token?: string) =>
      call<{ token: string }>(home[0], '/v1/users', { body: { name, allow, token: true }, ...(token && { token }) });
    const root = await userWith('root', ['admin']);
    const tenant = await userWith('tenant', ['read other', 'write other'], root.token);
    const read = (node: SeededNode) => ask(node, '/v1/views/sales/entries/first?consistency=stale', root);
    const restartWithoutSnapshots = async (nodes: readonly SeededNode[]): Promise<void> => {
      await pause(10_000);
      await Promise.all(nodes.map((node) => node.stop()));
      for (const node of nodes) {
        for (const path of node.disk.files())
          if (/\/snapshots\/.*\/(sales|counts@1)-0\//.test(path)) node.disk.lose(path);
        node.start();
      }
      await cluster.ready();
    };

    await restartWithoutSnapshots(home);
    await untilTrue('no problem', async () => (await call<Cluster>(far, '/v1/cluster', root)).problems.length === 0);
    await far.stop();
    for (const node of home) expect((await read(node)).text).toBe('1');
    far.start();
    await cluster.ready();

    await restartWithoutSnapshots([...home, far]);
    for (const node of [home[0], far]) {
      const isNamed = async () => (await ask(node, '/v1/cluster', root)).text.includes('view-unbuildable');
      await untilTrue('the status to name the view', isNamed);
      expect((await read(node)).text).toContain('view sales, partition 0 cannot be built');
      await call(node, '/v1/views/other/entries/k', { ...tenant, method: 'PUT', body: 2 });
      expect((await ask(node, '/v1/views/other/entries/k', tenant)).text).toBe('2');
      expect((await ask(node, '/v1/cluster', tenant)).text).not.toMatch(/sales|counts/);
    }
  }),
);
