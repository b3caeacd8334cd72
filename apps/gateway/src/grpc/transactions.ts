import { reject } from '../json/request-schema.js';
import { consumedSchema, topicWritesOf, transactionMembers } from '../json/transaction-body.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { checkIdempotencyKey } from '../service/writes/write-path.js';
import { keyConditionOf, writeFields, type GivenCondition } from './entries.js';
import { appliedMessage, listOf, messageCheck, recordOf, type GivenRecord } from './messages.js';
import { writing, type Methods } from './method.js';

/** The fields of a `ConsumedRecord` that a client need not send. */
const CONSUMED_DEFAULTS = { partition: 0, offset: 0 };

/** @throws TidelineError `bad-request` */
const withTopic = <Item extends { readonly topic?: string }>(item: Item): Item & { readonly topic: string } => ({
  ...item,
  topic: item.topic || reject('topic', 'is needed'),
});

export const transactionMethods = ({ transactor, limits }: ProtocolServices): Methods => {
  const check = messageCheck({
    conditions: listOf<{ readonly topic?: string; readonly condition?: GivenCondition }>(),
    commands: listOf<{ readonly topic?: string; readonly record?: GivenRecord }>(),
    consumed: consumedSchema,
    allOrNothing: transactionMembers.allOrNothing,
    idempotencyKey: writeFields.idempotencyKey,
  });
  return {
    Transact: writing(async ({ user }, { consumed, ...message }) => {
      const given = check({ ...message, consumed: consumed && { ...CONSUMED_DEFAULTS, ...consumed } });
      const { isSkipped, writes } = await transactor.run(user, {
        conditions: given.conditions
          .map(withTopic)
          .map(({ topic, condition = {} }) => ({ topic, ...keyConditionOf(condition, limits) })),
        writes: await topicWritesOf(
          given.commands.map(withTopic),
          ({ record }) => recordOf(record ?? reject('record', 'is needed'), limits),
          limits,
        ),
        consumed: given.consumed ?? null,
        idempotencyKey: checkIdempotencyKey(given.idempotencyKey, 'idempotencyKey'),
        retryForMs: null,
        allOrNothing: given.allOrNothing ?? false,
      });
      const results = writes.map(({ result, ...place }) => ({
        ...place,
        outcome: result === null ? { ok: true } : appliedMessage(result),
      }));
      return { skipped: isSkipped, results };
    }),
  };
};
