import { beforeEach, describe, expect, test } from '@jest/globals';
import { SeededRng, TidelineError, asNodeId, systemScheduler, type NodeId } from '#kernel';
import { tcpTransport } from '#net';
import { DirectoryRuns } from '#storage';
import { MemoryFileSystem } from '../../../storage/src/testing/index.js';
import { TcpPeerNetwork, type PeerAddress, type TcpPeerNetworkOptions } from './tcp-peer-network.js';

/** A turn of the event loop. */
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

const until = async (condition: () => boolean): Promise<void> => {
  while (!condition()) await turn();
};

const time = { scheduler: systemScheduler, rng: new SeededRng(7) };
const received: string[] = [];
const rejections: string[] = [];
const lost: NodeId[] = [];

const listen = async (
  id: number,
  options: Partial<TcpPeerNetworkOptions>,
): Promise<{ readonly network: TcpPeerNetwork; readonly address: PeerAddress }> => {
  const network = new TcpPeerNetwork({
    ...time,
    transport: tcpTransport,
    hello: { nodeId: id, clusterId: 'spec', software: 'spec', addresses: {}, directory: `disk of ${id}` },
    peers: [],
    onRefused: (peer, error) => rejections.push(`${peer}: ${error.message}`),
    ...options,
  });
  const receiver = {
    receive: (_from: NodeId, payload: Buffer) => received.push(payload.toString()),
    peerLost: (peer: NodeId) => lost.push(peer),
  };
  const { address } = await network.start({ host: '127.0.0.1', port: 0 }, receiver);
  return { network, address: { id: asNodeId(id), address } };
};

beforeEach(() => {
  received.length = 0;
  rejections.length = 0;
  lost.length = 0;
});

describe('peers over TCP', () => {
  test('receive posted frames in order, and notice a lost peer', async () => {
    const [a, b] = await Promise.all([listen(1, {}), listen(2, {})]);
    a.network.setPeers([b.address]);
    await until(() => a.network.post(asNodeId(2), Buffer.from('one')));
    a.network.post(asNodeId(2), [Buffer.from('t'), Buffer.from('wo')]);
    await until(() => received.length === 2);
    expect(received).toEqual(['one', 'two']);
    await b.network.close();
    await until(() => lost.length > 0);
    expect(lost).toEqual([2]);
    expect(a.network.post(asNodeId(2), Buffer.from('three'))).toBe(false);
    await a.network.close();
  });

  test('send nothing to a node that answers with another node id', async () => {
    const hellos: number[] = [];
    const [a, b] = await Promise.all([listen(1, {}), listen(2, { onHello: ({ nodeId }) => hellos.push(nodeId) })]);
    a.network.setPeers([{ id: asNodeId(3), address: b.address.address }]);
    await until(() => hellos.includes(1));
    await turn();
    expect(a.network.post(asNodeId(3), Buffer.from([1]))).toBe(false);
    expect(received).toEqual([]);
    for (const { network } of [a, b]) await network.close();
  });
});

describe('a peer with a stale or wrong identity', () => {
  test('from an earlier run, whose hello comes late, does not hide the current address', async () => {
    const peerAddresses: string[] = [];
    const known = await listen(1, { onHello: ({ addresses }) => peerAddresses.push(addresses['peer']) });
    const run = (peer: string): Promise<{ readonly network: TcpPeerNetwork }> =>
      listen(2, { hello: { nodeId: 2, clusterId: 'spec', software: 'spec', addresses: { peer } } });
    const [now, before] = await Promise.all([run('now'), run('before')]);
    try {
      now.network.setPeers([known.address]);
      await until(() => peerAddresses.length === 1);
      before.network.setPeers([known.address]);
      await until(() => peerAddresses.length === 2);
      await before.network.close();
      await until(() => lost.length > 0);
      expect(peerAddresses).toEqual(['now', 'before', 'now']);
    } finally {
      for (const { network } of [before, now, known]) await network.close();
    }
  });

  test('is rejected with a reason, and no frames pass in either direction', async () => {
    const known = await listen(1, {
      rejection: ({ directory }) =>
        directory === 'disk of 2' ? new TidelineError('directory-foreign', 'not the disk of before') : null,
    });
    const stranger = await listen(2, {});
    known.network.setPeers([stranger.address]);
    stranger.network.setPeers([known.address]);
    await until(() => {
      stranger.network.post(asNodeId(1), Buffer.from('from the stranger'));
      known.network.post(asNodeId(2), Buffer.from('to the stranger'));
      return rejections.length > 0;
    });
    expect(rejections[0]).toBe('1: not the disk of before');
    expect(received).toEqual([]);
    await known.network.close();
    await stranger.network.close();
  });

  test('is rejected if its data directory is an older copy, and its frames are dropped', async () => {
    const fs = new MemoryFileSystem();
    const runsOf = (directory: string): DirectoryRuns => {
      fs.mkdirSync(directory);
      return DirectoryRuns.openSync(fs, directory, time.rng);
    };
    const runs = runsOf('one');
    expect(runs.checkHistory(asNodeId(2), { count: 5, runs: [{ id: 1, from: 1 }] })).toBe(true);
    const known = await listen(1, { runs });
    const older = await listen(2, { runs: runsOf('other') });
    older.network.setPeers([known.address]);
    await until(() => {
      older.network.post(asNodeId(1), Buffer.from('from an older copy'));
      return rejections.length > 0;
    });
    expect(rejections[0]).toMatch(/^1: the data directory of node 2 is an older copy of itself/);
    expect(received).toEqual([]);
    expect([...runs.refused]).toEqual([2]);
    await known.network.close();
    await older.network.close();
  });
});
