import { NO_NODE, isReservedName, TRANSACTIONAL_ID_MIN } from '#kernel';
import {
  HIGH_WATERMARK,
  alterPartitionReassignments,
  deleteRecords,
  describeAcls,
  describeProducers,
  electLeaders,
  listPartitionReassignments,
} from '#kafka';
import type { PlacedTransaction, Target } from '#command-log';
import { checkPartition } from '#view-reads';
import { KafkaError, errorNumberOf, rejectionOf, type Rejection } from '../errors.js';
import { kafkaBoundOf } from '../log-starts.js';
import { handler, type AnyHandler, type KafkaCall } from './handler.js';
import { oncePerName } from './repeated-names.js';
import { byPartition } from './by-partition.js';

const SUCCESS = { errorCode: KafkaError.none, errorMessage: null };

const deleteRecordsHandler = handler({
  api: deleteRecords,
  answer: async ({ topics }, { server, client }) => ({
    topics: await byPartition(topics, async (topic, { partition, offset }) => {
      try {
        const before = offset === HIGH_WATERMARK ? null : offset;
        const start = await server.services.deletion.deleteWithEntries(client.user, { topic, partition }, before);
        return { partition, lowWatermark: kafkaBoundOf(start), errorCode: KafkaError.none };
      } catch (error) {
        const number = errorNumberOf(error);
        const errorCode = number === KafkaError.invalidRequest ? KafkaError.policyViolation : number;
        return { partition, lowWatermark: -1, errorCode };
      }
    }),
  }),
});

/** Tools know this answer from a Kafka without an authorizer, and then hide their pages of ACLs. */
const aclsHandler = handler({
  api: describeAcls,
  answer: () => ({
    errorCode: KafkaError.securityDisabled,
    errorMessage: 'Tideline has no ACLs: tideline user list shows its users and their rights',
    resources: [],
  }),
});

const electionOf = async (target: Target, { server, client }: KafkaCall): Promise<Rejection> => {
  const { topics } = server.services;
  try {
    client.user.allowAll('admin', target.topic);
    checkPartition(await topics.topic(target.topic), target.partition);
    return topics.leaderOf(target).node === NO_NODE
      ? { errorCode: KafkaError.eligibleLeadersNotAvailable, errorMessage: 'a leader needs a majority of the replicas' }
      : { errorCode: KafkaError.electionNotNeeded, errorMessage: 'the cluster balances its leaders by itself' };
  } catch (error) {
    return rejectionOf(error);
  }
};

/** Metadata names the leader as the preferred replica, and Raft knows no unclean election, so there is never anything to do. */
const electionsHandler = handler({
  api: electLeaders,
  async answer({ topics: asked }, call) {
    const elect = async (topic: string, partition: number) => ({
      partition,
      ...(await electionOf({ topic, partition }, call)),
    });
    if (asked !== null) return { topics: await byPartition(asked, elect) };
    try {
      const { topics } = call.server.services;
      // A request for all partitions is answered only for those without a leader. Kafka also leaves out the others.
      const leaderless = (await topics.describe(call.client.user)).topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions
          .map(({ partition }) => partition)
          .filter((partition) => topics.leaderOf({ topic: name, partition }).node === NO_NODE),
      }));
      return { topics: await byPartition(leaderless, elect) };
    } catch (error) {
      return { errorCode: errorNumberOf(error), topics: [] };
    }
  },
});

const NOT_REASSIGNED: Rejection = {
  errorCode: KafkaError.invalidReplicaAssignment,
  errorMessage: 'the cluster places replicas by itself; tideline topic alter --replicas changes their number',
};
const NOTHING_TO_CANCEL: Rejection = {
  errorCode: KafkaError.noReassignmentInProgress,
  errorMessage: "there is no client's reassignment, and the cluster's own moves cannot be cancelled",
};

/** Refuses each partition with the reason, where a client would otherwise report only an unknown call. */
const reassignHandler = handler({
  api: alterPartitionReassignments,
  answer: async ({ topics }, { server, client }) => ({
    ...SUCCESS,
    topics: await byPartition(topics, async (topic, { partition, replicas }) => {
      try {
        client.user.allowAll('admin', topic);
        checkPartition(await server.services.topics.topic(topic), partition);
        return { partition, ...(replicas === null ? NOTHING_TO_CANCEL : NOT_REASSIGNED) };
      } catch (error) {
        return { partition, ...rejectionOf(error) };
      }
    }),
  }),
});

/** Lists the moves of replicas that the cluster has begun. */
const reassignmentsHandler = handler({
  api: listPartitionReassignments,
  async answer({ topics: asked }, { server, client }) {
    try {
      const { moves, topics } = await server.services.administration
        .cluster(client.user, 'monitor')
        .controller.status();
      const isWanted = (topic: string, partition: number): boolean =>
        asked?.some(({ name, partitions }) => name === topic && partitions.includes(partition)) ??
        !isReservedName(topic);
      const moving = topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.flatMap(({ partition, replicas }) => {
          const own = moves.filter((move) => move.topic === name && move.partition === partition);
          if (own.length === 0 || !isWanted(name, partition)) return [];
          const adding = own.flatMap(({ to }) => to ?? []);
          const removing = own.flatMap(({ from }) => from ?? []);
          return [{ partition, replicas: [...new Set([...replicas, ...adding])], adding, removing }];
        }),
      }));
      return { ...SUCCESS, topics: moving.filter(({ partitions }) => partitions.length > 0) };
    } catch (error) {
      return { ...rejectionOf(error), topics: [] };
    }
  },
});

const producersHandler = handler({
  api: describeProducers,
  async answer({ topics }, { server, client }) {
    const { administration, transactions } = server.services;
    let open: Promise<readonly PlacedTransaction[]> | undefined;
    const describe = async (topic: string, partition: number) => {
      const producers = await administration.producers(client.user, { topic, partition });
      if (producers.every(({ producerId }) => producerId < TRANSACTIONAL_ID_MIN)) return producers;
      const here = (await (open ??= transactions.openInLogs())).filter(
        (each) => each.topic === topic && each.partition === partition && each.firstOffset > 0,
      );
      const firstOffsets = new Map(here.map(({ producerId, firstOffset }) => [producerId, firstOffset]));
      return producers.map((each) => ({ ...each, transactionStartOffset: firstOffsets.get(each.producerId) }));
    };
    const described = oncePerName((topic: string) => oncePerName((partition: number) => describe(topic, partition)));
    return {
      topics: await byPartition(topics, async (topic, partition) => {
        try {
          return { partition, ...SUCCESS, producers: await described(topic)(partition) };
        } catch (error) {
          return { partition, ...rejectionOf(error), producers: [] };
        }
      }),
    };
  },
});

export const ADMINISTRATION_HANDLERS: readonly AnyHandler[] = [
  deleteRecordsHandler,
  aclsHandler,
  electionsHandler,
  reassignHandler,
  reassignmentsHandler,
  producersHandler,
];
