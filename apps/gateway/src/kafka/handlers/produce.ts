import { TidelineError, toTidelineError, type Offset } from '#kernel';
import { produce, readBatches, recordsOf, type KafkaBatch, type RequestOf } from '#kafka';
import { checkPartition } from '../../service/topic-directory.js';
import { KafkaError, errorNumberOf } from '../errors.js';
import { fromKafka } from '../records.js';
import { handler, type KafkaCall } from './handler.js';

type PartitionRecords = RequestOf<typeof produce>['topics'][number]['partitions'][number];

interface PartitionAnswer {
  readonly index: number;
  readonly errorCode: number;
  readonly baseOffset: number;
  readonly errorMessage?: string;
}

/** The `acks` value with which a client expects no answer. */
const NO_ACKS = 0;

export const produceHandler = handler({
  api: produce,
  // librdkafka 2.0 compresses records only if the broker advertises version 0.
  offeredFrom: 0,
  sharesConnection: 'with-all',
  async answer({ acks, topics }, call) {
    const answered = topics.map(async ({ name, partitions }) => ({
      name,
      partitions: await Promise.all(partitions.map((partition) => appendPartition(name, partition, call))),
    }));
    const answer = { topics: await Promise.all(answered) };
    return acks === NO_ACKS ? null : answer;
  },
});

const appendPartition = async (
  topic: string,
  { index, records }: PartitionRecords,
  call: KafkaCall,
): Promise<PartitionAnswer> => {
  try {
    // Appends begin in request order, so that pipelined records reach the log in the order in which they were sent.
    const { appends } = await call.client.inOrder(() => beginAppends(topic, index, records, call));
    const [first] = await Promise.all(appends);
    return { index, errorCode: KafkaError.none, baseOffset: first.firstOffset };
  } catch (thrown) {
    const error = toTidelineError(thrown);
    const errorCode = error.code === 'bad-request' ? KafkaError.invalidRecord : errorNumberOf(error);
    return { index, errorCode, baseOffset: -1, errorMessage: error.message };
  }
};

/** Resolves when the appends have begun, which fixes their order in the log. */
const beginAppends = async (
  name: string,
  partition: number,
  records: Buffer | null,
  { server, client, clientId }: KafkaCall,
): Promise<{ readonly appends: readonly Promise<{ readonly firstOffset: Offset }>[] }> => {
  const { topics, limits, writes, producers, time } = server.services;
  const batches = [...readBatches(records ?? NO_BYTES)];
  if (batches.length === 0) throw new TidelineError('bad-request', 'no whole batch of records');
  client.user.allowSome('write', name);
  const topic = topics.known(name) ?? (await topics.topic(name));
  checkPartition(topic, partition);
  const decoded = [];
  for (const batch of batches) {
    assertPlain(batch);
    const given = await recordsOf(batch);
    server.misplacedKeys.check(topic, partition, given, clientId);
    decoded.push({ batch, records: given.map((record) => fromKafka(record, limits)) });
  }
  const target = { topic: name, partition };
  return {
    appends: decoded.map(({ batch, records: given }) => {
      const { producerId, producerEpoch: epoch, baseSequence: firstNumber, baseTimestamp } = batch;
      if (producerId < 0) return writes.appendTo(client.user, target, given, false);
      const createTime = baseTimestamp < 0 ? time.clock.wallMs() : baseTimestamp;
      return producers.append(client.user, target, given, { producerId, epoch, firstNumber, createTime });
    }),
  };
};

const NO_BYTES = Buffer.alloc(0);

const assertPlain = ({ isTransactional, isControl }: KafkaBatch): void => {
  if (isTransactional || isControl) throw new TidelineError('bad-request', 'there are no transactions of Kafka here');
};
