import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { admissionOf } from '#cluster';
import { serveLogNode, type LogNode } from '#command-log';
import { THIS_PROGRAM, NO_OFFSET, SeededRng, asGroupId, asNodeId, systemClock, systemScheduler } from '#kernel';
import { openDataDirectory, type Membership } from '#storage';
import type { Admission, Newcomer } from '#wire';
import { MemoryNetwork } from '../../../libs/net/src/testing/index.js';
import { MemoryFileSystem } from '../../../libs/storage/src/testing/index.js';
import { enterCluster } from './enter-cluster.js';

describe('new nodes', () => {
  let network: MemoryNetwork;
  let cleanups: (() => Promise<void>)[];
  let lastId: number;
  let levels: Record<string, number>;
  beforeEach(() => {
    network = new MemoryNetwork({ clock: systemClock, scheduler: systemScheduler, rng: new SeededRng(7) });
    cleanups = [];
    lastId = 10;
    levels = {};
  });
  afterEach(async () => {
    for (const close of cleanups) await close();
  });

  /** Starts machine `name` with an empty disk. Resolves when it is a node of a cluster and answers as one. */
  const start = async (name: string, join: readonly string[], program = THIS_PROGRAM): Promise<Membership> => {
    const own = network.transport(name);
    const transport: typeof own = Object.assign(Object.create(own), {
      listen: (...[at, hello, ...rest]: Parameters<typeof own.listen>) =>
        own.listen(at, { ...hello, program }, ...rest),
    });
    const rng = new SeededRng(name.charCodeAt(0));
    const directory = openDataDirectory({ fs: new MemoryFileSystem(), directory: 'data', rng });
    const { directoryId } = directory;
    const listen = { host: name, port: 7410 };
    const addresses = { log: `${name}:7410` };
    await enterCluster({
      directory,
      join: join.map((each) => `${each}:7410`),
      listen,
      newcomer: { directory: directoryId, addresses, region: '', zone: name, holds: ['log'], program },
      transport,
      clock: systemClock,
      scheduler: systemScheduler,
      rng,
      isShared: async () => false,
      say: () => undefined,
    });
    levels[name] = directory.level;
    const membership = directory.membership!;
    const { nodeId, clusterId } = membership;
    const describeCluster = async () => ({
      clusterId,
      node: nodeId,
      metadataOffset: NO_OFFSET,
      nextGroup: asGroupId(1),
      nodes: [{ id: nodeId, addresses, region: '', alive: true, program: THIS_PROGRAM }],
      level: THIS_PROGRAM.level,
      topics: [],
    });
    const admit = async ({ directory: id }: Newcomer): Promise<Admission> => ({
      ...admissionOf(membership.founders.get(id) ?? asNodeId(++lastId), membership),
      ...(membership.founders.has(id) && { level: directory.level }),
    });
    const controller = { describe: describeCluster, join: admit };
    const hello = { nodeId, clusterId, service: 'log', software: 'spec', addresses, directory: directoryId };
    const node = { id: nodeId, controller, describe: describeCluster } as unknown as LogNode;
    const listener = await transport.listen(listen, hello, serveLogNode(node));
    cleanups.push(() => listener.close());
    return membership;
  };

  test('with the same join list form one cluster, in whatever order they start', async () => {
    const list = ['a', 'b', 'c'];
    const late = start('c', list);
    const second = start('b', list);
    await new Promise((resolve) => setImmediate(resolve));
    const memberships = await Promise.all([start('a', list), second, late]);
    expect(memberships.map(({ nodeId }) => nodeId)).toEqual([1, 2, 3]);
    expect(new Set(memberships.map(({ clusterId }) => clusterId)).size).toBe(1);
    for (const { firstVoters, founders } of memberships) {
      expect(firstVoters).toEqual([1, 2, 3]);
      expect([...founders.values()]).toEqual([1, 2, 3]);
    }
  });

  test.each([THIS_PROGRAM, { version: '0.3.0', level: 5 }])(
    'found their cluster at the level that all of them understand, if the last runs $version',
    async (last) => {
      const list = ['a', 'b', 'c'];
      await Promise.all([start('a', list), start('b', list), start('c', list, last)]);
      expect(levels).toMatchObject({ a: last.level, b: last.level });
    },
  );

  test('join the listed node that already has a cluster', async () => {
    const { clusterId } = await start('c', []);
    const list = ['a', 'b', 'c'];
    const joined = await Promise.all([start('b', list), start('a', list)]);
    for (const membership of joined) expect(membership).toMatchObject({ clusterId, firstVoters: [1] });
    expect(joined.map(({ nodeId }) => nodeId).sort()).toEqual([11, 12]);
  });
});
