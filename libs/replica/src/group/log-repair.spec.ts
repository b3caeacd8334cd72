import { asOffset } from '#kernel';
import { describe, expect, test } from '@jest/globals';
import { ReplicaCluster, textBatch, type ClusterMachine } from '../testing/replica-cluster.js';
import { codeOf, valuesAt } from '../testing/log-contents.js';

const SMALL = { segmentBytes: 8192, preallocateFirstBytes: 0, preallocateBytes: 0 };

const fill = (cluster: ReplicaCluster, from: number, to: number): void => {
  const leader = cluster.elect();
  const pending = [];
  for (let i = from; i <= to; i++) pending.push(cluster.append(leader, textBatch(`${i}`.padEnd(200, '.'))));
  for (const each of pending) cluster.finish(each);
};

const numbersAt = (cluster: ReplicaCluster, machine: ClusterMachine): number[] =>
  valuesAt(cluster, machine, { from: machine.group().logStartOffset }).map((value) => parseInt(value, 10));

const sequence = (to: number): number[] => Array.from({ length: to }, (_, i) => 1 + i);

const segmentsOf = (machine: ClusterMachine): string[] => machine.disk.files().filter((path) => path.endsWith('.log'));

/** Damages one byte in the middle of the segment with this number. */
const damage = (machine: ClusterMachine, segment: number): void => {
  const path = segmentsOf(machine).at(segment)!;
  machine.disk.flipBit(path, 3000, 3);
};

const open = (log: object = {}, limits: object = {}): ReplicaCluster => {
  const cluster = new ReplicaCluster({ log: { ...SMALL, validate: 'all', ...log }, limits });
  fill(cluster, 1, 115);
  cluster.converge();
  // The watermark of what is durable is saved with a delay.
  cluster.time.pass(3000);
  return cluster;
};

