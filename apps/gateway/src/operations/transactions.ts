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
    summary: 'Several commands in one step, if all conditions hold; their keys are in one partition',
    body: parameters({
      conditions: conditionsSchema,
      commands: Type.Array(Type.Unknown(), { description: 'Records as of POST …/records, each with a key' }),
    }),
    takes: ['idempotencyKey'],
    answers: {
      200: json('Their results', object({ partition: integer, results: array(object({ ok: boolean })) }), dataHeaders),
    },
    run: async ({ view, idempotencyKey, ...body }, { user }) => {
      const answer = await writes.transaction(user, view, await transactionOf(body, limits), idempotencyKey);
      return { json: transactionToJson(answer), reflects: { ...answer, offset: answer.lastOffset } };
    },
  }),
];
