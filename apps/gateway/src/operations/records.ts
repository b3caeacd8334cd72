import { asOffset } from '#kernel';
import { array, dataHeaders, integers, json, object, pageOf, progress, ref, sent } from '../json/answer-schemas.js';
import { appendedOf, isUnacknowledged, pageToJson, searchToJson } from '../json/answers.js';
import { parameters } from '../json/request-schema.js';
import { acks, fetchParameters, searchOf, searchParameters } from '../json/requests.js';
import type { GatewayServices } from '../service/gateway-services.js';
import { parseStart } from '../service/streams/stream-position.js';
import { operation } from './operation.js';

/** Records of a topic: appended, read page by page, and searched. */
export const recordOperations = (services: GatewayServices) => {
  const { limits, writes, records, topics, search } = services;
  return [
    operation({
      id: 'appendRecords',
      route: 'POST /v1/topics/:topic/records',
      pattern: 'append',
      summary: 'Appends records; one invalid record rejects the whole request',
      query: parameters({ acks }),
      takes: ['records', 'idempotencyKey'],
      answers: { 200: json('The partitions and offsets of the records', ref('Appended'), dataHeaders), 202: sent },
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
      summary: 'Reads committed records from one partition',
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
      summary: 'Searches the records of all partitions by content, newest first, paginated',
      query: parameters(searchParameters),
      answers: {
        200: json(
          'The matches found within one second, possibly none, and how many of the total offsets have been searched; continue until cursor is null',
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