describe('a damaged log', () => {
  test('is repaired from the peers if the damage is in the middle, and then equals their logs', () => {
    const cluster = open();
    const [victim] = cluster.others(cluster.elect());
    victim.kill();
    damage(victim, 1);
    victim.start();
    expect(victim.has()).toBe(false);
    expect(victim.replica!.damagedCopies).toEqual([{ group: 1, name: victim.id }]);
    const opened: number[] = [];
    victim.replica!.onOpened((group) => opened.push(group.id));
    cluster.converge();
    expect(opened).toEqual([1]);
    expect(victim.damage).toEqual(['found', 'repaired']);
    expect(numbersAt(cluster, victim)).toEqual(sequence(115));
    expect(cluster.readAll(victim).equals(cluster.readAll(cluster.elect()))).toBe(true);
  });

  test('stays closed while no peer is up, and is repaired from one peer before an election', () => {
    const cluster = open();
    const leader = cluster.elect();
    const [victim, third] = cluster.others(leader);
    victim.kill();
    third.kill();
    leader.kill();
    damage(victim, 1);
    victim.start();
    cluster.time.pass(10_000);
    expect(victim.has()).toBe(false);
    // The peer cannot be elected without it, but it has what is missing.
    leader.start();
    cluster.time.runUntil(() => victim.has());
    cluster.elect();
    expect(numbersAt(cluster, victim)).toEqual(sequence(115));
  });

  test('is repaired by members that joined after its last checkpoint, when all earlier ones have left', () => {
    const cluster = new ReplicaCluster({ nodes: 4, groups: [], log: { ...SMALL, validate: 'all' } });
    const [victim, leaving, ...joining] = cluster.machines;
    const first = [victim.id, leaving.id];
    for (const machine of cluster.machines) machine.open(1, first);
    fill(cluster, 1, 115);
    const joined = joining.map(({ id }) => id);
    for (const target of [
      { voters: first, learners: joined },
      { voters: [victim.id, ...joined], learners: [] },
    ]) {
      cluster
        .elect()
        .group()
        .proposeConfiguration(target, () => undefined);
      cluster.time.pass(5000);
    }
    expect(victim.group().configuration.voters).toEqual([victim.id, ...joined]);
    leaving.kill();
    victim.kill();
    damage(victim, 1);
    victim.start();
    expect(victim.open(1, first)).toBeNull();
    cluster.time.runUntil(() => victim.has() && victim.group().leader !== 0);
    expect(numbersAt(cluster, victim)).toEqual(sequence(115));
  });

  test('is lost if its end is damaged, since what it acknowledged there is unknown', () => {
    const cluster = open();
    const [victim] = cluster.others(cluster.elect());
    victim.kill();
    const path = segmentsOf(victim).at(-1)!;
    // The last batches are gone to the last byte, below the watermark.
    victim.disk.zero(path, 2000, victim.disk.durableBytes(path)!.length - 2000);
    for (let attempt = 0; attempt < 2; attempt++) {
      expect(codeOf(() => victim.start())).toBe('storage-damaged');
      expect(victim.has()).toBe(false);
      victim.kill();
    }
  });

  test('is repaired in each of several places', () => {
    const cluster = open();
    const [victim] = cluster.others(cluster.elect());
    victim.kill();
    damage(victim, 0);
    damage(victim, 2);
    victim.start();
    cluster.converge();
    expect(numbersAt(cluster, victim)).toEqual(sequence(115));
  });

  test('is lost if only uncommitted batches follow the damage', () => {
    const cluster = open();
    const victim = cluster.elect();
    cluster.cutOff(victim);
    for (let i = 0; i < 60; i++) cluster.append(victim, textBatch('never'.padEnd(200, '.')));
    cluster.time.pass(3000);
    victim.kill();
    damage(victim, 5);
    cluster.network.heal();
    cluster.elect(1, victim);
    fill(cluster, 116, 200);
    victim.start();
    cluster.time.runUntil(() => !victim.isUp);
    expect(victim.fatal).toMatchObject([{ code: 'storage-damaged' }]);
  });

  test('installs a snapshot if the peers have trimmed the damaged range', () => {
    const cluster = open();
    const [victim] = cluster.others(cluster.elect());
    victim.kill();
    damage(victim, 1);
    fill(cluster, 116, 300);
    cluster.converge();
    for (const machine of cluster.up) machine.group().trimBefore(asOffset(80));
    cluster.time.runUntil(() => cluster.up.every((machine) => machine.group().logStartOffset > 40));
    victim.start();
    expect(victim.has()).toBe(false);
    cluster.converge();
    expect(numbersAt(cluster, victim).slice(-50)).toEqual(sequence(300).slice(-50));
  });

  test('that cannot be opened after its repair is lost', () => {
    const cluster = open();
    const [victim] = cluster.others(cluster.elect());
    for (const machine of cluster.up) machine.group().trimBefore(asOffset(40));
    cluster.time.runUntil(() => cluster.up.every((machine) => machine.group().logStartOffset > 20));
    cluster.time.pass(3000);
    victim.kill();
    damage(victim, 1);
    for (const path of victim.disk.files()) if (path.endsWith('.checkpoint')) victim.disk.flipBit(path, 50, 3);
    victim.start();
    expect(victim.has()).toBe(false);
    cluster.time.runUntil(() => !victim.isUp);
    expect(victim.damage).toEqual(['found', 'repaired']);
    expect(victim.fatal).toMatchObject([{ code: 'storage-damaged' }]);
  });

  test('of a single node fails to open with storage-damaged', () => {
    const cluster = new ReplicaCluster({ nodes: 1, log: { ...SMALL, validate: 'all' } });
    fill(cluster, 1, 100);
    cluster.time.pass(3000);
    const [machine] = cluster.machines;
    machine.kill();
    damage(machine, 1);
    expect(codeOf(() => machine.start())).toBe('storage-damaged');
  });

  test('is reported when a read hits the damage, and repaired while the group keeps running', () => {
    const cluster = open({ validate: 'tail' }, { recentBytesMax: 1000 });
    const [victim] = cluster.others(cluster.elect());
    damage(victim, 1);
    expect(codeOf(() => cluster.readAll(victim))).toBe('storage-damaged');
    expect(victim.group().status().damaged).toBe(true);
    fill(cluster, 116, 125);
    cluster.time.runUntil(() => !victim.group().status().damaged);
    cluster.converge();
    expect(victim.damage).toEqual(['found', 'repaired']);
    expect(numbersAt(cluster, victim)).toEqual(sequence(125));
  });

  test('is repaired after a restart that validates only the tail', () => {
    const cluster = open({ validate: 'tail' });
    const [victim] = cluster.others(cluster.elect());
    victim.kill();
    damage(victim, 1);
    victim.start();
    cluster.converge();
    expect(numbersAt(cluster, victim)).toEqual(sequence(115));
  });
});
