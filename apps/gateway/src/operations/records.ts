import { asOffset } from '#kernel';
import { array, dataHeaders, integers, json, object, pageOf, progress, ref, sent } from '../json/answer-schemas.js';
import { appendedOf, isUnacknowledged, pageToJson, searchToJson } from '../json/answers.js';
import { parameters } from '../json/request-schema.js';
import { acks, fetchParameters, searchOf, searchParameters } from '../json/requests.js';
import type { GatewayServices } from '../service/gateway-services.js';
import { parseStart } from '../service/stream-position.js';
import { operation } from './operation.js';

/** Records of a topic: appended, read page by page, and searched. */
export const recordOperations = (services: GatewayServices) => {
  const { limits, writes, records, topics, search } = services;
  return [
    operation({
      id: 'appendRecords',
      route: 'POST /v1/topics/:topic/records',
      pattern: 'append',
      summary: 'Appends records: all of a request or, when one is not valid, none',
      query: parameters({ acks }),
      takes: ['records', 'idempotencyKey'],
      answers: { 200: json('Where they are', ref('Appended'), dataHeaders), 202: sent },
      run: async ({ topic, records: given, ...options }, { user }) => {
        const appended = await writes.append(user, topic, given, options);
        const answer = appendedOf(appended);
        if (isUnacknowledged(appended)) return { status: 202, json: answer };
        const [{ lastOffset, term, node }] = appended.partitions;
        return { json: answer, reflects: { offset: lastOffset, term, node } };
      },
    }),
    operation({
      id: 'fetchRecords',
      route: 'GET /v1/topics/:topic/records',
      pattern: 'fetch',
      summary: 'Committed records of one partition',
      query: parameters(fetchParameters(limits)),
      answers: {
        200: json(
          'Records',
          object({
            ...integers('partition', 'nextOffset', 'commitOffset', 'logStartOffset'),
            records: array(ref('Record')),
          }),
          dataHeaders,
        ),
      },
      run: async ({ topic, partition, from, ...options }, caller) => {
        const target = { topic, partition };
        const page = await records.readReserved(caller, target, parseStart(from), options);
        return {
          json: await pageToJson(page, partition, services),
          reflects: { offset: asOffset(page.nextOffset - 1), ...topics.leaderOf(target) },
        };
      },
    }),
    operation({
      id: 'searchTopic',
      route: 'GET /v1/topics/:topic/search',
      summary: 'Records by what they hold, newest first over all partitions, page by page',
      query: parameters(searchParameters),
      answers: {
        200: json(
          'What was found within a second, maybe nothing yet, and how many offsets of all have been looked at; the search is over when cursor is null',
          pageOf({ records: array(ref('Record')), ...progress }),
        ),
      },
      run: async ({ topic, ...query }, { user, reserve }) => {
        const asked = searchOf(topic, query, limits);
        await reserve(limits.scanBytesMax);
        return { json: await searchToJson(await search.page(user, asked), services) };
      },
    }),
  ];
};
