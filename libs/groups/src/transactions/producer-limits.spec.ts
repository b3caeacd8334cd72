import { expect, test } from '@jest/globals';
import { MAILS, ORDERS, TIMEOUT_MS, TransactionBench } from '../testing/transaction-bench.js';
import { TidelineError } from '#kernel';
import { type ProducerAt } from './producer-coordinator.js';

const refused = (call: Promise<unknown>, code: string, message: string) =>
  expect(call).rejects.toMatchObject({ code, message });

const offsets = (count: number, metadata = '') =>
  Array.from({ length: count }, (_, partition) => ({ topicId: 'input-1', partition, offset: 1, metadata }));

test('a timeout and an id have limits', async () => {
  const bench = new TransactionBench({ timeoutMsMax: TIMEOUT_MS - 1 });
  await refused(bench.init(), 'bad-request', "a transaction's timeout is 1 to 9999 ms (--transaction-timeout-max)");
  for (const id of ['', 'ü'.repeat(128)])
    await refused(bench.init(id), 'bad-request', 'a transactional id has 1 to 255 bytes, and no NUL');
});

test('a transaction that would be too large stays as it was, and can commit', async () => {
  const bench = new TransactionBench({ partitionsMax: 2, groupsMax: 1, offsetsMax: 3, recordBytesMax: 2000 });
  const { producers } = bench;
  const producer = await bench.opened();
  const commit = (group: string, given: ReturnType<typeof offsets>) =>
    producers.commitOffsets({ ...producer, group, offsets: given, member: null, addsGroup: true });
  const tooLarge = (call: Promise<unknown>, limit: string) =>
    refused(call, 'request-too-large', `a transaction has at most ${limit}`);
  await commit('billing', offsets(2));
  await tooLarge(producers.addPartitions({ ...producer, partitions: [{ ...MAILS, partition: 1 }] }), '2 partitions');
  await tooLarge(commit('audit', offsets(1)), '1 groups');
  await tooLarge(commit('billing', offsets(4)), '3 offsets');
  await tooLarge(
    commit('billing', offsets(1, 'x'.repeat(2000))),
    '2000 bytes of partitions, offsets and their metadata',
  );
  await producers.end({ ...producer, commits: true });
  expect(bench.store.commits).toEqual([{ group: 'billing', offsets: offsets(2) }]);
  expect(bench.marked).toHaveLength(4);
});

test('producers that never end their transactions hold the places of open ones only until their timeouts', async () => {
  const bench = new TransactionBench({ openMax: 2 });
  const producers = await Promise.all(['a', 'b', 'c'].map((id) => bench.init(id)));
  const open = (at: number) => bench.producers.addPartitions({ ...producers[at], partitions: [ORDERS] });
  const opened = await Promise.allSettled([0, 1, 2].map(open));
  expect(opened.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'rejected']);
  bench.takeOver();
  await refused(open(2), 'overloaded', 'a cluster has at most 2 open transactions');
  await bench.time.advance(TIMEOUT_MS + 200);
  await open(2);
  expect(await bench.partitions.open()).toMatchObject([{ transactionalId: 'c' }]);
});

test('open transactions share a size, which a refused write and an ended transaction give back', async () => {
  const bench = new TransactionBench({ openBytesMax: 5000 });
  const [ann, bob] = [await bench.opened('ann'), await bench.opened('bob')];
  const commit = (producer: ProducerAt) =>
    bench.producers.commitOffsets({
      ...producer,
      group: 'billing',
      offsets: offsets(1, 'x'.repeat(3000)),
      member: null,
      addsGroup: true,
    });
  bench.store.beforeWrite = () => Promise.reject(new TidelineError('no-leader', 'no leader'));
  await refused(commit(bob), 'no-leader', 'no leader');
  bench.store.beforeWrite = () => undefined;
  await commit(ann);
  const message = 'a cluster has at most 5000 bytes of partitions and offsets in open transactions';
  await refused(commit(bob), 'overloaded', message);
  await bench.producers.end({ ...ann, commits: false });
  await commit(bob);
});

test('ids are limited, and an id that is idle expires with all that was stored for it', async () => {
  const bench = new TransactionBench({ idsMax: 2, idleMsMax: 3000 });
  const given = await Promise.allSettled([bench.opened('a'), bench.init('b'), bench.init('c')]);
  expect(given.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'rejected']);
  await refused(bench.init('c'), 'no-room', 'a cluster has at most 2 transactional ids');
  const open = await bench.producers.describe('a');
  await bench.producers.commitOffsets({
    ...open,
    group: 'billing',
    offsets: offsets(1),
    member: null,
    addsGroup: true,
  });
  await bench.time.advance(3200);
  expect(await bench.producers.list()).toMatchObject([{ transactionalId: 'a', state: 'open' }]);
  expect((await bench.init('c')).epoch).toBe(0);
  await bench.time.advance(TIMEOUT_MS + 2000);
  expect(await bench.producers.list()).toEqual([]);
  expect(await bench.store.list('')).toMatchObject([{ key: 'c' }]);
  await expect(bench.producers.addGroup({ ...open, group: 'billing' })).rejects.toMatchObject({
    code: 'unknown-transaction',
  });
});
