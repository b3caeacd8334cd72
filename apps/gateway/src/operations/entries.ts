import { isUtf8 } from 'node:buffer';
import { Type } from 'typebox';
import { HistoryPage, ItemPage, integer, object, ref, type ItemElement } from '#api';
import { TidelineError, asOffset, type Offset } from '#kernel';
import { collectionPage } from '#maps';
import type { JsonCheck } from '#wire';
import type { User } from '../access/user.js';
import { dataHeaders, entityTagHeader, json, sent, valueAnswers } from '../json/answer-schemas.js';
import { commandToJson, historyToJson, readToJson, writtenToJson } from '../json/answers.js';
import { flag, parameters, reject, text, wholeNumberOr } from '../json/request-schema.js';
import { acks, consistencyAsked, consistencyParameters, momentOf, ttlMsOf } from '../json/requests.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import type { EntryRead } from '../service/reads/read-path.js';
import { opOfJson } from '../service/records/record-json.js';
import type { EntryWrite } from '../service/writes/write-path.js';
import { operation, type Answer } from './operation.js';

const VERSIONS_MAX = 1000;
const ITEMS_MAX = 1000;

/** The parameters that choose which state of an entry is read. */
const entryParameters = {
  ...consistencyParameters,
  at: text(
    'Read the value as of this offset, ISO 8601 time or age, such as 10m; before the retained log, `offset-out-of-range`',
  ),
  archived: flag(
    'If the key has no live entry, return its most recently expired or evicted one, even if not yet archived. ' +
      'While the archive is unavailable, the answer is `not-ready`, never 404',
  ),
};

type EntryAsked = Parameters<typeof consistencyAsked>[0] & {
  readonly view: string;
  readonly key: Buffer;
  readonly at?: string;
  readonly archived?: boolean;
  readonly timeoutMs?: number;
};

const elementOf = (bytes: Buffer): ItemElement =>
  isUtf8(bytes) ? bytes.toString() : { base64: bytes.toString('base64') };

/** A write with acks `none` may be answered before its offset is known. */
const writtenAnswer = (write: EntryWrite, entryOffset?: Offset): Answer => {
  const written = writtenToJson(write);
  return write.offset === 0 ? { status: 202, json: written } : { json: written, reflects: write, entryOffset };
};

/** A read whose JSON is made only if the protocol asks for it. It is a class because an object literal with a getter is slow to create. */
class EntryAnswer implements Answer {
  constructor(
    readonly entry: EntryRead,
    private readonly isJson: JsonCheck,
  ) {}

  get json(): Answer['json'] {
    return readToJson(this.entry, this.isJson);
  }
}

