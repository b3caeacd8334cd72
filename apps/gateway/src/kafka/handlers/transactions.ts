import type { CommittedOffset, ProducerAt, ProducerEpoch } from '#groups';
import { addOffsetsToTxn, addPartitionsToTxn, endTxn, txnOffsetCommit } from '#kafka';
import { mapInTurns, TRANSACTIONAL_ID_BYTES_MAX, toTidelineError } from '#kernel';
import { KafkaError, errorNumberOf, transactionErrorNumberOf } from '../errors.js';
import type { Turn } from '../producer-turns.js';
import { commitTopics } from './group-offsets.js';
import { handler, type AnyHandler, type KafkaCall } from './handler.js';

/** From this version on, TxnOffsetCommit and EndTxn follow the second protocol (KIP-890), in which each transaction has its own epoch. */
const SECOND_PROTOCOL_SINCE = 5;
/** From this version on, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn have an error number for a fenced producer. */
const FENCED_SINCE = 2;
/** From this version on, TxnOffsetCommit has an error number after which the producer can abort and go on. */
const ABORTABLE_SINCE = 4;

/** The error numbers that do not tell a client the reason. */
const UNEXPLAINED: ReadonlySet<number> = new Set([
  KafkaError.policyViolation,
  KafkaError.invalidRequest,
  KafkaError.invalidTransactionTimeout,
  KafkaError.unsupportedVersion,
  KafkaError.unknownServerError,
]);

/** Returns the error number of a call to the coordinator. These answers have no message, so the node logs what a number cannot say. */
export const refusalOf = (
  error: unknown,
  { server, clientId, version }: KafkaCall,
  fencedSince = FENCED_SINCE,
): number => {
  const number = transactionErrorNumberOf(error);
  if (number === KafkaError.invalidProducerEpoch) return version >= fencedSince ? KafkaError.producerFenced : number;
  const { code, message } = toTidelineError(error);
  if (UNEXPLAINED.has(number) || code === 'storage-full') server.noteRefusal(clientId, message);
  return number;
};

/** Runs a producer's request in its turn, and returns the error number. `lane` is null under the second protocol. @throws as `ProducerTurns.take` */
const inTurn = (
  producer: ProducerAt,
  lane: Turn['lane'] | null,
  call: KafkaCall,
  task: () => Promise<unknown>,
): Promise<number> | number => {
  const { server, client } = call;
  const refused = (error: unknown): number => refusalOf(error, call);
  try {
    server.transactionalIds.allow(client.user, producer.transactionalId);
  } catch (error) {
    return refused(error);
  }
  if (producer.transactionalId.length > TRANSACTIONAL_ID_BYTES_MAX) return KafkaError.invalidProducerIdMapping;
  const done = lane === null ? task() : server.producerTurns.take(producer, { lane, connection: client.number }, task);
  return done.then(() => KafkaError.none, refused);
};

/** If one partition is refused, none is added. Kafka does the same. */
const addPartitionsHandler = handler({
  api: addPartitionsToTxn,
  async answer({ topics, ...producer }, call) {
    const { server, client } = call;
    const asked = topics.flatMap(({ name: topic, partitions }) =>
      partitions.map((partition) => ({ topic, partition })),
    );
    const refusals = new Map<string, number>();
    const errorCode = await inTurn(producer, 'steps', call, async () => {
      const found = await mapInTurns(asked, (each) =>
        server.transactionalIds.placeOf(client.user, each).catch((error: unknown) => {
          refusals.set(`${each.topic}/${each.partition}`, partitionRefusalOf(error, call));
          return [];
        }),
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
    errorCode: await inTurn(producer, 'steps', call, async () => {
      const { groups, transactions } = call.server.services;
      groups.allow(call.client.user, groupId);
      await transactions.producers.addGroup({ ...producer, group: groupId });
    }),
  }),
});

const commitOffsetsHandler = handler({
  api: txnOffsetCommit,
  answer: async (
    { groupId: group, generationId: generation, memberId, groupInstanceId, topics, ...producer },
    call,
  ) => {
    const { groups, transactions } = call.server.services;
    const member = { memberId, instanceId: groupInstanceId, generation };
    const addsGroup = call.version >= SECOND_PROTOCOL_SINCE;
    const commit = async (offsets: readonly CommittedOffset[]): Promise<number> => {
      const number = await inTurn(producer, addsGroup ? null : 'offsets', call, async () => {
        groups.allow(call.client.user, group);
        await transactions.producers.commitOffsets({ ...producer, group, offsets, member, addsGroup });
      });
      if (number === KafkaError.invalidTxnState && call.version >= ABORTABLE_SINCE)
        return KafkaError.transactionAbortable;
      return OF_OFFSETS.get(number) ?? number;
    };
    return { topics: await commitTopics(topics, call, commit) };
  },
});

/** Older clients do not expect these numbers in the answer to TxnOffsetCommit, and Kafka sends the others instead. */
const OF_OFFSETS: ReadonlyMap<number, number> = new Map([
  [KafkaError.concurrentTransactions, KafkaError.coordinatorLoadInProgress],
  [KafkaError.producerFenced, KafkaError.invalidProducerEpoch],
]);

const endHandler = handler({
  api: endTxn,
  async answer({ commits, ...producer }, call) {
    const raisesEpoch = call.version >= SECOND_PROTOCOL_SINCE;
    let next: Partial<ProducerEpoch> = {};
    const errorCode = await inTurn(producer, raisesEpoch ? null : 'steps', call, async () => {
      next = await call.server.services.transactions.producers.end({ ...producer, commits, raisesEpoch });
    });
    return { errorCode, ...next };
  },
});

export const TRANSACTION_HANDLERS: readonly AnyHandler[] = [
  addPartitionsHandler,
  addOffsetsHandler,
  commitOffsetsHandler,
  endHandler,
];
