import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { restoreBackup, salvageDirectory } from '#backup';
import { RELEASES_TOPIC, asOffset, type TidelineError } from '#kernel';
import { tcpTransport } from '#net';
import { makeJoinSecret, whyDeploysAreUnsafe } from '#platform';
import { TestClock } from '../../../apps/package/src/test-clock.js';
import { reservePorts } from '../../support/free-ports.js';
import { untilTrue } from '../../support/until-true.js';
import { backUpNode, offlineSite } from '../backup/test-backups.js';
import { NodeWithReleases, RELEASE_PARTITIONS } from './node-with-releases.js';

const YEAR_MS = 365 * 24 * 3_600_000;
/** A segment with deleted records is sealed at this age, and can then leave the disk. */
const SEGMENT_AGE_MS = 5_000;
const PORTS_PER_NODE = 100;

let folder: string;
let ports: Awaited<ReturnType<typeof reservePorts>>;
const running = new Set<NodeWithReleases>();

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'tideline-deploys-'));
  ports = await reservePorts(2);
});
afterEach(async () => {
  await Promise.all([...running].map(stop));
  ports.release();
  rmSync(folder, { recursive: true });
});

const start = async (
  name: string,
  options: Record<string, string> = {},
  clock?: TestClock,
): Promise<NodeWithReleases> => {
  const node = await NodeWithReleases.start(join(folder, name), { deploys: 'true', ...options }, clock);
  running.add(node);
  return node;
};

const stop = (node: NodeWithReleases): Promise<void> => {
  running.delete(node);
  return node.stop();
};

const atPorts = (index: number) => ({ 'base-port': String(ports.basePort + index * PORTS_PER_NODE) });
const joining = ({ platform }: NodeWithReleases) => ({ ...atPorts(1), join: `127.0.0.1:${platform.options.logPort}` });

const whyUnsafe = async ({ platform, cluster }: NodeWithReleases): Promise<string | null> => {
  await cluster.catchUp();
  return whyDeploysAreUnsafe(platform, cluster.describe());
};

/** Connects as any process on the machine can, and returns the refusal. */
const connectTo = (port: number): Promise<TidelineError | null> =>
  tcpTransport
    .connect(`127.0.0.1:${port}`, { nodeId: 0, clusterId: '', service: 'log', software: 'test', addresses: {} }, null)
    .then(
      (connection) => {
        connection.close();
        return null;
      },
      (error: TidelineError) => error,
    );

describe('without a join secret', () => {
  test('a sole node that gets users takes releases, and closes its internal ports', async () => {
    const node = await start('one', atPorts(0));
    const { logPort, peerPort, viewPort } = node.platform.options;
    expect(await connectTo(logPort)).toBeNull();
    await node.addUser('root', 'admin');
    expect(await whyUnsafe(node)).toBeNull();
    for (const port of [logPort, peerPort, viewPort])
      expect(await connectTo(port)).toMatchObject({
        code: 'unauthorized',
        message: expect.stringContaining('join-secret'),
      });
    await node.writeRelease('code');
  });

  test('a sole node that starts lets nobody in before it has read its users', async () => {
    const node = await start('one', atPorts(0));
    const { logPort } = node.platform.options;
    await node.addUser('root', 'admin');
    await stop(node);
    const restart = { isOver: false };
    // The check of the clock reads the logs while the port is open, which makes that moment longer.
    const started = start('one', { ...atPorts(0), 'clock-leap-max': '30d' }).finally(() => (restart.isOver = true));
    const knock = async (): Promise<number> => {
      let admitted = 0;
      while (!restart.isOver) if ((await connectTo(logPort)) === null) admitted++;
      return admitted;
    };
    const admitted = await Promise.all(Array.from({ length: 16 }, knock));
    await started;
    expect(Math.max(...admitted)).toBe(0);
  });

  test('two nodes that get users stay together, and take no release until they start with a secret', async () => {
    const first = await start('one', atPorts(0));
    let second = await start('two', joining(first));
    expect([await whyUnsafe(first), await whyUnsafe(second)]).toEqual([null, null]);
    await first.addUser('root', 'admin');
    for (const node of [first, second]) expect(await whyUnsafe(node)).toContain('join-secret');
    await stop(second);
    second = await start('two', joining(first));
    expect((await second.rest('PUT /views/default/entries/k', 1, 'root')).ok).toBe(true);

    const secret = { 'join-secret-file': join(folder, 'secret') };
    makeJoinSecret(secret['join-secret-file']);
    makeJoinSecret(join(folder, 'one', 'join-secret'));
    expect(await whyUnsafe(first)).toContain('join-secret');
    await Promise.all([first, second].map(stop));
    const nodes = await Promise.all([
      start('one', { ...atPorts(0), ...secret }),
      start('two', { ...joining(first), ...secret }),
    ]);
    expect(await Promise.all(nodes.map(whyUnsafe))).toEqual([null, null]);
  });
});

