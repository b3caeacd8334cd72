import { describe, expect, test } from '@jest/globals';
import { ControlKind, batchControlKind, batchIsControl, batchLogTime } from '#wire';
import { batchesOf } from '../testing/log-contents.js';
import { ReplicaCluster, textBatch } from '../testing/replica-cluster.js';

describe('a barrier', () => {
  test('covers what was acknowledged before it, with a time that is not before it', () => {
    const cluster = new ReplicaCluster();
    const written = cluster.write('value');
    const point = cluster.finish(cluster.barrier(cluster.elect()));
    expect(point.offset).toBeGreaterThanOrEqual(written.lastOffset);
    expect(point.time).toBeGreaterThanOrEqual(written.logTime);
    expect(point.node).toBe(cluster.elect().id);
  });

  test('is refused at a follower, which names the leader', () => {
    const cluster = new ReplicaCluster();
    const leader = cluster.elect();
    cluster.time.pass(500);
    const { error } = cluster.barrier(cluster.others(leader)[0]);
    expect(error?.code).toBe('not-leader');
    expect(error?.details).toEqual({ leader: leader.id });
  });

  test('is never answered by an isolated old leader, even after a new leader has committed', () => {
    const cluster = new ReplicaCluster();
    const old = cluster.elect();
    cluster.write('before');
    cluster.cutOff(old);
    const pending = cluster.barrier(old);
    const next = cluster.elect(1, old);
    cluster.finish(cluster.append(next, textBatch('after')));
    cluster.time.runUntil(() => pending.isDone);
    expect(pending.error?.code).toBe('not-leader');
    expect(pending.error?.outcome).toBe('rejected');
    expect(cluster.barrier(old).error?.code).toBe('not-leader');
  });

  test('that came after a round began is not answered by that round', () => {
    const cluster = new ReplicaCluster();
    const leader = cluster.elect();
    cluster.write('value');
    cluster.network.delayMsMin = cluster.network.delayMsMax = 10;
    const first = cluster.barrier(leader);
    cluster.time.pass(9);
    const second = cluster.barrier(leader);
    cluster.finish(first);
    expect(second.isDone).toBe(false);
    cluster.time.pass(5);
    expect(second.isDone).toBe(false);
    cluster.finish(second);
  });

  test('shares one read round with all other barriers of its turn', () => {
    const cluster = new ReplicaCluster();
    const leader = cluster.elect();
    cluster.write('value');
    const rounds = leader.group().counters.readRounds;
    const all = Array.from({ length: 100 }, () => cluster.barrier(leader));
    for (const each of all) cluster.finish(each);
    expect(leader.group().counters.readRounds - rounds).toBe(1);
    expect(new Set(all.map((each) => each.value!.time)).size).toBe(1);
  });

  test('on an idle log commits a time record first, at most once a second', () => {
    const cluster = new ReplicaCluster();
    const leader = cluster.elect();
    cluster.write('value');
    cluster.time.pass(10_000);
    const wall = cluster.time.wallMs();
    const point = cluster.finish(cluster.barrier(leader));
    expect(point.time).toBeGreaterThanOrEqual(wall);
    const batches = batchesOf(cluster.readAll(leader));
    const timeRecord = batches[batches.length - 1];
    expect(batchIsControl(timeRecord) && batchControlKind(timeRecord) === ControlKind.TimeRecord).toBe(true);
    expect(batchLogTime(timeRecord)).toBe(point.time);
    expect(point.offset).toBe(leader.group().commitOffset);
    cluster.time.pass(500);
    cluster.finish(cluster.barrier(leader));
    expect(leader.group().counters.timeRecords).toBe(1);
    cluster.time.pass(600);
    cluster.finish(cluster.barrier(leader));
    expect(leader.group().counters.timeRecords).toBe(2);
  });

  test('has a time that no later batch is stamped below', () => {
    const cluster = new ReplicaCluster();
    const points: { offset: number; time: number }[] = [];
    for (let round = 0; round < 30; round++) {
      const leader = cluster.elect();
      // The clock jumps forwards and back.
      leader.wallOffsetMs += ((round * 7919) % 4001) - 2000;
      const pending = [
        cluster.barrier(leader),
        cluster.append(leader, textBatch('x')),
        cluster.barrier(leader),
        cluster.append(leader, textBatch('y')),
      ];
      cluster.time.runUntil(() => pending.every((each) => each.isDone));
      for (const { value } of pending) if (value !== null && 'time' in value) points.push(value);
      if (round % 7 === 6) {
        leader.crash();
        cluster.elect();
        leader.start();
      }
    }
    cluster.converge();
    expect(points.length).toBeGreaterThan(40);
    const batches = batchesOf(cluster.readAll(cluster.elect()));
    let last = 0;
    let offset = 1;
    for (const batch of batches) {
      const time = batchLogTime(batch);
      expect(time).toBeGreaterThanOrEqual(last);
      for (const point of points) if (offset > point.offset) expect(time).toBeGreaterThanOrEqual(point.time);
      last = time;
      offset++;
    }
    for (let i = 1; i < points.length; i++) expect(points[i].time).toBeGreaterThanOrEqual(points[i - 1].time);
  });

  test('is at most a second ahead of the last committed log time', () => {
    const cluster = new ReplicaCluster();
    for (let round = 0; round < 20; round++) {
      cluster.write(`${round}`);
      cluster.time.pass(round * 137);
      const leader = cluster.elect();
      const point = cluster.finish(cluster.barrier(leader));
      const batches = batchesOf(cluster.readAll(leader));
      expect(point.time).toBeLessThanOrEqual(batchLogTime(batches[batches.length - 1]) + 1000);
    }
  });

  test('beyond the limit of waiting callers is refused as overloaded', () => {
    const cluster = new ReplicaCluster({ limits: { pendingBarriersMax: 2 } });
    const leader = cluster.elect();
    const all = [1, 2, 3].map(() => cluster.barrier(leader));
    expect(all[2].error?.code).toBe('overloaded');
    cluster.finish(all[0]);
    cluster.finish(all[1]);
  });
});

