import type { FastifyReply, FastifyRequest } from 'fastify';
import { TidelineError } from '#kernel';
import { LINEARIZABLE } from '#view-reads';
import type { EntryCondition } from '#wire';
import { reject } from '../json/request-schema.js';
import type { Taken } from '../operations/operation.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { checkCondition, entityTag, headerCondition, matchesNoneOf } from '../service/records/entry-precondition.js';
import type { EntryRead } from '../service/reads/read-path.js';
import { causeOf, httpDate, isoTime } from '../service/records/record-json.js';
import { leaderHeaders } from './route-schema.js';

/** Entries as resources of HTTP: the body is the value, conditions are headers (RFC 9110 §13). */
const CONTENT_TYPE_BYTES_MAX = 256;
const HEADER_TEXT = /^[\t\x20-\x7e]+$/;
const NO_BODY = Buffer.alloc(0);

/** @throws TidelineError `bad-request` */
export const valueOf = ({ headers, body }: FastifyRequest): Taken['value'] => {
  const contentType = headers['content-type'] ?? null;
  if (contentType !== null && contentType.length > CONTENT_TYPE_BYTES_MAX)
    throw new TidelineError('bad-request', `Content-Type has at most ${CONTENT_TYPE_BYTES_MAX} bytes`);
  return { bytes: (body as Buffer | undefined) ?? NO_BODY, contentType };
};

/** Returns the condition of a write. One that no record can carry is checked here, and replaced by "the entry is unchanged". */
export const conditionOf = (
  { headers, user }: FastifyRequest,
  { reads }: ProtocolServices,
  asked: Readonly<Record<string, unknown>>,
): EntryCondition | null | Promise<EntryCondition> => {
  const condition = headerCondition(headers);
  if (typeof condition !== 'function') return condition;
  if (headers['idempotency-key'] !== undefined)
    reject(
      'Idempotency-Key',
      'goes with If-Match: "OFFSET" or *, and with If-None-Match: *: a retry would find its own write',
    );
  return reads.get(user, asked['view'] as string, asked['key'] as Buffer, LINEARIZABLE).then(({ entry }) => {
    checkCondition(condition, entry);
    return entry === null ? { kind: 'absent' } : { kind: 'offset', offset: entry.offset };
  });
};

/** Sends the value of the live or removed entry. @throws TidelineError `unknown-entry` */
export const sendValue = ({ headers }: FastifyRequest, reply: FastifyReply, read: EntryRead): FastifyReply => {
  const { entry: current, removed = null, position, time } = read;
  const entry = current ?? removed;
  const { 'if-match': ifMatch, 'if-unmodified-since': since, 'if-none-match': ifNoneMatch } = headers;
  if (ifMatch !== undefined || since !== undefined)
    checkCondition(headerCondition({ ...headers, 'if-none-match': undefined }), current);
  void reply.header('tideline-offset', position.offset).headers(leaderHeaders(read));
  void reply.header('tideline-log-time', isoTime(time));
  if (entry === null) throw new TidelineError('unknown-entry', 'the view has no entry under that key');
  const { offset, logTime, expiresAt, contentType, value } = entry;
  void reply.header('etag', entityTag(offset)).header('cache-control', 'no-cache');
  void reply.header('last-modified', httpDate(logTime));
  if (expiresAt !== null) void reply.header('tideline-expires-at', isoTime(expiresAt));
  if (removed !== null) void reply.header('tideline-removed', causeOf(removed));
  if (removed?.archivedAt) void reply.header('tideline-archived-at', isoTime(removed.archivedAt));
  if (ifNoneMatch !== undefined && !matchesNoneOf(ifNoneMatch, offset)) return reply.code(304).send();
  return reply
    .type(contentType !== null && HEADER_TEXT.test(contentType) ? contentType : 'application/octet-stream')
    // Browsers must not show the values of users as pages of this origin.
    .header('x-content-type-options', 'nosniff')
    .header('content-security-policy', "default-src 'none'; sandbox")
    .send(value);
};
