import { expect, test } from '@jest/globals';
import { asOffset, randomBelow } from '#kernel';
import { decodeRecords, type Appended, type FetchResult } from '#wire';
import { SampleProducer, roundMarker, sampleRound } from '../../../wire/src/testing/index.js';
import { batchesOf, codeOf, valuesAt } from '../testing/log-contents.js';
import { Pending, ReplicaCluster, textBatch, type ClusterMachine } from '../testing/replica-cluster.js';

const SMALL = { segmentBytes: 4096, preallocateFirstBytes: 0, preallocateBytes: 0 };

/** Appends through the leader of the moment. Returns the place of the last batch. */
const write = (cluster: ReplicaCluster, ...batches: Buffer[]): Appended =>
  batches.map((batch) => cluster.finish(cluster.append(cluster.elect(), batch))).at(-1)!;

const long = (value: string): string => value.padEnd(1000);
const filler = (count: number): Buffer[] => Array.from({ length: count }, () => textBatch(long('')));

/** The values that a replica serves, without those of `filler`. */
const served = (cluster: ReplicaCluster, machine: ClusterMachine): string[] =>
  valuesAt(cluster, machine, { from: machine.group().reads.start.logStartOffset }).flatMap(
    (value) => value.trim() || [],
  );

const trim = (cluster: ReplicaCluster, machine: ClusterMachine, offset = 1_000_000): void => {
  const pending = new Pending<null>();
  machine.group().trimBefore(asOffset(offset), (error) => pending.settle(error));
  cluster.finish(pending);
};

test('every replica hides open and aborted records, and a read of the stored log has them', () => {
  const cluster = new ReplicaCluster();
  const [ann, bob] = [new SampleProducer(1), new SampleProducer(2)];
  write(cluster, ann.begin(), ann.batch('aborted'), textBatch('plain'), ann.marker('abort'));
  write(cluster, bob.begin(), bob.batch('open'), textBatch('behind'));
  cluster.converge();
  for (const machine of cluster.machines) expect(served(cluster, machine)).toEqual(['plain']);
  const stored = new Pending<FetchResult>();
  cluster
    .elect()
    .group()
    .reads.read({ from: asOffset(1), maxBytes: 65_536, isStored: true }, stored.settle);
  const records = batchesOf(cluster.finish(stored).batches).flatMap((batch) => decodeRecords(batch));
  expect(records.map(({ value }) => String(value))).toEqual(['aborted', 'plain', 'open', 'behind']);
  write(cluster, bob.marker('commit'));
  cluster.converge();
  for (const machine of cluster.machines) expect(served(cluster, machine)).toEqual(['plain', 'open', 'behind']);
});

test('the leader judges a batch by markers that are not committed yet, and answers a retry after the end as before', () => {
  const cluster = new ReplicaCluster();
  const leader = cluster.elect();
  const ann = new SampleProducer(1);
  const [begin, batch] = [ann.begin(), ann.batch('a')];
  const sent = [batch, begin, batch, ann.marker('commit'), ann.batch('late'), batch];
  const answers = sent.map((each) => cluster.append(leader, Buffer.from(each)));
  const codes = answers.map((answer) => codeOf(() => cluster.finish(answer)));
  expect(codes).toEqual(['no-transaction', 'none', 'none', 'none', 'no-transaction', 'none']);
  expect(answers[5].value!.firstOffset).toBe(answers[2].value!.firstOffset);
});

test('a barrier names open records that the followers have committed before the leader has them on its disk', () => {
  const cluster = new ReplicaCluster();
  const leader = cluster.elect();
  const ann = new SampleProducer(1);
  const begun = write(cluster, ann.begin()).lastOffset;
  Object.assign(leader.disk.faults, { latencyMsMin: 100, latencyMsMax: 100 });
  const { lastOffset } = write(cluster, ann.batch('a'));
  expect(leader.group().readableOffset).toBe(begun);
  expect(cluster.finish(cluster.barrier(leader))).toMatchObject({
    offset: lastOffset,
    held: { viewOffset: begun, transaction: { transactionalId: ann.name } },
  });
});

test('a full disk takes the marker that lets it be trimmed', () => {
  const cluster = new ReplicaCluster({ nodes: 1, reserveBytes: 1024 * 1024, log: SMALL });
  const leader = cluster.elect();
  const ann = new SampleProducer(1);
  write(cluster, ann.begin(), ann.batch('a'));
  leader.disk.faults.capacityBytes = leader.disk.usedBytes + 100_000;
  cluster.time.runUntil(() => codeOf(() => write(cluster, ...filler(1))) === 'storage-full');
  write(cluster, ann.marker('commit'));
  expect(served(cluster, leader)).toEqual(['a']);
});

