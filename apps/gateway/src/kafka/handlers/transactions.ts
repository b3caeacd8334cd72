import type { ProducerAt } from '#groups';
import { addOffsetsToTxn, addPartitionsToTxn, endTxn, txnOffsetCommit } from '#kafka';
import { TRANSACTIONAL_ID_BYTES_MAX, toTidelineError } from '#kernel';
import { KafkaError, errorNumberOf, isAskedAgain, transactionErrorNumberOf } from '../errors.js';
import { commitTopics } from './group-offsets.js';
import { handler, type AnyHandler, type KafkaCall } from './handler.js';

/** From this version on, TxnOffsetCommit and EndTxn follow the second protocol (KIP-890), in which each transaction has its own epoch. */
const SECOND_PROTOCOL_SINCE = 5;
/** From this version on, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn have an error number for a fenced producer. */
const FENCED_SINCE = 2;

/** Returns the error number of a call to the coordinator. These answers have no message, so the node logs what a number cannot say. */
export const refusalOf = (error: unknown, { server, clientId, version }: KafkaCall, fencedSince = FENCED_SINCE): number => {
  const number = transactionErrorNumberOf(error);
  if (number === KafkaError.invalidProducerEpoch) return version >= fencedSince ? KafkaError.producerFenced : number;
  const { code, message } = toTidelineError(error);
  if (!isAskedAgain(number) || code === 'storage-full') server.noteRefusal(clientId, message);
  return number;
};

/** Runs a producer's request in its turn, and returns the error number. @throws as `ProducerTurns.take` */
const inTurn = (producer: ProducerAt, call: KafkaCall, task: () => Promise<unknown>): Promise<number> | number => {
  const { server, client } = call;
  try {
    server.transactionalIds.allow(client.user, producer.transactionalId);
  } catch (error) {
    return refusalOf(error, call);
  }
  if (producer.transactionalId.length > TRANSACTIONAL_ID_BYTES_MAX) return KafkaError.invalidProducerIdMapping;
  return server.producerTurns.take(producer, client.number, task).then(
    () => KafkaError.none,
    (error: unknown) => refusalOf(error, call),
  );
};

/** As in Kafka, no partition is added if one is refused. */
const addPartitionsHandler = handler({
  api: addPartitionsToTxn,
  async answer({ topics, ...producer }, call) {
    const { server, client } = call;
    const asked = topics.flatMap(({ name: topic, partitions }) => partitions.map((partition) => ({ topic, partition })));
    const refusals = new Map<string, number>();
    const errorCode = await inTurn(producer, call, async () => {
      const found = await Promise.all(
        asked.map((each) =>
          server.transactionalIds.placeOf(client.user, each).catch((error: unknown) => {
            refusals.set(`${each.topic}/${each.partition}`, partitionRefusalOf(error, call));
            return [];
          }),
        ),
      );
      if (refusals.size > 0) return;
      await server.services.transactions.producers.addPartitions({ ...producer, partitions: found.flat() });
    });
    const ofOthers = refusals.size > 0 ? KafkaError.operationNotAttempted : errorCode;
    return {
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map((partition) => ({
          partition,
          errorCode: refusals.get(`${name}/${partition}`) ?? ofOthers,
        })),
      })),
    };
  },
});

const partitionRefusalOf = (error: unknown, call: KafkaCall): number =>
  errorNumberOf(error) === KafkaError.topicAuthorizationFailed ? errorNumberOf(error) : refusalOf(error, call);

const addOffsetsHandler = handler({
  api: addOffsetsToTxn,
  answer: async ({ groupId, ...producer }, call) => ({
    errorCode: await inTurn(producer, call, async () => {
      const { groups, transactions } = call.server.services;
      groups.allow(call.client.user, groupId);
      await transactions.producers.addGroup(producer);
    }),
  }),
});

/** It takes no turn, because librdkafka sends it on another connection than the producer's other requests. */
const commitOffsetsHandler = handler({
  api: txnOffsetCommit,
  async answer({ groupId: group, generationId: generation, memberId, groupInstanceId, topics, ...producer }, call) {
    const { server, client, version } = call;
    const member = { memberId, instanceId: groupInstanceId, generation };
    const addsGroup = version >= SECOND_PROTOCOL_SINCE;
    const answered = await commitTopics(topics, call, async (offsets) => {
      try {
        server.transactionalIds.allow(client.user, producer.transactionalId);
        server.services.groups.allow(client.user, group);
        await server.services.transactions.producers.commitOffsets({ ...producer, group, offsets, member, addsGroup });
        return KafkaError.none;
      } catch (error) {
        const number = refusalOf(error, call, Infinity);
        // Clients of the first protocol do not expect that number here.
        return number === KafkaError.concurrentTransactions ? KafkaError.coordinatorLoadInProgress : number;
      }
    });
    return { topics: answered };
  },
});

const endHandler = handler({
  api: endTxn,
  async answer({ commits, ...producer }, call) {
    const { server, client, version } = call;
    const end = (raisesEpoch: boolean) =>
      server.services.transactions.producers.end({ ...producer, commits, raisesEpoch });
    if (version < SECOND_PROTOCOL_SINCE) return { errorCode: await inTurn(producer, call, () => end(false)) };
    try {
      server.transactionalIds.allow(client.user, producer.transactionalId);
      return { errorCode: KafkaError.none, ...(await end(true)) };
    } catch (error) {
      return { errorCode: refusalOf(error, call) };
    }
  },
});

export const TRANSACTION_HANDLERS: readonly AnyHandler[] = [
  addPartitionsHandler,
  addOffsetsHandler,
  commitOffsetsHandler,
  endHandler,
];
