import { toTidelineError, logTimeNow, type LogTime, type Offset } from '#kernel';
import { produce, type KafkaBatch, type SkimmedProduce, type WrittenResponseOf } from '#kafka';
import type { Target } from '#command-log';
import { checkPartition } from '#view-reads';
import { compresses, usesAppendTime } from '../config-table.js';
import { KafkaError, KafkaRefusal, errorNumberOf } from '../errors.js';
import { producedBatch } from '../produced-batch.js';
import { unpackRecords } from '../unpacked-records.js';
import { handler, type KafkaCall } from './handler.js';
import {
  ADDS_PARTITIONS_SINCE,
  ProducedTransaction,
  batchesOf,
  type PartitionRecords,
} from './produced-transaction.js';

interface PartitionAnswer {
  readonly index: number;
  readonly errorCode: number;
  readonly baseOffset: number;
  readonly logAppendTimeMs?: number;
  readonly logStartOffset?: number;
  readonly errorMessage?: string;
}

/** The `acks` value with which a client expects no answer. */
const NO_ACKS = 0;
const VALID_ACKS = [-1, NO_ACKS, 1];
/** From this version on, Produce has an error number after which the producer can abort and go on. */
const ABORTABLE_SINCE = 11;

export const produceHandler = handler({
  api: produce,
  // librdkafka 2.0 compresses records only if the broker advertises version 0.
  offeredFrom: 0,
  sharesConnection: 'with-all',
  async answer({ transactionalId, acks, topics }, call) {
    const transaction = transactionalId === null ? null : new ProducedTransaction(transactionalId, topics, call);
    const answered = topics.map(async ({ name, partitions }) => ({
      name,
      partitions: await Promise.all(
        partitions.map((partition) => appendPartition(name, partition, { acks, transaction }, call)),
      ),
    }));
    const answer = { topics: await Promise.all(answered) };
    return acks === NO_ACKS ? null : answer;
  },
});

/** Returns the answer to a request that exceeds `bytesMax`, or null if the client expects none. */
export const tooLargeAnswer = (
  { acks, topics }: SkimmedProduce,
  bytesMax: number,
): WrittenResponseOf<typeof produce> | null => {
  const errorMessage = `the request has more than ${bytesMax} bytes (--request-bytes-max)`;
  const refusal = { errorCode: KafkaError.messageTooLarge, baseOffset: -1, errorMessage };
  const answered = topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map((index) => ({ index, ...refusal })),
  }));
  return acks === NO_ACKS ? null : { topics: answered };
};

const appendPartition = async (
  topic: string,
  records: PartitionRecords,
  { acks, transaction }: { readonly acks: number; readonly transaction: ProducedTransaction | null },
  call: KafkaCall,
): Promise<PartitionAnswer> => {
  const { index } = records;
  const target = { topic, partition: index };
  try {
    if (!VALID_ACKS.includes(acks)) throw new KafkaRefusal(KafkaError.invalidRequiredAcks, 'acks is 0, 1 or all');
    // Appends begin in request order, so that pipelined records reach the log in the order in which they were sent.
    const { appends, isAppendTime } = await call.client.inOrder(() =>
      transaction === null
        ? beginAppends(target, batchesOf(records), call)
        : transaction.batchesOf(records).then((batches) => beginAppends(target, batches, call)),
    );
    const start = call.server.logStarts.of(target);
    const [{ firstOffset: baseOffset, logTime }] = await Promise.all(appends);
    const logAppendTimeMs = isAppendTime ? logTime : -1;
    return { index, errorCode: KafkaError.none, baseOffset, logAppendTimeMs, logStartOffset: await start };
  } catch (thrown) {
    const error = toTidelineError(thrown);
    return { index, errorCode: produceErrorNumberOf(error, call), baseOffset: -1, errorMessage: error.message };
  }
};

const produceErrorNumberOf = (error: unknown, { version }: KafkaCall): number => {
  const number = errorNumberOf(error);
  if (number === KafkaError.invalidRequest) return KafkaError.invalidRecord;
  // The first batch, which adds the partition, has failed. The producer sends it again, and then this one.
  if (number === KafkaError.invalidTxnState && version >= ADDS_PARTITIONS_SINCE) return KafkaError.outOfOrderSequence;
  return number === KafkaError.invalidTxnState && version >= ABORTABLE_SINCE ? KafkaError.transactionAbortable : number;
};

interface BegunAppends {
  readonly appends: readonly Promise<{ readonly firstOffset: Offset; readonly logTime: LogTime }>[];
  readonly isAppendTime: boolean;
}

/** Resolves when the appends have begun, which fixes their order in the log. */
const beginAppends = async (
  target: Target,
  batches: readonly KafkaBatch[],
  { server, client, clientId }: KafkaCall,
): Promise<BegunAppends> => {
  const { topics, limits, memory, admission, producers, time } = server.services;
  const { topic: name, partition } = target;
  client.user.allowSome('write', name);
  const topic = topics.known(name) ?? (await topics.topic(name));
  checkPartition(topic, partition);
  const unpacked = await unpackRecords(batches, memory);
  let appends: BegunAppends['appends'] = [];
  try {
    const decoded = batches.map((batch, i) => {
      const nowMs = logTimeNow(time.clock);
      const { records, createTime } = producedBatch(batch, unpacked.records[i], { topic, limits, nowMs });
      return { batch, createTime, records: admission.admitProduced(client.user, topic, partition, records, clientId) };
    });
    appends = decoded.map(({ batch, records: given, createTime }) => {
      const { producerId, producerEpoch: epoch, baseSequence: firstNumber } = batch;
      const packs = compresses(topic, batch.codec !== 'none');
      if (producerId < 0) return producers.appendPlain(target, given, packs);
      return producers.append(target, given, { producerId, epoch, firstNumber, createTime, packs });
    });
    return { isAppendTime: usesAppendTime(topic), appends };
  } finally {
    void Promise.allSettled(appends).then(unpacked.release);
  }
};
