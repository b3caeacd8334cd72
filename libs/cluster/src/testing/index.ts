import { NO_NODE, NO_OFFSET, THIS_PROGRAM, asGroupId, asLogTime, asNodeId, asOffset, asTerm } from '#kernel';
import { encodeBatch, stampBatch, type Beat, type LogCopy, type ViewCopy } from '#wire';
import type { ClusterMachine, ReplicaCluster } from '../../../replica/src/testing/index.js';
import type { MetadataParts } from '../hosted-copies.js';
import { MetadataFollower } from '../metadata-follower.js';
import type { ClusterMetadata } from '../metadata.js';
import { recordOf } from '../records.js';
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

/** A view that serves and has a snapshot, unless `overrides` says otherwise. */
export const viewCopyOf = (group: number, overrides: Partial<ViewCopy> = {}): ViewCopy => ({
  group: asGroupId(group),
  state: 'ready',
  offset: asOffset(100),
  snapshotOffsets: [asOffset(100)],
  bytes: 0,
  ...overrides,
});

/** A node's first copy of a log with a hundred records, unless `overrides` says otherwise. */
export const logCopyOf = (group: number, node: number, overrides: Partial<LogCopy> = {}): LogCopy => ({
  group: asGroupId(group),
  name: asNodeId(node),
  state: 'ready',
  logStartOffset: asOffset(1),
  endOffset: asOffset(100),
  bytes: 0,
  leads: null,
  orphaned: null,
  ...overrides,
});

/** Applies records, given by key, as one committed batch. */
export const applyRecords = (metadata: ClusterMetadata, values: Readonly<Record<string, object>>): void => {
  const batch = encodeBatch(
    Object.entries(values).map(([key, value]) => recordOf(key, value)),
    { createTime: 0 },
  );
  const firstOffset = asOffset(metadata.offset + 1);
  stampBatch(batch, { firstOffset, term: asTerm(1), logTime: asLogTime(1), group: asGroupId(0) });
  metadata.apply(batch);
};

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
      clock: machine.replica!.clock,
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