test('trimming stops at an open transaction, and drops the aborted ranges that it has passed', () => {
  const cluster = new ReplicaCluster({ nodes: 1, log: SMALL });
  const machine = cluster.elect();
  const [ann, bob] = [new SampleProducer(1), new SampleProducer(2)];
  const aborted = write(cluster, ann.begin(), ann.batch('aborted'), ann.marker('abort'), ...filler(10));
  const open = write(cluster, bob.begin(), bob.batch('open'));
  write(cluster, ...filler(10));
  const ranges = (): number => machine.group().state.transactions.aborted.bytes / 24;
  expect(ranges()).toBe(1);
  trim(cluster, machine);
  expect(machine.group().logStartOffset).toBeGreaterThan(aborted.lastOffset - 10);
  expect(machine.group().logStartOffset).toBeLessThanOrEqual(open.firstOffset);
  expect(ranges()).toBe(0);
  machine.kill();
  machine.start();
  cluster.elect();
  expect(ranges()).toBe(0);
  write(cluster, bob.marker('commit'));
  expect(served(cluster, machine)).toEqual(['open']);
  trim(cluster, machine);
  expect(machine.group().logStartOffset).toBeGreaterThan(open.lastOffset);
});

test('a follower that gets a snapshot from within an aborted transaction hides the rest of it', () => {
  const cluster = new ReplicaCluster({ log: SMALL });
  const leader = cluster.elect();
  const [follower, other] = cluster.others(leader);
  const ann = new SampleProducer(1);
  follower.kill();
  write(cluster, ann.begin());
  const places = Array.from({ length: 20 }, () => write(cluster, ann.batch(long('aborted'))).firstOffset);
  write(cluster, ann.marker('abort'), textBatch('plain'));
  cluster.converge();
  for (const machine of [leader, other]) trim(cluster, machine, places[10]);
  follower.start();
  cluster.time.runUntil(() => follower.group().readableOffset > places[0]);
  expect(follower.group().reads.stableOffset).toBeGreaterThanOrEqual(follower.group().logStartOffset - 1);
  cluster.converge();
  expect(follower.group().logStartOffset).toBeLessThanOrEqual(places[10]);
  expect(served(cluster, follower)).toEqual(['plain']);
});

test.each([1, 2, 3, 4, 5, 6])(
  'replicas serve only committed records across crashes, checkpoints and trimming, seed %i',
  (seed) => {
    const cluster = new ReplicaCluster({ seed, log: SMALL, limits: { checkpointBytes: 2048 } });
    const pick = <T>(all: readonly T[]): T => all[randomBelow(cluster.rng, all.length)];
    const producers = [1, 2, 3].map((nth) => new SampleProducer(nth));
    const records: { value: string; offset: number; writer: SampleProducer | null; fate: string }[] = [];
    const begun = new Set<SampleProducer>();
    const note = (value: string, { lastOffset: offset }: Appended, writer: SampleProducer | null, fate: string): void =>
      void records.push({ value, offset, writer, fate });
    const check = (machine: ClusterMachine): void => {
      const { start, stableOffset } = machine.group().reads;
      let values: string[] = [];
      // A follower that was down may install a snapshot while it is read.
      const code = codeOf(() => (values = served(cluster, machine)));
      if (code !== 'none') {
        expect(code).toBe('offset-out-of-range');
        expect(machine.group().reads.start.logStartOffset).toBeGreaterThan(start.logStartOffset);
        return check(machine);
      }
      const kept = records.filter(({ offset, fate }) => offset >= start.logStartOffset && fate === 'commit');
      expect(values).toEqual(kept.slice(0, values.length).map(({ value }) => value));
      expect(values.length).toBeGreaterThanOrEqual(kept.filter(({ offset }) => offset <= stableOffset).length);
    };
    const end = (producer: SampleProducer, step: 'commit' | 'abort'): void => {
      write(cluster, producer.marker(step));
      for (const each of records) if (each.writer === producer && each.fate === 'open') each.fate = step;
      begun.delete(producer);
    };
    for (let i = 1; i <= 150; i++) {
      const [producer, machine] = [pick(producers), pick(cluster.machines)];
      const [value, step] = [String(i), pick(['commit', 'abort'] as const)];
      const action = pick(['send', 'send', 'send', 'end', 'end', 'plain', 'round', 'crash', 'trim'] as const);
      if (action === 'send') {
        if (!begun.has(producer)) write(cluster, producer.begin());
        begun.add(producer);
        note(value, write(cluster, producer.batch(long(value))), producer, 'open');
      } else if (action === 'end') end(producer, step);
      else if (action === 'plain') note(value, write(cluster, textBatch(value)), null, 'commit');
      else if (action === 'round') {
        note(value, write(cluster, sampleRound(i, ['', value], 1)), null, step);
        write(cluster, roundMarker(step, i));
      } else if (action === 'trim' && machine.isUp) trim(cluster, machine, records.at(-5)?.offset ?? 1);
      else if (!machine.isUp) machine.start();
      else if (cluster.up.length === 3) machine.crash();
      if (machine.isUp && i % 3 === 0) check(machine);
    }
    for (const producer of producers) end(producer, 'commit');
    for (const machine of cluster.machines) if (!machine.isUp) machine.start();
    cluster.converge();
    for (const machine of cluster.machines) {
      check(machine);
      expect(machine.group().reads.stableOffset).toBe(machine.group().lastOffset);
      expect(machine.group().logStartOffset).toBeGreaterThan(1);
    }
  },
);
