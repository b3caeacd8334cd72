import { expect, test } from '@jest/globals';
import { asOffset } from '#kernel';
import { FailingOperations, passingErrors, type PassingError } from '../../../storage/src/testing/index.js';
import { valuesAt } from '../testing/log-contents.js';
import { ReplicaCluster, textBatch, type ClusterMachine } from '../testing/replica-cluster.js';

/* The steps that need peers. Those of a sole node are in apps/raft-log/src/passing-errors.long.spec.ts. */

const LOG = { segmentBytes: 4096, preallocateFirstBytes: 0, preallocateBytes: 0, validate: 'all' } as const;

const append = (cluster: ReplicaCluster, leader: ClusterMachine, value: string, count: number): void => {
  for (let i = 0; i < count; i++) cluster.append(leader, textBatch(value.padEnd(600, '.')));
  cluster.time.pass(100);
};

/** Makes a cluster whose first leader has gone on alone for a while, so that its log ends with records that were never committed. */
const withDeposedLeader = (): { cluster: ReplicaCluster; victim: ClusterMachine } => {
  const cluster = new ReplicaCluster({ log: LOG, electionTimeoutMs: 400 });
  const victim = cluster.elect();
  append(cluster, victim, 'early', 7);
  cluster.cutOff(victim);
  append(cluster, victim, 'never', 14);
  cluster.time.pass(3000);
  victim.kill();
  cluster.network.heal();
  append(cluster, cluster.elect(), 'late', 16);
  return { cluster, victim };
};

const trimPeers = (cluster: ReplicaCluster): void => {
  for (const machine of cluster.up) machine.group().trimBefore(asOffset(18));
  cluster.time.runUntil(() => cluster.up.every((machine) => machine.group().logStartOffset > 12));
};

const damage = ({ disk }: ClusterMachine, segment: number): void => disk.flipBit(disk.files('.log')[segment], 1000, 3);

const STORIES: Record<string, (cluster: ReplicaCluster, victim: ClusterMachine) => void> = {
  'cuts its log': () => undefined,
  'installs a snapshot': trimPeers,
  'repairs committed records': (_, victim) => damage(victim, 0),
  'finds damage among records that were never committed': (_, victim) => damage(victim, 2),
  'replaces damaged records by a snapshot': (cluster, victim) => {
    damage(victim, 0);
    trimPeers(cluster);
  },
};

test.each(Object.keys(STORIES))('no passing error changes the outcome when a follower %s', (story) => {
  const { cluster, victim } = withDeposedLeader();
  const { time, machines } = cluster;
  STORIES[story](cluster, victim);
  time.pass(3000);
  const leader = cluster.elect();
  for (const machine of cluster.up) machine.kill();
  const disks = machines.map(({ disk }) => disk.snapshot());
  const operations = new FailingOperations(victim.disk, time);

  const hasCaughtUp = (): boolean =>
    victim.has() && victim.group().term === leader.group().term && victim.group().readableOffset >= 25;
  const runVictim = (error: PassingError | null): void => {
    victim.fatal.length = 0;
    const endMs = time.monotonicMs() + 4000;
    try {
      operations.begin(null);
      victim.start();
      operations.begin(error);
      time.runUntil(() => !victim.isUp || hasCaughtUp() || time.monotonicMs() > endMs);
    } catch (thrown) {
      // An uncaught error ends the process.
      victim.fatal.push(thrown as Error);
      if (victim.isUp) victim.kill();
    }
  };
  const outcomeAfter = (error: PassingError | null): { count: number; failed: string | null; outcome: string } => {
    for (const machine of cluster.up) machine.kill();
    time.clear();
    machines.forEach(({ disk }, i) => disk.putBack(disks[i]));
    for (const machine of cluster.others(victim)) machine.start();
    leader.group().campaign();
    cluster.elect();
    runVictim(error);
    const { count, failed } = operations;
    const isLost = (): boolean => victim.fatal.some((each) => 'code' in each && each.code === 'storage-damaged');
    if (!isLost()) {
      if (victim.isUp) victim.kill();
      runVictim(null);
    }
    if (!hasCaughtUp()) return { count, failed, outcome: isLost() ? 'lost' : `stuck: ${victim.fatal.join()}` };
    const values = valuesAt(cluster, victim, { from: victim.group().logStartOffset });
    return { count, failed, outcome: values.map((value) => value.replaceAll('.', '')).join() };
  };

  const healthy = outcomeAfter(null);
  expect(healthy.outcome).toMatch(story.includes('never') ? /^lost$/ : /^(early,)*(late,)+late$/);
  const wrong = passingErrors(healthy.count)
    .map((error) => ({ ...error, ...outcomeAfter(error) }))
    .filter(({ outcome }) => outcome !== healthy.outcome);
  expect(wrong).toEqual([]);
});
