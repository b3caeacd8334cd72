import { asOffset } from '#kernel';
import { describe, expect, test } from '@jest/globals';
import { DiskDown } from '../../../storage/src/testing/index.js';
import { ReplicaCluster, textBatch, type ClusterMachine } from '../testing/replica-cluster.js';

const fill = (cluster: ReplicaCluster, count: number): void => {
  const leader = cluster.elect();
  const pending = Array.from({ length: count }, (_, i) => cluster.append(leader, textBatch(`${i}`.padEnd(200, '.'))));
  for (const each of pending) cluster.finish(each);
};

const segmentsOf = (machine: ClusterMachine): string[] => machine.disk.files().filter((path) => path.endsWith('.log'));

interface Scene {
  readonly cluster: ReplicaCluster;
  readonly victim: ClusterMachine;
  /** The victim helped to commit everything up to here. */
  readonly acknowledged: number;
}

const open = (): ReplicaCluster => {
  const log = { segmentBytes: 4096, preallocateFirstBytes: 0, preallocateBytes: 0, validate: 'all' } as const;
  return new ReplicaCluster({ log });
};

/** Damages a follower's log. With `trimmed`, its peers have trimmed the damaged range. */
const scene = (trimmed: boolean): Scene => {
  const cluster = open();
  fill(cluster, 60);
  cluster.converge();
  cluster.time.pass(3000);
  const [victim] = cluster.others(cluster.elect());
  const acknowledged = victim.group().commitOffset;
  victim.kill();
  victim.disk.flipBit(segmentsOf(victim)[1], 1000, 3);
  if (trimmed) {
    for (const machine of cluster.up) machine.group().trimBefore(asOffset(40));
    cluster.time.runUntil(() => cluster.up.every((machine) => machine.group().logStartOffset > 30));
  }
  return { cluster, victim, acknowledged };
};

describe.each([
  ['rewrites a segment', false],
  ['installs a snapshot', true],
])('a repair that %s', (_what, trimmed) => {
  test('leaves the log either marked as damaged or complete, whenever the power fails', () => {
    const uninterrupted = scene(trimmed);
    uninterrupted.victim.start();
    expect(uninterrupted.victim.has()).toBe(false);
    const first = uninterrupted.victim.disk.operations;
    uninterrupted.cluster.time.runUntil(() => uninterrupted.victim.has());
    const count = uninterrupted.victim.disk.operations - first;
    expect(count).toBeGreaterThan(5);

    let unfinished = 0;
    for (let operation = 1; operation <= count; operation++) {
      const { cluster, victim, acknowledged } = scene(trimmed);
      victim.start();
      victim.disk.crashAtOperation = victim.disk.operations + operation;
      try {
        cluster.time.runUntil(() => victim.disk.isDown || victim.has());
      } catch (error) {
        if (!(error instanceof DiskDown)) throw error;
      }
      if (victim.isUp) victim.crash();
      victim.start();
      if (victim.has()) expect(victim.group().status().lastOffset).toBeGreaterThanOrEqual(acknowledged);
      else unfinished++;
      cluster.converge();
    }
    expect(unfinished).toBeGreaterThan(3);
  });
});
