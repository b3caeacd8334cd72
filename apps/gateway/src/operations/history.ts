import { NodeHistory } from '#api';
import { asNodeId } from '#kernel';
import { seriesOf } from '#platform';
import { json } from '../json/answer-schemas.js';
import { parameters, text, wholeNumber } from '../json/request-schema.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { operation } from './operation.js';

/** Operations on the metrics that a node keeps of its last hour. */
export const historyOperations = ({ administration }: ProtocolServices) => [
  operation({
    id: 'getHistory',
    route: 'GET /v1/history',
    summary:
      "Returns a node's metric samples for the last hour at ten-second intervals: throughput, latency, lag, memory and disk",
    query: parameters({
      node: wholeNumber('Node id; by default the node that handles the request'),
      of: text(
        'Only the series of this topic, view or group; if empty, one series per name for the whole node, with rates summed and the highest lag',
      ),
      name: text('Only the series with this name, such as recordsIn'),
    }),
    answers: {
      200: json("The node's time series", NodeHistory),
    },
    run: async ({ node, of, name }, { user }) => {
      const history = await administration.history(user, node === undefined ? null : asNodeId(node));
      const named = history.series.filter((each) => name === undefined || each.name === name);
      const series = of === undefined ? named : seriesOf(named, of);
      return { json: { ...history, series, at: new Date(history.at).toISOString() } satisfies NodeHistory };
    },
  }),
];