describe('a barrier by lease', () => {
  const leased = (): ReplicaCluster => new ReplicaCluster({ readLease: true });

  /** A leader that has had its rounds of heartbeats answered. */
  const leaderWithLease = (cluster: ReplicaCluster) => {
    const leader = cluster.elect();
    cluster.write('value');
    cluster.time.pass(500);
    // Nothing that needs an answer of a peer ends within a turn.
    cluster.network.delayMsMin = cluster.network.delayMsMax = 20;
    return leader;
  };

  test('is answered without a round trip, with the commit offset', () => {
    const cluster = leased();
    const leader = leaderWithLease(cluster);
    const barrier = cluster.barrier(leader);
    cluster.time.pass(1);
    expect(barrier.value?.offset).toBe(leader.group().commitOffset);
  });

  test('is answered by an isolated leader for a while, but not once another node leads', () => {
    const cluster = leased();
    const old = leaderWithLease(cluster);
    cluster.cutOff(old);
    const isBarrierAnswered = () => {
      const barrier = cluster.barrier(old);
      cluster.time.pass(1);
      return barrier.isDone && barrier.error === null;
    };
    expect(isBarrierAnswered()).toBe(true);
    let answered = 0;
    while (cluster.others(old).every((machine) => !machine.group().isLeader)) {
      if (isBarrierAnswered()) answered++;
      cluster.time.pass(10);
    }
    expect(answered).toBeGreaterThan(10);
    expect(isBarrierAnswered()).toBe(false);
  });

  test('falls back to a heartbeat round after a leadership transfer has begun', () => {
    const cluster = leased();
    const leader = leaderWithLease(cluster);
    const [target] = cluster.others(leader);
    cluster.cutOff(target);
    leader.group().transferLeadership(target.id, () => undefined);
    // The TimeoutNow is lost.
    const barrier = cluster.barrier(leader);
    cluster.time.pass(1);
    expect(barrier.isDone).toBe(false);
    cluster.finish(barrier);
  });
});
