import { SearchPage, array, integers, object, ref } from '#api';
import { asOffset } from '#kernel';
import { dataHeaders, json, sent } from '../json/answer-schemas.js';
import { appendedOf, isUnacknowledged, pageToJson, searchToJson } from '../json/answers.js';
import { parameters } from '../json/request-schema.js';
import { acks, fetchParameters, searchOf, searchParameters } from '../json/requests.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { parseStart } from '../service/streams/stream-position.js';
import { operation } from './operation.js';

/** Records of a topic: appended, read page by page, and searched. */
export const recordOperations = (services: ProtocolServices) => {
  const { limits, writes, records, topics, search } = services;
  return [
    operation({
      id: 'appendRecords',
      route: 'POST /v1/topics/:topic/records',
      pattern: 'append',
      summary: 'Appends records; one invalid record rejects the whole request',
      description:
        'Records are partitioned by key, and `partitions` in the answer lists the partitions if there are several. ' +
        'A request holds up to 50,000 records as NDJSON, and `details` of an error identifies the invalid one. ' +
        'With `acks=applied` the answer has `results`, one for each record.',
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
      description:
        'A page may have fewer than `limit` records although more follow. Rejected writes are left out, and `nextOffset` moves past them. ' +
        "To learn whether a write under a condition was accepted, the reader waits for the topic's view. " +
        'While no host of the view answers, a page with such a write fails with `not-ready` or `timeout`, and a tail pauses.',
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
        const page = await records.readReserved(caller, target, parseStart(from, services.time.clock), options);
        return {
          json: await pageToJson(page, partition, services.jsonCheckOf(topic)),
          reflects: { offset: asOffset(page.nextOffset - 1), ...topics.leaderOf(target) },
        };
      },
    }),
    operation({
      id: 'searchTopic',
      route: 'GET /v1/topics/:topic/search',
      summary: 'Searches the records of all partitions by content, newest first, paginated',
      description: 'It scans the retained log, and leaves rejected writes out.',
      query: parameters(searchParameters),
      answers: {
        200: json(
          'The matches found within one second, possibly none, and how many of the total offsets have been searched; continue until cursor is null',
          SearchPage,
        ),
      },
      run: async ({ topic, ...query }, { user, reserve }) => {
        const asked = searchOf(topic, query, services);
        await reserve(limits.scanBytesMax);
        return { json: await searchToJson(await search.page(user, asked), services.jsonCheckOf(topic)) };
      },
    }),
  ];
};
