import { beforeEach, describe, expect, test } from '@jest/globals';
import { TRANSACTIONAL_ID_MIN, TidelineError } from '#kernel';
import { NO_GROUP, encodeGroup, groupKey, type GroupRecord } from '../group-record.js';
import { MAILS, ORDERS, TIMEOUT_MS, TransactionBench } from '../testing/transaction-bench.js';
import { CLAIM_MS_MIN } from './pending-offsets.js';
import type { ProducerAt } from './producer-coordinator.js';
import { EPOCH_MAX, PRODUCER_PREFIX, decodeProducer, encodeProducer } from './producer-record.js';

const BEGUN = ['begin orders', 'begin mails'];
const COMMITTED = [...BEGUN, 'commit orders', 'commit mails'];
const ABORTED = [...BEGUN, 'abort orders', 'abort mails'];
const OFFSETS = { group: 'billing', offsets: [{ topicId: 'input-1', partition: 3, offset: 12, metadata: '' }] };

let bench: TransactionBench;
beforeEach(() => {
  bench = new TransactionBench();
});

const refused = (call: Promise<unknown>, code: string) => expect(call).rejects.toMatchObject({ code });
const end = (producer: ProducerAt, commits: boolean, raisesEpoch = false) =>
  bench.producers.end({ ...producer, commits, raisesEpoch });
const add = (producer: ProducerAt) => bench.producers.addPartitions({ ...producer, partitions: [ORDERS] });

describe('a producer', () => {
  test('gets epoch 0 for an unused id, and its successor the next epoch', async () => {
    const first = await bench.init();
    expect(first.producerId).toBeGreaterThan(TRANSACTIONAL_ID_MIN);
    expect([first.epoch, await bench.init()]).toEqual([0, { ...first, epoch: 1 }]);
    expect((await bench.init('other')).producerId).not.toBe(first.producerId);
  });

  test('is fenced by its successor, which aborts its transaction with the new epoch', async () => {
    const first = await bench.opened();
    await bench.init();
    expect(bench.marked).toEqual(ABORTED);
    expect(bench.partitions.markers.at(-1)?.epoch).toBe(1);
    for (const call of [() => add(first), () => end(first, true), () => bench.init('app', first)])
      await refused(call(), 'producer-fenced');
  });

  test('that repeats its request for a new epoch gets the same one', async () => {
    const first = await bench.opened();
    expect([(await bench.init('app', first)).epoch, (await bench.init('app', first)).epoch]).toEqual([1, 1]);
  });

  test('gets a new id when its epochs are used up, after the markers of its old id', async () => {
    const { producerId } = await bench.init();
    const [entry] = await bench.store.list(PRODUCER_PREFIX);
    const value = encodeProducer({ ...decodeProducer(entry), epoch: EPOCH_MAX });
    await bench.store.write({ puts: [{ key: entry.key, value }] });
    bench.takeOver();
    const last = { transactionalId: 'app', producerId, epoch: EPOCH_MAX };
    await add(last);
    const next = await end(last, true, true);
    expect(next.epoch).toBe(0);
    expect(next.producerId).toBeGreaterThan(producerId);
    expect(bench.partitions.markers.at(-1)).toMatchObject({ step: 'commit', producerId, epoch: EPOCH_MAX + 1 });
    expect(await end(last, true, true)).toEqual(next);
  });

  test('from before a restore is unknown, its transaction is aborted at once, and its successor gets a new id', async () => {
    const [before, idle] = [await bench.opened(), await bench.init('idle')];
    bench.takeOver('restored');
    await refused(add(idle), 'unknown-transaction');
    await bench.time.advance(200);
    expect(bench.marked).toEqual(ABORTED);
    await refused(end(before, true), 'producer-fenced');
    expect((await bench.init('idle', idle)).producerId).toBeGreaterThan(idle.producerId);
  });
});

