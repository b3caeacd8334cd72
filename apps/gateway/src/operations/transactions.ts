import { Type } from 'typebox';
import { Transacted, array, boolean, integer, object } from '#api';
import { dataHeaders, json } from '../json/answer-schemas.js';
import { transactionToJson, outcomeToJson } from '../json/answers.js';
import { parameters } from '../json/request-schema.js';
import { conditionsSchema, transactionOf } from '../json/requests.js';
import { transactionMembers, transactionRequestOf } from '../json/transaction-body.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { operation } from './operation.js';

export const transactionOperations = ({ writes, transactor, limits }: ProtocolServices) => [
  operation({
    id: 'transactAcrossTopics',
    route: 'POST /v1/transactions',
    pattern: 'transact',
    summary:
      'Writes to any keys and topics atomically if all conditions hold; without commands it checks that they hold at one moment',
    description:
      'If a condition fails, nothing is written, and the 412 names its key. ' +
      'A command that fails on its entry has `ok: false`, and the others still apply, unless `allOrNothing` is set. A topic without a view takes no conditions.',
    body: parameters(transactionMembers),
    takes: ['idempotencyKey'],
    answers: {
      200: json('The place and result of each command; none if the transaction was skipped', Transacted),
    },
    run: async ({ idempotencyKey, ...body }, { user }) => ({
      json: outcomeToJson(await transactor.run(user, await transactionRequestOf(body, idempotencyKey, limits))),
    }),
  }),
  operation({
    id: 'transact',
    route: 'POST /v1/views/:view/transactions',
    pattern: 'transaction',
    summary: 'Runs several commands atomically if all conditions hold; all keys must be in the same partition',
    description:
      'Keys in several partitions give `cross-partition`. ' +
      'As in Redis, a command that fails reports its error, and the others still apply. ' +
      'A transaction holds up to 4,096 commands and 16 MiB, the limit of any request, since requests are held in memory several times.',
    body: parameters({
      conditions: conditionsSchema,
      commands: Type.Array(Type.Unknown(), {
        description: 'Records in the format of POST /v1/topics/{topic}/records; each needs a key',
      }),
    }),
    takes: ['idempotencyKey'],
    answers: {
      200: json(
        'The result of each command',
        object({ partition: integer, results: array(object({ ok: boolean })) }),
        dataHeaders,
      ),
    },
    run: async ({ view, idempotencyKey, ...body }, { user }) => {
      const answer = await writes.transaction(user, view, await transactionOf(body, limits), idempotencyKey);
      return { json: transactionToJson(answer), reflects: { ...answer, offset: answer.lastOffset } };
    },
  }),
];
