import { apiVersions, type ResponseOf } from '#kafka';
import { KafkaError } from '../errors.js';
import { CLUSTER_HANDLERS } from './cluster.js';
import { CONFIG_HANDLERS } from './configs.js';
import { DATA_HANDLERS } from './data.js';
import { GROUP_HANDLERS } from './groups.js';
import { handler, type AnyHandler } from './handler.js';
import { SASL_HANDLERS } from './sasl.js';
import { TOPIC_HANDLERS } from './topics.js';

const versionsHandler = handler({ api: apiVersions, answer: () => versionsAnswer(KafkaError.none) });

/** Handlers of requests, by the key of their API. */
export const HANDLER_TABLE: ReadonlyMap<number, AnyHandler> = new Map(
  [
    versionsHandler,
    ...DATA_HANDLERS,
    ...TOPIC_HANDLERS,
    ...CONFIG_HANDLERS,
    ...CLUSTER_HANDLERS,
    ...SASL_HANDLERS,
    ...GROUP_HANDLERS,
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
