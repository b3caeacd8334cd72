import { TidelineError, asOffset, partitionOf, randomBelow, randomChance, type Rng } from '#kernel';
import type { CommittedOffset } from '#groups';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { Attempt } from '../checkers/whole-transactions.js';
import { orNull } from './caller.js';
import type { KafkaProducer } from './kafka-producer.js';
import { BALANCES, COPIES, PAYMENTS, PAYMENT_PARTITIONS } from './topics.js';
import type { Transactions } from './transactions.js';

export const COPIERS = 'copiers';
const THINK_MS_MAX = 400;
const JOIN = {
  group: COPIERS,
  clientId: '',
  clientHost: '',
  topics: [PAYMENTS],
  sessionTimeoutMs: 1000,
  rebalanceTimeoutMs: 1000,
  startsAtEnd: false,
  effects: false,
};

const PATIENT = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 10_000 };

export type Application = (run: Transactions, producer: KafkaProducer, rng: Rng) => Promise<void>;

/** Returns whether the producer goes on, after a pause and once it has an epoch. */
const isReady = async (run: Transactions, producer: KafkaProducer): Promise<boolean> => {
  while (!producer.isDead && !run.isOver) {
    await producer.caller.sleep(THINK_MS_MAX);
    if (run.topics.exist && !run.isIdle && (await producer.prepare())) return true;
  }
  return false;
};

/** Writes a new key to `balances`, in the partition that it has by this count. */
export const sendBalance = (
  run: Transactions,
  producer: KafkaProducer,
  attempt: Attempt,
  count = run.topics.countOf(BALANCES),
): Promise<void> => {
  const value = run.whole.valueIn(attempt);
  return producer.send({ topic: BALANCES, partition: partitionOf(Buffer.from(value), count) }, [{ key: value, value }]);
};

export const sendPayments = (run: Transactions, producer: KafkaProducer, attempt: Attempt, rng: Rng): Promise<void> => {
  const records = Array.from({ length: 1 + randomBelow(rng, 2) }, () => ({
    key: 'k',
    value: run.whole.valueIn(attempt),
  }));
  return producer.send({ topic: PAYMENTS, partition: randomBelow(rng, PAYMENT_PARTITIONS) }, records);
};

/** Writes a few batches in each transaction. */
export const pay: Application = async (run, producer, rng) => {
  while (await isReady(run, producer)) {
    const count = run.topics.countOf(BALANCES);
    await producer.transact(async (attempt) => {
      for (let left = 1 + randomBelow(rng, 4); left > 0; left--)
        await (randomChance(rng, 0.5)
          ? sendBalance(run, producer, attempt, count)
          : sendPayments(run, producer, attempt, rng));
    });
  }
};

/** Copies each payment exactly once as a member of a group, as Kafka Streams does. It joins again after each failure. */
export const copy: Application = async (run, producer, rng) => {
  const { caller } = producer;
  const member = `${producer.transactionalId}.${rng.nextU32()}`;
  const work = async (): Promise<void> => {
    const { generation, partitions } = await caller.retried(async ({ groups }) =>
      (await groups.membersOf(SYSTEM_USER, COPIERS)).join({ ...JOIN, ...(run.isPatient && PATIENT), member }),
    );
    const places = await takeOver(
      run,
      producer,
      partitions.map(({ partition }) => partition),
    );
    while (await isReady(run, producer)) {
      await caller.any(async ({ groups }) =>
        (await groups.membersOf(SYSTEM_USER, COPIERS)).heartbeat({ group: COPIERS, member, generation }),
      );
      for (const [i, place] of places.entries()) {
        const { records, nextOffset } = await run.reader.page(
          caller,
          { topic: PAYMENTS, ...place },
          asOffset(place.offset),
        );
        if (records.length === 0) continue;
        places[i] = { ...place, offset: nextOffset };
        const isCommitted = await producer.transact(async (attempt) => {
          const copies = records.map(({ value }) => ({
            key: 'k',
            value: run.whole.valueIn(attempt, `of ${String(value)}`),
          }));
          await producer.send({ topic: COPIES, partition: 0 }, copies);
          const offsets = [{ ...places[i], metadata: attempt.name }];
          await producer.sendOffsets({
            group: COPIERS,
            member: { memberId: member, instanceId: null, generation },
            offsets,
          });
        });
        if (!isCommitted || !(await producer.prepare())) return;
      }
    }
  };
  while (await isReady(run, producer)) await work().catch(orNull);
};

/** Reads the stable offsets of the partitions, and then the end of `copies` for `read_uncommitted`. */
const takeOver = async (
  run: Transactions,
  { caller }: KafkaProducer,
  partitions: readonly number[],
): Promise<CommittedOffset[]> => {
  const { id: topicId } = await caller.retried(({ topics }) => topics.topic(PAYMENTS));
  const committed = await caller.retried(async ({ transactions, groups }) => {
    const pending = await transactions.producers.pendingOffsets(COPIERS);
    if (pending.some(({ partition }) => partitions.includes(partition)))
      throw new TidelineError('transaction-open', 'the offsets are not stable');
    return groups.store.offsets(COPIERS);
  });
  const end = await caller.retried(({ records }) =>
    records.latestMarked(SYSTEM_USER, { topic: COPIES, partition: 0 }, { hasOpen: true }),
  );
  run.copies.tookOver(committed, end);
  return partitions.map(
    (partition) =>
      committed.find((each) => each.partition === partition) ?? { topicId, partition, offset: 1, metadata: '' },
  );
};
