import { apiVersions, type ResponseOf } from '#kafka';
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

const versionsHandler = handler({
  api: apiVersions,
  answer({ clientSoftwareName }, { client }) {
    client.software = clientSoftwareName;
    return versionsAnswer(KafkaError.none);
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
  ].map((each: AnyHandler) => [each.api.key, each]),
);

/** Builds the ApiVersions response. A request of an unknown version gets it with an error in version 0, which every client reads. */
export const versionsAnswer = (errorCode: number): ResponseOf<typeof apiVersions> => ({
  errorCode,
  apiKeys: [...HANDLER_TABLE.values()].map(({ api, offeredFrom }) => ({
    apiKey: api.key,
    minVersion: offeredFrom ?? api.versions[0],
    maxVersion: api.versions[1],
  })),
  throttleTimeMs: 0,
});
