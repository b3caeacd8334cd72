import { apiVersions, type WrittenResponseOf } from '#kafka';
import { LEVEL_OF } from '#kernel';
import { KafkaError } from '../errors.js';
import { ADMINISTRATION_HANDLERS } from './administration.js';
import { CLUSTER_HANDLERS } from './cluster.js';
import { CONFIG_HANDLERS } from './configs.js';
import { createPartitionsHandler } from './create-partitions.js';
import { createTopicsHandler } from './create-topics.js';
import { deleteTopicsHandler } from './delete-topics.js';
import { fetchHandler } from './fetch.js';
import { findCoordinatorHandler } from './find-coordinator.js';
import { deleteGroupsHandler, describeGroupsHandler, listGroupsHandler } from './group-administration.js';
import { heartbeatHandler, joinGroupHandler, leaveGroupHandler, syncGroupHandler } from './group-members.js';
import { offsetCommitHandler, offsetDeleteHandler, offsetFetchHandler } from './group-offsets.js';
import { handler, type AnyHandler } from './handler.js';
import { listOffsetsHandler } from './list-offsets.js';
import { metadataHandler } from './metadata.js';
import { produceHandler } from './produce.js';
import { producerIdHandler } from './producer-id.js';
import { SASL_HANDLERS } from './sasl.js';
import { describeTransactionsHandler, listTransactionsHandler } from './transaction-administration.js';
import { TRANSACTION_HANDLERS } from './transactions.js';

/** Clients use the second protocol of transactions (KIP-890) if a broker announces this feature. The highest epoch counts among brokers. */
const TRANSACTION_FEATURES = {
  supportedFeatures: [{ name: 'transaction.version', minVersion: 1, maxVersion: 2 }],
  finalizedFeaturesEpoch: LEVEL_OF.transactions,
  finalizedFeatures: [{ name: 'transaction.version', minVersion: 2, maxVersion: 2 }],
};

const versionsHandler = handler({
  api: apiVersions,
  answer({ clientSoftwareName }, { server, client }) {
    client.software = clientSoftwareName;
    return { ...versionsAnswer(KafkaError.none), ...(server.services.transactions.isOffered && TRANSACTION_FEATURES) };
  },
});

/** Handlers of requests, by the key of their API. */
export const HANDLER_TABLE: ReadonlyMap<number, AnyHandler> = new Map(
  [
    versionsHandler,
    produceHandler,
    producerIdHandler,
    fetchHandler,
    listOffsetsHandler,
    metadataHandler,
    createTopicsHandler,
    createPartitionsHandler,
    deleteTopicsHandler,
    ...CONFIG_HANDLERS,
    ...CLUSTER_HANDLERS,
    ...ADMINISTRATION_HANDLERS,
    ...SASL_HANDLERS,
    findCoordinatorHandler,
    joinGroupHandler,
    syncGroupHandler,
    heartbeatHandler,
    leaveGroupHandler,
    offsetCommitHandler,
    offsetFetchHandler,
    offsetDeleteHandler,
    describeGroupsHandler,
    listGroupsHandler,
    deleteGroupsHandler,
    ...TRANSACTION_HANDLERS,
    describeTransactionsHandler,
    listTransactionsHandler,
  ].map((each: AnyHandler) => [each.api.key, each]),
);

/** Builds the ApiVersions response. A request of an unknown version gets it with an error in version 0, which every client reads. */
export const versionsAnswer = (errorCode: number): WrittenResponseOf<typeof apiVersions> => ({
  errorCode,
  apiKeys: [...HANDLER_TABLE.values()].map(({ api, offeredFrom }) => ({
    apiKey: api.key,
    minVersion: offeredFrom ?? api.versions[0],
    maxVersion: api.versions[1],
  })),
  throttleTimeMs: 0,
});
