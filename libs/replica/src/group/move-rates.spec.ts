import { expect, test } from '@jest/globals';
import { asNodeId } from '#kernel';
import { Pending, ReplicaCluster, textBatch } from '../testing/index.js';

const RECORD_BYTES = 1000;
const RECORDS = 60;

test('a learner catches up at the configured move rate, without slowing down writes', () => {
  const limits = { recentBytesMax: 1, messageBytesMax: RECORD_BYTES };
  const cluster = new ReplicaCluster({ nodes: 4, groups: [], limits });
  const voters = [1, 2, 3].map(asNodeId);
  for (const machine of cluster.machines) {
    machine.open(1, voters);
    machine.replica!.moveBytesPerSecond = RECORD_BYTES;
  }
  const learner = cluster.machine(asNodeId(4));
  const leader = cluster.elect();
  for (let i = 0; i < RECORDS; i++) cluster.finish(cluster.append(leader, textBatch('x'.repeat(RECORD_BYTES))));
  const changed = new Pending<true>();
  leader.group().proposeConfiguration({ voters, learners: [learner.id] }, (error) => changed.settle(error, true));
  cluster.finish(changed);
  cluster.time.pass(20_000);
  expect(learner.group().lastOffset).toBeGreaterThan(10);
  expect(learner.group().lastOffset).toBeLessThan(25);
  const beganAtMs = cluster.time.monotonicMs();
  cluster.write('meanwhile');
  expect(cluster.time.monotonicMs() - beganAtMs).toBeLessThan(100);
  cluster.time.pass(60_000);
  expect(learner.group().lastOffset).toBe(leader.group().lastOffset);
});
