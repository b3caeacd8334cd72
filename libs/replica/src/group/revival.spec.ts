import { describe, expect, test } from '@jest/globals';
import { asNodeId, asOffset, asTerm, type NodeId } from '#kernel';
import { batchFirstOffset, batchIsControl, decodeRecords, forEachBatch } from '#wire';
import { Pending, ReplicaCluster, type ClusterMachine, type ReplicaClusterOptions } from '../testing/index.js';
import { REVIVAL_OFFSETS, REVIVAL_TERMS } from './group.js';

const [one, two, three, far] = [1, 2, 3, 4].map(asNodeId);

const change = (cluster: ReplicaCluster, voters: readonly NodeId[], learners: readonly NodeId[]): void => {
  const pending = new Pending<true>();
  const leader = cluster.elect();
  leader
    .group()
    .proposeConfiguration({ voters, learners }, (error) => pending.settle(error, error === null ? true : null));
  cluster.finish(pending);
};

const recordsOn = (cluster: ReplicaCluster, machine: ClusterMachine, from = 1): [number, string][] => {
  const records: [number, string][] = [];
  const run = cluster.readAll(machine, 1, from);
  forEachBatch(run, (at) => {
    if (batchIsControl(run, at)) return;
    for (const { offset, value } of decodeRecords(run, at)) records.push([offset, String(value)]);
  });
  return records;
};

/** Three voters and a copy that learns; the voters are lost, and the copy is revived. */
const revived = (options: Omit<ReplicaClusterOptions, 'nodes'> = {}) => {
  const cluster = new ReplicaCluster({ nodes: 4, ...options });
  cluster.write('first');
  cluster.time.pass(2000);
  change(cluster, [one, two, three], [far]);
  const { lastOffset } = cluster.write('last');
  cluster.converge();
  for (const id of [one, two, three]) cluster.machine(id).crash();
  const machine = cluster.machine(far);
  const term = asTerm(machine.group().term + REVIVAL_TERMS);
  machine.group().revive(term);
  return { cluster, machine, lastOffset, term };
};

describe('a revived copy whose voters are lost', () => {
  test.each([{}, { readLease: true }])('accepts writes again, after a jump in term and offsets %p', (options) => {
    const { cluster, machine, lastOffset, term } = revived(options);
    const after = cluster.write('after');
    expect(machine.group().term).toBe(term);
    expect(machine.group().configuration).toEqual({ voters: [far], outgoing: [], learners: [] });
    expect(after.firstOffset).toBeGreaterThan(lastOffset + REVIVAL_OFFSETS);
    expect(after.firstOffset).toBeLessThan(lastOffset + REVIVAL_OFFSETS + 10);
    const records = recordsOn(cluster, machine);
    expect(records.map(([, value]) => value)).toEqual(['first', 'last', 'after']);
    // A reader that was ahead of this copy continues within the skipped offsets.
    expect(recordsOn(cluster, machine, lastOffset + 12_345)).toEqual([[after.firstOffset, 'after']]);
  });

  test('stays revived after a power failure at any step', () => {
    for (let steps = 0; steps < 6; steps++) {
      const { cluster, machine, term } = revived();
      cluster.time.pass(steps * 0.1);
      machine.crash();
      machine.start();
      // The metadata repeats the revival if it has not reached the disk.
      if (machine.group().lastTerm < term) machine.group().revive(term);
      cluster.write('after');
      machine.crash();
      machine.start();
      cluster.elect();
      expect(recordsOn(cluster, machine).map(([, value]) => value)).toEqual(['first', 'last', 'after']);
    }
  });

  test('can be revived repeatedly, and then trimmed', () => {
    const { cluster, machine } = revived();
    for (let i = 0; i < 6; i++) {
      cluster.write(`life ${i}`);
      machine.group().revive(asTerm(machine.group().term + REVIVAL_TERMS));
    }
    cluster.write('end');
    const lives = recordsOn(cluster, machine);
    expect(lives.map(([, value]) => value)).toEqual([
      'first',
      'last',
      ...Array.from({ length: 6 }, (_, i) => `life ${i}`),
      'end',
    ]);
    machine.crash();
    machine.start();
    cluster.elect();
    expect(recordsOn(cluster, machine)).toEqual(lives);
    for (const [offset, value] of lives) expect(recordsOn(cluster, machine, offset)[0]).toEqual([offset, value]);
    machine.group().closeSegmentAfter(0);
    cluster.time.runUntil(() => machine.group().log.oldestSegmentEnd !== null);
    const trimmed = new Pending<true>();
    machine.group().trimBefore(asOffset(machine.group().readableOffset + 1), (error) => trimmed.settle(error, true));
    cluster.finish(trimmed);
    expect(machine.group().logStartOffset).toBeGreaterThan(1);
    const offsets: number[] = [];
    const run = cluster.readAll(machine, 1, machine.group().logStartOffset);
    forEachBatch(run, (at) => offsets.push(batchFirstOffset(run, at)));
    expect(offsets).toEqual(offsets.toSorted((a, b) => a - b));
  });
});

test('another learner of the lost voters replicates from the revived copy', () => {
  const cluster = new ReplicaCluster({ nodes: 5 });
  const other = asNodeId(5);
  cluster.write('first');
  cluster.time.pass(2000);
  change(cluster, [one, two, three], [far, other]);
  cluster.write('last');
  cluster.converge();
  for (const id of [one, two, three]) cluster.machine(id).crash();
  cluster.machine(far).group().revive(asTerm(5000));
  cluster.write('after');
  cluster.time.pass(1000);
  change(cluster, [far], [other]);
  cluster.converge();
  expect(recordsOn(cluster, cluster.machine(other))).toEqual(recordsOn(cluster, cluster.machine(far)));
  expect(cluster.machine(other).fatal).toEqual([]);
});
