import { Type } from 'typebox';
import type { GatewayLimits } from '../service/gateway-options.js';
import { recordOfJson } from '../service/records/record-json.js';
import type { TopicWrite, TransactionRequest } from '../transactions/transaction-request.js';
import { recordsOf } from './records-body.js';
import { parameters, type Given } from './request-schema.js';
import { conditionMembers, keyConditionOf } from './requests.js';

const topic = Type.String({ minLength: 1, description: 'Name of a topic' });
const wholeNumber = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER });
/** A misspelled member must not be ignored. */
const CLOSED = { additionalProperties: false };

export const consumedSchema = Type.Optional(
  parameters(
    { group: Type.String(), topic, partition: wholeNumber, offset: wholeNumber },
    {
      ...CLOSED,
      description:
        'A record that a consumer group has handled. The transaction commits the offset after it, and is skipped if the group is past it. An offset beyond the end of the log is refused',
    },
  ),
);

/** The members of a transaction across topics, in REST and Nest TCP. */
export const transactionMembers = {
  conditions: Type.Optional(
    Type.Array(parameters({ topic, ...conditionMembers }, CLOSED), {
      description:
        'Conditions on one entry each; ifMatch and ifNoneMatch work like the If-Match and If-None-Match headers',
    }),
  ),
  commands: Type.Optional(
    Type.Array(parameters({ topic }), {
      description: 'Records in the format of POST /v1/topics/{topic}/records, each with its topic',
    }),
  ),
  consumed: consumedSchema,
  allOrNothing: Type.Optional(
    Type.Boolean({
      description:
        'If true, a command that fails on its entry rejects the transaction with its error, and nothing is written',
    }),
  ),
};

/** Converts the writes of any protocol's transaction, which may have none. @throws (rejects) as `recordsOf` */
export const topicWritesOf = async <Item extends { readonly topic: string }>(
  given: readonly Item[],
  recordOf: Parameters<typeof recordsOf<Item>>[1],
  limits: GatewayLimits,
): Promise<TopicWrite[]> =>
  given.length === 0
    ? []
    : (await recordsOf(given, recordOf, limits)).map((record, i) => ({ topic: given[i].topic, record }));

/** @throws (rejects) TidelineError `bad-request` · `key-too-large` · `record-too-large` */
export const transactionRequestOf = async (
  { conditions = [], commands = [], consumed, allOrNothing = false }: Given<typeof transactionMembers>,
  idempotencyKey: string | null,
  limits: GatewayLimits,
): Promise<TransactionRequest> => ({
  conditions: conditions.map((given) => ({ topic: given.topic, ...keyConditionOf(given, limits) })),
  writes: await topicWritesOf(commands, ({ topic: _topic, ...record }) => recordOfJson(record, limits), limits),
  consumed: consumed ?? null,
  idempotencyKey,
  retryForMs: null,
  allOrNothing,
});
