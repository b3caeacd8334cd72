import { TidelineError, toTidelineError, type LogTime, type Offset } from '#kernel';
import {
  produce,
  readBatches,
  type KafkaBatch,
  type RequestOf,
  type SkimmedProduce,
  type WrittenResponseOf,
} from '#kafka';
import { checkPartition } from '#view-reads';
import { compresses, usesAppendTime } from '../config-table.js';
import { KafkaError, KafkaRefusal, NO_TRANSACTIONS, errorNumberOf } from '../errors.js';
import { producedBatch } from '../produced-batch.js';
import { unpackRecords } from '../unpacked-records.js';
import { handler, type KafkaCall } from './handler.js';

type PartitionRecords = RequestOf<typeof produce>['topics'][number]['partitions'][number];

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

export const produceHandler = handler({
  api: produce,
  // librdkafka 2.0 compresses records only if the broker advertises version 0.
  offeredFrom: 0,
  sharesConnection: 'with-all',
  async answer({ acks, topics }, call) {
    const answered = topics.map(async ({ name, partitions }) => ({
      name,
      partitions: await Promise.all(partitions.map((partition) => appendPartition(name, partition, acks, call))),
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
  { index, records }: PartitionRecords,
  acks: number,
  call: KafkaCall,
): Promise<PartitionAnswer> => {
  try {
    if (!VALID_ACKS.includes(acks)) throw new KafkaRefusal(KafkaError.invalidRequiredAcks, 'acks is 0, 1 or all');
    // Appends begin in request order, so that pipelined records reach the log in the order in which they were sent.
    const { appends, isAppendTime } = await call.client.inOrder(() => beginAppends(topic, index, records, call));
    const start = call.server.logStarts.of({ topic, partition: index });
    const [{ firstOffset: baseOffset, logTime }] = await Promise.all(appends);
    const logAppendTimeMs = isAppendTime ? logTime : -1;
    return { index, errorCode: KafkaError.none, baseOffset, logAppendTimeMs, logStartOffset: await start };
  } catch (thrown) {
    const error = toTidelineError(thrown);
    const number = errorNumberOf(error);
    const errorCode = number === KafkaError.invalidRequest ? KafkaError.invalidRecord : number;
    return { index, errorCode, baseOffset: -1, errorMessage: error.message };
  }
};

interface BegunAppends {
  readonly appends: readonly Promise<{ readonly firstOffset: Offset; readonly logTime: LogTime }>[];
  readonly isAppendTime: boolean;
}

/** Resolves when the appends have begun, which fixes their order in the log. */
const beginAppends = async (
  name: string,
  partition: number,
  records: Buffer | null,
  { server, client, clientId }: KafkaCall,
): Promise<BegunAppends> => {
  const { topics, limits, memory, misplacedKeys, producers, schemas, time } = server.services;
  const batches = [...readBatches(records ?? NO_BYTES)];
  if (batches.length === 0) throw new TidelineError('bad-request', 'no whole batch of records');
  client.user.allowSome('write', name);
  const topic = topics.known(name) ?? (await topics.topic(name));
  checkPartition(topic, partition);
  batches.forEach(assertPlain);
  const unpacked = await unpackRecords(batches, memory);
  const target = { topic: name, partition };
  let appends: BegunAppends['appends'] = [];
  try {
    const decoded = batches.map((batch, i) => {
      const given = unpacked.records[i];
      misplacedKeys.checkProduced(topic, partition, given, clientId);
      return { batch, ...producedBatch(batch, given, { topic, limits, nowMs: time.clock.wallMs() }) };
    });
    for (const { records: given } of decoded) schemas.checkProduced(topic, partition, given);
    appends = decoded.map(({ batch, records: given, createTime }) => {
      const { producerId, producerEpoch: epoch, baseSequence: firstNumber } = batch;
      const packs = compresses(topic, batch.codec !== 'none');
      if (producerId < 0) return producers.appendPlain(client.user, target, given, packs);
      return producers.append(client.user, target, given, { producerId, epoch, firstNumber, createTime, packs });
    });
    return { isAppendTime: usesAppendTime(topic), appends };
  } finally {
    void Promise.allSettled(appends).then(unpacked.release);
  }
};

const NO_BYTES = Buffer.alloc(0);

const assertPlain = ({ isTransactional, isControl }: KafkaBatch): void => {
  if (isTransactional || isControl) throw new TidelineError('bad-request', NO_TRANSACTIONS);
};