/** Operations on entries. A value is stored and returned as the bytes that were sent, with their content type. */
export const entryOperations = (services: ProtocolServices) => {
  const { reads, writes, history, limits } = services;
  const readEntry = (user: User, query: EntryAsked): Promise<EntryRead> => {
    const { view, key, at, archived } = query;
    const asked = [user, view, key, consistencyAsked(query), query.timeoutMs] as const;
    if (at === undefined) return archived ? reads.getOrRemoved(...asked) : reads.get(...asked);
    return archived
      ? reject('archived', 'does not go with at')
      : history.at(user, view, key, momentOf(at, services.time.clock));
  };
  return [
    operation({
      id: 'putEntry',
      route: 'PUT /v1/views/:view/entries/:key',
      pattern: 'set',
      summary: 'Stores the request body unchanged as the value of the key, with its content type',
      description:
        'If a condition fails, the 412 has the current offset of the entry in `details.entryOffset`. ' +
        'With an `Idempotency-Key`, the only conditions are a single `If-Match` value and `If-None-Match: *`. ' +
        'A projection or derived view answers writes with 405.',
      query: parameters({ ttl: text('Time to live, such as 30s, 1500ms or 2h; a bare number is milliseconds'), acks }),
      takes: ['value', 'condition', 'idempotencyKey'],
      answers: { 200: json('Written', ref('Written'), { ...dataHeaders, ...entityTagHeader }), 202: sent },
      run: async ({ view, key, ttl, value, condition, acks: wanted, idempotencyKey }, { user }) => {
        const entry = { value: value.bytes, contentType: value.contentType, ttlMs: ttlMsOf(ttl), condition };
        const write = await writes.put(user, view, key, entry, { acks: wanted, idempotencyKey });
        return writtenAnswer(write, write.offset);
      },
    }),
    operation({
      id: 'deleteEntry',
      route: 'DELETE /v1/views/:view/entries/:key',
      pattern: 'del',
      summary: 'Deletes an entry; also succeeds if the key does not exist',
      description: 'Conditions work as for PUT.',
      query: parameters({ acks }),
      takes: ['condition', 'idempotencyKey'],
      answers: { 200: json('Removed', ref('Written'), dataHeaders), 202: sent },
      run: async ({ view, key, condition, ...options }, { user }) =>
        writtenAnswer(await writes.delete(user, view, key, condition, options)),
    }),
    operation({
      id: 'getEntry',
      route: 'GET /v1/views/:view/entries/:key',
      pattern: 'get',
      summary: 'Returns the value as stored, with its content type; HEAD returns only the headers',
      description:
        '`If-Modified-Since` is ignored, because `Last-Modified` cannot tell two writes of one second apart. ' +
        'A hash, list, set, sorted set or stream comes as its encoded bytes.\n\n' +
        "In a derived view, an entry's `offset` and `ETag` are a hash of its key and value: equal on all nodes, but not ordered. " +
        'Its `Last-Modified` is the log time at which that node computed it, so a restart changes it.',
      query: parameters(entryParameters),
      answers: valueAnswers,
      run: async (asked, { user }) => new EntryAnswer(await readEntry(user, asked), services.jsonCheckOf(asked.view)),
    }),
    operation({
      id: 'getEntryItems',
      route: 'GET /v1/views/:view/entries/:key/items',
      summary: 'Lists the items of a hash, list, set, sorted set or stream in their stored order, paginated',
      description: "Each page copies the whole entry, so programs should prefer the type's commands.",
      query: parameters({
        ...entryParameters,
        from: wholeNumberOr(0, 'Index of the first item', 0, Number.MAX_SAFE_INTEGER),
        limit: wholeNumberOr(100, 'Maximum number of items', 1, ITEMS_MAX),
        contains: text('Only items with this text in a field, value or member'),
      }),
      answers: {
        200: json(
          "A page; next is the from of the following one. An item's elements are field and value; a member; member and score; or a stream entry's id, fields and values",
          ItemPage,
        ),
      },
      run: async ({ from, limit, contains = '', ...asked }, { user, reserve }) => {
        const bytesMax = limits.scanBytesMax;
        await reserve(bytesMax);
        const read = await readEntry(user, asked);
        const entry = read.entry ?? read.removed;
        if (!entry) throw new TidelineError('unknown-entry', 'the view has no entry under that key');
        const page = collectionPage(entry, { from, limit, bytesMax, contains: Buffer.from(contains) });
        const items = page.items.map(({ index, elements }) => ({ index, elements: elements.map(elementOf) }));
        return { json: { ...page, offset: entry.offset, items } satisfies ItemPage };
      },
    }),
    operation({
      id: 'commandEntry',
      route: 'POST /v1/views/:view/entries/:key/commands',
      pattern: 'command',
      summary: 'Runs a data type command, such as incrby, on an entry; consistency applies to read-only commands',
      query: parameters(consistencyParameters),
      body: parameters({
        op: Type.String({ description: 'Name of the command' }),
        args: Type.Optional(Type.Array(Type.Unknown(), { description: 'Its arguments, without the key' })),
      }),
      takes: ['idempotencyKey'],
      answers: {
        200: json('The result of the command', object({ result: {}, partition: integer, offset: integer }), {
          ...dataHeaders,
          ...entityTagHeader,
        }),
      },
      run: async ({ view, key, op, args, idempotencyKey, ...query }, { user }) => {
        const command = { key, op: opOfJson(op, args, 'op') };
        const consistency = consistencyAsked(query);
        const options = { consistency, timeoutMs: query.timeoutMs, idempotencyKey };
        const write = await services.command(user, view, command, options);
        const entryOffset = write.result?.entryOffset ?? 0;
        return {
          json: commandToJson(write),
          reflects: write,
          ...(entryOffset > 0 && { entryOffset: asOffset(entryOffset) }),
        };
      },
    }),
    operation({
      id: 'getEntryHistory',
      route: 'GET /v1/views/:view/entries/:key/history',
      summary:
        'Lists the versions of a key that are still in the log, newest first, including deleted and expired ones',
      description:
        'A version has its command and user. Evictions are not shown. ' +
        'A rejected put or delete has the `change` `none`, and a rejected transaction has no version.',
      query: parameters({
        limit: wholeNumberOr(50, 'Maximum number of versions', 1, VERSIONS_MAX),
        cursor: text('The cursor from the previous page, or an offset to list only earlier versions'),
      }),
      answers: {
        200: json('The versions found within one second, possibly none; continue until cursor is null', HistoryPage),
      },
      run: async ({ view, key, cursor, limit }, { user, reserve }) => {
        if (cursor && !/^\d{1,15}$/.test(cursor)) reject('cursor', 'is an offset');
        const before = cursor ? asOffset(Number(cursor)) : null;
        await reserve(limits.scanBytesMax);
        const page = await history.page(user, { view, key, before, limit, bytesMax: limits.scanBytesMax });
        return { json: await historyToJson(page, services.jsonCheckOf(view)) };
      },
    }),
  ];
};