describe('a transaction', () => {
  test.each([false, true])(
    'ends once if its end is repeated, and not the other way (raises epoch: %s)',
    async (raises) => {
      const producer = await bench.opened();
      await add(producer);
      const next = await end(producer, true, raises);
      expect(next.epoch).toBe(raises ? 1 : 0);
      expect(await end(producer, true, raises)).toEqual(next);
      await refused(end(producer, false, raises), 'no-transaction');
      expect(bench.marked).toEqual(COMMITTED);
    },
  );

  test('has a higher number than the one before, and its end markers name its decision', async () => {
    const producer = await bench.opened();
    await end(producer, true);
    await add(producer);
    const [begin, , commit, , next] = bench.partitions.markers;
    expect(begin).toMatchObject({ transactionalId: 'app', number: commit.number, decision: 0 });
    expect(commit.decision).toBeGreaterThan(commit.number);
    expect(next.number).toBeGreaterThan(commit.decision);
  });

  test('is not ended by the delayed end of the one before, under the second protocol', async () => {
    const first = await bench.opened();
    await add({ ...first, ...(await end(first, true, true)) });
    await refused(end(first, true, true), 'producer-fenced');
    expect(bench.marked).toEqual([...COMMITTED, 'begin orders']);
  });

  test('that was never opened can be aborted under the second protocol only', async () => {
    const producer = await bench.init();
    await refused(end(producer, false), 'no-transaction');
    await refused(end(producer, true, true), 'no-transaction');
    expect((await end(producer, false, true)).epoch).toBe(1);
  });

  test('is aborted at its timeout, which a new coordinator does not prolong', async () => {
    const producer = await bench.opened();
    await bench.time.advance(TIMEOUT_MS - 500);
    bench.takeOver();
    await bench.time.advance(300);
    expect(bench.marked).toEqual(BEGUN);
    await bench.time.advance(400);
    expect(bench.marked).toEqual(ABORTED);
    await refused(end(producer, true), 'producer-fenced');
  });

  test('is aborted by an operator', async () => {
    const producer = await bench.opened();
    expect(await bench.producers.describe('app')).toMatchObject({ state: 'open', partitions: [ORDERS, MAILS] });
    expect([await bench.producers.abort('app'), await bench.producers.abort('app')]).toEqual([true, false]);
    expect(await bench.producers.list()).toMatchObject([{ transactionalId: 'app', state: 'aborted' }]);
    await refused(add(producer), 'producer-fenced');
    await refused(bench.producers.abort('nobody'), 'unknown-transaction');
  });

  test('is not answered, nor followed by another, until each partition has its marker', async () => {
    const producer = await bench.opened();
    bench.partitions.leaderless.add('mails');
    await refused(bench.time.until(end(producer, true)), 'transaction-open');
    await refused(bench.time.until(add(producer)), 'transaction-open');
    bench.partitions.leaderless.clear();
    await bench.time.until(end(producer, true));
    expect(bench.marked).toEqual(COMMITTED);
  });

  test('is committed by the next term if the answer to its decision is lost', async () => {
    const producer = await bench.opened();
    bench.store.lostAnswer = new TidelineError('timeout', 'no answer', { outcome: 'unknown' });
    await refused(end(producer, true), 'timeout');
    await bench.time.advance(200);
    expect(bench.marked).toEqual(COMMITTED);
  });

  test('is aborted at its timeout though the disks are full, and no other begins', async () => {
    await bench.opened();
    const idle = await bench.init('idle');
    bench.store.beforeWrite = ({ isUrgent }) => {
      if (!isUrgent) throw new TidelineError('storage-full', 'the disks are full');
    };
    bench.takeOver();
    await refused(add(idle), 'storage-full');
    await bench.time.advance(TIMEOUT_MS + 200);
    expect(bench.marked).toEqual(ABORTED);
  });
});