describe('the releases', () => {
  test('reach another region, which keeps them when the home is lost', async () => {
    const home = await start('one', { ...atPorts(0), region: 'eu' });
    await home.writeRelease('code');
    const far = await start('two', { ...joining(home), region: 'au' });
    await home.writeRelease('later code');
    const written = await home.releases();
    await untilTrue('both partitions to be in au', async () => {
      const { topics } = await home.cluster.controller.status();
      const { partitions } = topics.find(({ name }) => name === RELEASES_TOPIC)!;
      return partitions.every(
        ({ learners, ends }) => learners.length === 1 && ends.length === 2 && ends[0].offset === ends[1].offset,
      );
    });
    expect(await far.releases()).toEqual(written);
    await stop(home);
    const recovery = { lost: 'eu', id: far.cluster.describe().clusterId };
    await untilTrue('au to take over', async () => (await far.rest('POST /cluster/recover', recovery)).ok);
    await untilTrue('both partitions to vote in au', async () => {
      const { node, topics } = far.cluster.describe();
      const { partitions } = topics.find(({ name }) => name === RELEASES_TOPIC)!;
      return partitions.every(({ replicas }) => replicas.includes(node));
    });
    expect(await far.releases()).toEqual(written);
    await far.writeRelease('code of au');
  });

  /** Leaves a node whose first release has left the disk, as after housekeeping. */
  const withTrimmedReleases = async (clock: TestClock): Promise<NodeWithReleases> => {
    const node = await start('live', {}, clock);
    await node.writeRelease('old code');
    for (const target of RELEASE_PARTITIONS)
      await node.cluster.deleteBefore(target, asOffset((await node.log.extent(target)).lastOffset + 1));
    await untilTrue('the old release to leave the disk', async () => {
      await node.writeRelease('code');
      for (const target of RELEASE_PARTITIONS)
        await node.cluster.deleteBefore(target, (await node.log.extent(target)).lastOffset);
      clock.jump(SEGMENT_AGE_MS);
      return node.isTrimmedOnDisk;
    });
    await node.writeRelease('serving code');
    return node;
  };

  test('come back at their offsets from a restore, a reset of log time and a salvage, also after they were trimmed', async () => {
    const clock = new TestClock();
    const live = await withTrimmedReleases(clock);
    const root = join(folder, 'backup');
    const written = await live.releases();
    await backUpNode({ address: live.address, clock }, root);
    await restoreBackup({ ...offlineSite(join(folder, 'restored'), clock), root, until: null });
    expect(await (await start('restored', {}, clock)).releases()).toEqual(written);

    clock.jump(YEAR_MS);
    await live.writeRelease('code of a wrong time');
    const later = await live.releases();
    await backUpNode({ address: live.address, clock }, root);
    const { timeReset } = await restoreBackup({
      ...offlineSite(join(folder, 'reset')),
      root,
      until: null,
      resetsTime: true,
    });
    expect(timeReset).toMatchObject({ backMs: expect.any(Number) });
    expect(await (await start('reset')).releases()).toEqual(later);

    await stop(live);
    await salvageDirectory({ ...offlineSite(join(folder, 'live'), clock), confirm: async () => undefined });
    expect(await (await start('live', {}, clock)).releases()).toEqual(later);
  });
});
