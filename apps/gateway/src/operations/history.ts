import { Type } from 'typebox';
import { asNodeId } from '#kernel';
import { seriesOf } from '#platform';
import { array, integer, json, object, orNull, string } from '../json/answer-schemas.js';
import { parameters, text, wholeNumber } from '../json/request-schema.js';
import type { GatewayServices } from '../service/gateway-services.js';
import { operation } from './operation.js';

/** Operations on the metrics that a node keeps of its last hour. */
export const historyOperations = ({ administration }: GatewayServices) => [
  operation({
    id: 'getHistory',
    route: 'GET /v1/history',
    summary: 'The last hour of a node: throughput, latencies, lag, memory and disk, a value every ten seconds',
    query: parameters({
      node: wholeNumber('Id of the node; the one that answers unless said'),
      of: text(
        'Only the series of this topic, view or group; empty: one of each name for the whole node, with the sum of all rates and the highest lag',
      ),
    }),
    answers: {
      200: json(
        'Its series',
        object({
          node: orNull(integer),
          stepMs: integer,
          at: { ...string, format: 'date-time', description: 'When the last values were taken' },
          series: array(
            object({
              name: string,
              of: { ...orNull(string), description: 'The topic, view or group; null: the whole node' },
              values: { ...array(orNull(Type.Number())), description: 'Oldest first; null: there was none' },
            }),
          ),
        }),
      ),
    },
    run: async ({ node, of }, { user }) => {
      const history = await administration.history(user, node === undefined ? null : asNodeId(node));
      const series = of === undefined ? history.series : seriesOf(history.series, of);
      return { json: { ...history, series, at: new Date(history.at).toISOString() } };
    },
  }),
];
