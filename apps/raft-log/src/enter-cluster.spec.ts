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
  beforeEach(() => {
    network = new MemoryNetwork({ clock: systemClock, scheduler: systemScheduler, rng: new SeededRng(7) });
    cleanups = [];
    lastId = 10;
  });
  afterEach(async () => {
    for (const close of cleanups) await close();
  });

  /** Starts machine `name` with an empty disk. Resolves when it is a node of a cluster and answers as one. */
  const start = async (name: string, join: readonly string[]): Promise<Membership> => {
    const transport = network.transport(name);
    const rng = new SeededRng(name.charCodeAt(0));
    const directory = openDataDirectory({ fs: new MemoryFileSystem(), directory: 'data', rng });
    const { directoryId } = directory;
    const listen = { host: name, port: 7410 };
    const addresses = { log: `${name}:7410` };
    await enterCluster({
      directory,
      join: join.map((each) => `${each}:7410`),
      listen,
      newcomer: { directory: directoryId, addresses, region: '', zone: name, holds: ['log'], program: THIS_PROGRAM },
      transport,
      clock: systemClock,
      scheduler: systemScheduler,
      rng,
      isShared: async () => false,
      say: () => undefined,
    });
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
    const admit = async ({ directory: id }: Newcomer): Promise<Admission> =>
      admissionOf(membership.founders.get(id) ?? asNodeId(++lastId), membership);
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

  test('join the listed node that already has a cluster', async () => {
    const { clusterId } = await start('c', []);
    const list = ['a', 'b', 'c'];
    const joined = await Promise.all([start('b', list), start('a', list)]);
    for (const membership of joined) expect(membership).toMatchObject({ clusterId, firstVoters: [1] });
    expect(joined.map(({ nodeId }) => nodeId).sort()).toEqual([11, 12]);
  });
});