describe('offsets', () => {
  const member = { memberId: 'ann', instanceId: 'host-1', generation: 4 };
  const storeGroup = (generation: number) => {
    const ann = { id: 'ann', instanceId: 'host-1', clientId: '', clientHost: '', protocols: [] };
    const members = [{ ...ann, sessionTimeoutMs: 1, rebalanceTimeoutMs: 1, assignment: Buffer.alloc(0) }];
    const record: GroupRecord = { ...NO_GROUP, generation, members };
    return bench.store.write({ puts: [{ key: groupKey('billing'), value: encodeGroup(record) }] });
  };

  test.each([true, false])('are pending until the decision, and stored only by a commit (%s)', async (commits) => {
    const producer = await bench.opened();
    await bench.producers.commitOffsets({ ...producer, ...OFFSETS, member: null, addsGroup: true });
    bench.takeOver();
    expect(await bench.producers.pendingOffsets('billing')).toEqual([{ topicId: 'input-1', partition: 3 }]);
    expect(await bench.producers.pendingOffsets('bill')).toEqual([]);
    expect(bench.store.commits).toEqual([]);
    await end(producer, commits);
    expect(await bench.producers.pendingOffsets('billing')).toEqual([]);
    expect(bench.store.commits).toEqual(commits ? [OFFSETS] : []);
  });

  test('need their group to be added under the first protocol, which a new coordinator takes for granted', async () => {
    const request = { ...(await bench.opened()), ...OFFSETS, member: null };
    await refused(bench.producers.commitOffsets(request), 'no-transaction');
    await bench.producers.addGroup(request);
    bench.takeOver();
    await bench.producers.commitOffsets(request);
  });

  test('that are sent at once for one partition count in the order of their arrival', async () => {
    const producers = [await bench.opened('first'), await bench.opened('second')];
    await Promise.all(
      producers.map((producer, offset) => {
        const offsets = [{ ...OFFSETS.offsets[0], offset }];
        return bench.producers.commitOffsets({ ...producer, ...OFFSETS, offsets, member: null, addsGroup: true });
      }),
    );
    bench.takeOver();
    for (const producer of producers.toReversed()) await end(producer, true);
    expect(bench.store.commits).toMatchObject([{ offsets: [{ offset: 1 }] }]);
  });

  test('need an open transaction under the first protocol', async () => {
    const request = { ...(await bench.init()), ...OFFSETS, member: null };
    await refused(bench.producers.commitOffsets(request), 'no-transaction');
    await bench.producers.commitOffsets({ ...request, addsGroup: true });
    expect(await bench.producers.describe('app')).toMatchObject({ state: 'open' });
  });

  test.each([
    ['stale-generation', { generation: 3 }],
    ['unknown-member', { memberId: 'bob', instanceId: null }],
    ['fenced-member', { memberId: 'bob' }],
  ])('are refused with %s', async (code, difference) => {
    await storeGroup(4);
    const request = { ...(await bench.opened()), ...OFFSETS, addsGroup: true };
    await refused(bench.producers.commitOffsets({ ...request, member: { ...member, ...difference } }), code);
    await bench.producers.commitOffsets({ ...request, member });
  });

  test('are refused if the group rebalances between their check and their write', async () => {
    await storeGroup(4);
    const producer = await bench.opened();
    bench.store.beforeWrite = async () => {
      bench.store.beforeWrite = () => undefined;
      await storeGroup(5);
    };
    await refused(
      bench.producers.commitOffsets({ ...producer, ...OFFSETS, member, addsGroup: true }),
      'stale-generation',
    );
    expect(await bench.producers.pendingOffsets('billing')).toEqual([]);
  });
});

describe('coordinators', () => {
  test('store nothing in a cluster that has no transactions', async () => {
    await bench.time.advance(1000);
    expect(await bench.producers.list()).toEqual([]);
    expect(await bench.store.list('')).toEqual([]);
  });

  test('a successor sends the markers of a decision without being asked', async () => {
    const producer = await bench.opened();
    bench.partitions.leaderless.add('mails');
    await refused(bench.time.until(end(producer, true)), 'transaction-open');
    bench.terms.close();
    bench.partitions.leaderless.clear();
    bench.takeOver();
    await bench.time.advance(200);
    expect(bench.marked.slice(2)).toEqual(['commit orders', 'commit orders', 'commit mails']);
  });

  test('a successor commits no transaction whose offsets have lost their claims in an outage', async () => {
    const producer = await bench.opened();
    await bench.producers.commitOffsets({ ...producer, ...OFFSETS, member: null, addsGroup: true });
    bench.terms.close();
    bench.time.wallOffsetMs += 2 * CLAIM_MS_MIN;
    bench.takeOver();
    await refused(end(producer, true), 'producer-fenced');
    await bench.time.advance(200);
    expect(bench.marked).toEqual(ABORTED);
  });

  test('a deposed one neither decides nor fences a producer from what it remembers', async () => {
    const [first, deposed] = [await bench.opened(), bench.producers];
    bench.takeOver();
    const second = await bench.init();
    await refused(deposed.addGroup({ ...second, group: 'billing' }), 'not-leader');
    await refused(deposed.end({ ...first, commits: true }), 'not-leader');
    expect(bench.marked).toEqual(ABORTED);
  });

  test('the sweep aborts a transaction that nobody knows at its second listing, and no other', async () => {
    const { producerId } = await bench.opened();
    const stray = { producerId: producerId + 100, epoch: 0, number: 1, decision: 0, transactionalId: 'app' };
    await bench.partitions.mark(ORDERS, { ...stray, step: 'begin' });
    await bench.time.advance(1100);
    expect(await bench.partitions.open()).toHaveLength(3);
    await bench.time.advance(1000);
    expect(await bench.partitions.open()).toMatchObject([{ producerId }, { producerId }]);
  });

  test("the sweep of a deposed one leaves its successor's transactions alone", async () => {
    await bench.init('earlier');
    bench.takeOver();
    await bench.opened();
    await bench.time.advance(5000);
    expect(bench.marked).toEqual(BEGUN);
  });
});
