import { Type } from 'typebox';
import { array, boolean, dataHeaders, integer, json, object } from '../json/answer-schemas.js';
import { transactionToJson } from '../json/answers.js';
import { parameters } from '../json/request-schema.js';
import { conditionsSchema, transactionOf } from '../json/requests.js';
import type { GatewayServices } from '../service/gateway-services.js';
import { operation } from './operation.js';

export const transactionOperations = ({ writes, limits }: GatewayServices) => [
  operation({
    id: 'transact',
    route: 'POST /v1/views/:view/transactions',
    pattern: 'transaction',
    summary: 'Runs several commands atomically if all conditions hold; all keys must be in the same partition',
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
