import { NO_NODE, NO_OFFSET, THIS_PROGRAM, asNodeId } from '#kernel';
import type { Beat } from '#wire';
import type { ClusterMachine, ReplicaCluster } from '../../../replica/src/testing/index.js';
import type { MetadataParts } from '../hosted-copies.js';
import { MetadataFollower } from '../metadata-follower.js';
import { MetadataLeader, type MetadataLeaderOptions } from '../metadata-leader.js';

const ROOM = { free: 900 * 1024 ** 3, size: 1000 * 1024 ** 3 };

/** A beat of a node that has nothing, unless `overrides` says so. */
export const beatOf = (node: number, overrides: Partial<Beat> = {}): Beat => ({
  node: node === 0 ? NO_NODE : asNodeId(node),
  directory: `directory-${node}`,
  addresses: { log: `host-${node}:7410` },
  region: 'eu',
  zone: `rack-${node}`,
  holds: ['log', 'views'],
  disk: ROOM,
  memory: ROOM,
  logs: [],
  views: [],
  program: THIS_PROGRAM,
  wrongClock: null,
  metadataOffset: NO_OFFSET,
  ...overrides,
});

const fail = (error: Error): void => {
  throw error;
};

/** The metadata of one machine of a ReplicaCluster while its process runs. */
export class MetadataNode {
  readonly follower: MetadataFollower;
  readonly leader: MetadataLeader;

  constructor(
    { time }: ReplicaCluster,
    machine: ClusterMachine,
    { settings = null, nodes = null, ...parts }: Partial<MetadataParts & MetadataLeaderOptions> = {},
  ) {
    this.follower = new MetadataFollower({
      node: machine.replica!,
      group: machine.group(0),
      directory: machine.openDirectory(),
      clock: time,
      scheduler: time,
      program: THIS_PROGRAM,
      onOutdated: fail,
      onOpenFailed: (_copy, error) => fail(error),
      ...parts,
    });
    this.leader = new MetadataLeader(this.follower, { settings, nodes });
  }

  get metadata(): MetadataFollower['metadata'] {
    return this.follower.metadata;
  }

  close(): void {
    this.leader.close();
    this.follower.close();
  }
}

/** Lets the cluster's time pass until the promise settles. */
export const passing = async <T>({ time }: ReplicaCluster, answer: Promise<T>): Promise<T> => {
  let isSettled = false;
  const settled = (): void => void (isSettled = true);
  answer.then(settled, settled);
  while (!isSettled) {
    time.pass(10);
    await new Promise((resolve) => setImmediate(resolve));
  }
  return answer;
};
