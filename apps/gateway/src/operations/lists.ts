import { Type } from 'typebox';
import { FoundPage, ScannedPage } from '#api';
import { asLogTime } from '#kernel';
import { findSelectionOf } from '#view-reads';
import { QUERY_LIMITS, cursorAfter, findRequestOf } from '#views';
import { dataHeaders, json, readHeaders } from '../json/answer-schemas.js';
import { foundEntriesToJson, matchesToJson, scanToJson } from '../json/answers.js';
import { flag, parameters, text, wholeNumberOr } from '../json/request-schema.js';
import { consistencyAsked, consistencyParameters, cursor, scanOf, scanParameters } from '../json/requests.js';
import { entryFilterOf, entryFilterParameters } from '../json/requests.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import type { ReadPosition } from '../service/reads/read-path.js';
import { operation, type Answer } from './operation.js';

/** Returns the state that a page of all partitions reflects. */
const stateOf = (positions: readonly ReadPosition[]): Pick<Answer, 'reflects' | 'logTime'> => {
  const [{ position, term, node, consistency }] = positions;
  const offsets = positions.map((each) => `${each.partition}:${each.position.offset}`).join(',');
  return {
    reflects: {
      offset: positions.length === 1 ? position.offset : offsets,
      term,
      node,
      ...(consistency && { consistency }),
    },
    logTime: asLogTime(Math.max(...positions.map(({ time }) => time))),
  };
};

const anything = (description: string) => Type.Optional(Type.Unknown({ description }));

const adHoc = flag(
  "The query is a person's and not an application's, so nodes do not report that its index is missing",
);

/** Operations that list the entries of a view. */
export const listOperations = (services: ProtocolServices) => {
  const { reads, limits } = services;
  return [
    operation({
      id: 'findEntries',
      route: 'POST /v1/views/:view/find',
      pattern: 'find',
      summary:
        "Lists the entries that match a query, in a field's order and with their number; it is the client's `find`",
      description:
        'The indexes of `by` serve it. A query that would parse more than about 10,000 rows fails with `no-index`, and `details.by` has ' +
        'the index that would serve it. Conditions see a value as typed readers do, with the defaults of its schema; the answer has what is stored.\n\n' +
        'A page also ends at 8 MiB, and its `cursor` then leads to the rest. Each partition is read at its own moment.',
      query: parameters({ ...consistencyParameters, adHoc }),
      body: parameters({
        where: anything(
          'The conditions on fields, as {"author": "ann", "priority": {"gt": 2}}. A list stands for any of its values, and a field that holds a list matches by any element. ' +
            'The operators are equals, not, gt, gte, lt, lte, startsWith, contains, endsWith, all and isEmpty, and "mode": "insensitive" ignores case. ' +
            '`or` is a list of such objects, of which one must hold, and `$key` is the key',
        ),
        prefix: text('Only keys with this prefix'),
        orderBy: anything(
          'The field by which the entries are ordered, or a list such as [["priority", "desc"], "due"]; by default their key',
        ),
        order: Type.Optional(
          Type.Enum(['asc', 'desc'], { description: 'The direction of the fields that name none, asc by default' }),
        ),
        nulls: Type.Optional(
          Type.Enum(['first', 'last'], {
            description: 'Where null and missing fields go; by default below all values',
          }),
        ),
        from: anything('The least value of the first field of orderBy, inclusive: a number or a string'),
        to: anything('The greatest value of that field, exclusive'),
        limit: wholeNumberOr(100, 'Maximum number of entries', 0, Math.min(limits.scanEntriesMax, QUERY_LIMITS.limit)),
        offset: wholeNumberOr(0, 'Number of entries to skip', 0, QUERY_LIMITS.offset),
        cursor,
        total: Type.Boolean({ default: true, description: 'Count all matches' }),
      }),
      answers: {
        200: json('A page', FoundPage, {
          ...dataHeaders,
          ...readHeaders,
        }),
      },
      run: async (asked, { user }) => {
        const { view, timeoutMs } = asked;
        // Like each text parameter, the name of a field may come as a number.
        const orderBy = typeof asked.orderBy === 'number' ? String(asked.orderBy) : asked.orderBy;
        const request = findRequestOf({ ...asked, orderBy }, ['view', 'adHoc', ...Object.keys(consistencyParameters)]);
        const scan = {
          ...request,
          selection: { ...findSelectionOf(request), isAdHoc: asked.adHoc },
          values: true,
          partition: null,
          bytesMax: limits.scanBytesMax,
        };
        const page = await reads.scan(user, view, scan, consistencyAsked(asked), timeoutMs);
        const place = page.more ? page.entries.at(-1)?.place : undefined;
        const next = place === undefined ? null : cursorAfter(place, request.query);
        return { json: await matchesToJson(page, next, services.jsonCheckOf(view)), ...stateOf(page.readPositions) };
      },
    }),
    operation({
      id: 'scanEntries',
      route: 'GET /v1/views/:view/entries',
      pattern: 'scan',
      summary: 'Lists entries in key order or in the order of a sorted index, paginated',
      description:
        'Keys are in byte order across all partitions, and a cursor survives concurrent writes. ' +
        'A derived view with `partitioned` is read one partition at a time, each at its own moment.\n\n' +
        'A sorted index is also read across all partitions, and `from` and `to` mean the same in either order. ' +
        'Numbers come before strings, strings sort by their UTF-8 bytes, and equal values by key. ' +
        'An entry whose value changes between two pages may be missed or come twice.\n\n' +
        '`where`, `contains` and `valuesAt` examine every entry that the other parameters select, for up to one second a page. ' +
        'So a page may be empty although its `cursor` is not null; `searched` counts the entries that it has examined.',
      query: parameters({ ...scanParameters(limits), ...entryFilterParameters }),
      answers: {
        200: json('A page', ScannedPage, {
          ...dataHeaders,
          ...readHeaders,
        }),
      },
      run: async ({ view, ...query }, { user, reserve }) => {
        const { values, timeoutMs } = query;
        const [scan, consistency, filter] = [
          scanOf(query, limits),
          consistencyAsked(query),
          entryFilterOf(query, services.time.clock),
        ];
        if (filter !== null) await reserve(limits.scanBytesMax);
        const page = await (filter === null
          ? reads.scan(user, view, scan, consistency, timeoutMs)
          : services.entrySearch.page(user, { ...filter, view, scan, consistency, timeoutMs }));
        return {
          json: await ('searched' in page
            ? foundEntriesToJson(page, values, services.jsonCheckOf(view))
            : scanToJson(page, values, services.jsonCheckOf(view))),
          ...stateOf(page.readPositions),
        };
      },
    }),
  ];
};
