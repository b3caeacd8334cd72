import type { IncomingHttpHeaders } from 'node:http';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { Type } from 'typebox';
import { array, object, ref } from '#api';
import { TidelineError, IDEMPOTENCY_KEY_MS } from '#kernel';
import { parseJson } from '#platform';
import type { RecordInput } from '#wire';
import type { Json } from '../json/answer-schemas.js';
import { recordsOfJson, recordsOfLines } from '../json/records-body.js';
import { parameters } from '../json/request-schema.js';
import { keyEncoding, keyOf } from '../json/requests.js';
import { namesIn, type AnyOperation, type Answer, type Taken } from '../operations/operation.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { entityTag } from '../service/records/entry-precondition.js';
import { reserving } from '../service/memory/reserving.js';
import { isoTime } from '../service/records/record-json.js';
import { checkIdempotencyKey } from '../service/writes/write-path.js';
import { conditionOf, sendValue, valueOf } from './entry-values.js';
import { countBody, limitReadingTime } from './http-memory.js';
import { READ_CONDITIONS, WRITE_CONDITIONS, headers, inPath, leaderHeaders } from './route-schema.js';

const IDEMPOTENCY_KEY = {
  'Idempotency-Key':
    `Retries with the same key take effect once and get the same response, for ${IDEMPOTENCY_KEY_MS / 60_000} minutes, not counting an outage. ` +
    'A different request with that key fails with `idempotency-conflict`, if it goes to the same place: ' +
    'each partition has its own keys, and transactions across partitions have theirs. ' +
    'A partition that holds a million keys refuses new ones as `overloaded`',
};

/** The header is a quoted string (draft-ietf-httpapi-idempotency-key-header); without quotes it is the same key. @throws TidelineError `bad-request` */
const idempotencyKeyOf = ({ 'idempotency-key': given }: IncomingHttpHeaders): string | null => {
  if (given === undefined) return null;
  const [, quoted] = /^"((?:[^"\\]|\\["\\])*)"$/.exec(String(given)) ?? [];
  return checkIdempotencyKey(quoted?.replace(/\\(.)/g, '$1') ?? given, 'Idempotency-Key');
};

/** The content of a body: members of a JSON object, the value of an entry, or records. Each is parsed in a scope of its own. */
export type BodyKind = 'members' | 'value' | 'records';

export const bodyKindOf = ({ takes = [] }: AnyOperation): BodyKind =>
  takes.includes('records') ? 'records' : takes.includes('condition') ? 'value' : 'members';

const BODIES: Readonly<Partial<Record<keyof Taken, Json>>> = {
  value: { content: { '*/*': { schema: {} } } },
  records: {
    content: {
      'application/json': { schema: object({ records: array(ref('RecordInput')) }) },
      'application/x-ndjson': { schema: Type.String({ description: 'One JSON record per line' }) },
    },
  },
};

/** Entries come as bytes of any type, records as JSON or as lines of it. */
export const parseBodies = (fastify: FastifyInstance, kind: BodyKind, { limits }: ProtocolServices): void => {
  if (kind === 'members') return;
  fastify.removeAllContentTypeParsers();
  if (kind === 'value')
    return fastify.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, done) => done(null, body));
  const parse = (types: string | string[], parsed: (body: Buffer) => unknown): void => {
    fastify.addContentTypeParser(types, { parseAs: 'buffer' }, async (_request: unknown, body: Buffer) => parsed(body));
  };
  const recordsOf = (read: (body: Buffer) => Promise<RecordInput[]>) => (body: Buffer) =>
    body.length === 0 ? null : read(body);
  parse(
    'application/json',
    recordsOf((body) => recordsOfJson(parseJson(body, { depthMax: limits.jsonDepthMax }), limits)),
  );
  parse(
    ['application/x-ndjson', 'application/ndjson', 'application/jsonl'],
    recordsOf((body) => recordsOfLines(body, limits)),
  );
};

export const registerOperation = (
  fastify: FastifyInstance,
  services: ProtocolServices,
  operation: AnyOperation,
): void => {
  const { id: operationId, summary, description, route, takes = [], query, body, answers } = operation;
  const [method, url] = route.split(' ');
  const names = namesIn(route);
  const hasKey = names.includes('key');
  const [success] = Object.keys(answers).map(Number);
  const content = takes.map((name) => BODIES[name]).find(Boolean) ?? body;
  const taken = takes.map((name) => [name, TAKEN[name]] as const);
  fastify.route({
    method,
    url,
    schema: {
      operationId,
      summary,
      description,
      params: inPath(...(names as 'key'[])),
      querystring: parameters({ ...query?.properties, ...(hasKey && { keyEncoding }) }),
      headers: headers({
        ...(takes.includes('idempotencyKey') && IDEMPOTENCY_KEY),
        ...(takes.includes('condition') && WRITE_CONDITIONS),
        ...(304 in answers && READ_CONDITIONS),
      }),
      ...(content && { body: content }),
      response: answers,
    },
    ...(content && { preParsing: countBody(services) }),
    handler: async (request, reply) => {
      const { user } = request;
      const asked: Record<string, unknown> = Object.assign({}, body && request.body, request.query, request.params);
      if (hasKey) asked['key'] = keyOf(asked['key'] as string, asked['keyEncoding'] as 'utf8', services.limits);
      for (const [name, read] of taken) {
        const input = read(request, services, asked);
        asked[name] = input instanceof Promise ? await input : input;
      }
      const answer = await reserving(services.memory, (reserve) => operation.run(asked, { user, reserve }));
      // The `json` of an entry is computed when it is read, and REST does not send it.
      if (answer.entry !== undefined) {
        limitReadingTime(reply, (answer.entry.entry ?? answer.entry.removed)?.value.length ?? 0, services);
        return sendValue(request, reply, answer.entry);
      }
      if (typeof answer.json === 'string') limitReadingTime(reply, answer.json.length, services);
      return sendJson(reply.code(answer.status ?? success), answer);
    },
  });
};

/** Reads each protocol-specific input from a REST request. */
const TAKEN: {
  readonly [Name in keyof Taken]: (
    request: FastifyRequest,
    services: ProtocolServices,
    asked: Readonly<Record<string, unknown>>,
  ) => Taken[Name] | Promise<Taken[Name]>;
} = {
  idempotencyKey: ({ headers: given }) => idempotencyKeyOf(given),
  condition: conditionOf,
  value: valueOf,
  records: ({ body }) => {
    if (body) return body as readonly RecordInput[];
    const expected = 'the body has records: {"records": […]}, or one a line as application/x-ndjson';
    throw new TidelineError('bad-request', expected);
  },
};

const JSON_CONTENT_TYPE = 'application/json; charset=utf-8';

const sendJson = (reply: FastifyReply, { json, reflects, logTime, entryOffset, isSecret }: Answer): FastifyReply => {
  if (reflects !== undefined) void reply.header('tideline-offset', reflects.offset).headers(leaderHeaders(reflects));
  if (logTime !== undefined) void reply.header('tideline-log-time', isoTime(logTime));
  if (entryOffset !== undefined) void reply.header('etag', entityTag(entryOffset));
  if (isSecret) void reply.header('cache-control', 'no-store');
  return json === null ? reply.send() : reply.type(JSON_CONTENT_TYPE).send(json);
};
