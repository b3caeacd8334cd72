import { setImmediate as nextTurn } from 'node:timers/promises';
import { TidelineError, isTidelineError } from '#kernel';
import { parseJson } from '#platform';
import type { RecordInput } from '#wire';
import type { GatewayLimits } from '../service/gateway-options.js';
import { recordOfJson } from '../service/records/record-json.js';

/** Parses the records of a request, from a JSON object or from NDJSON. One invalid record rejects the whole request. */
const NEWLINE = 0x0a;
const SHOWN_CHARS_MAX = 80;
const RECORDS_PER_TURN = 1000;
/** Bytes parsed in one turn of the event loop. They take about 10 ms for the shortest records. */
const LINES_BYTES_PER_TURN = 64 * 1024;

const tooMany = (limits: GatewayLimits): TidelineError =>
  new TidelineError('request-too-large', `a request has at most ${limits.recordsPerRequestMax} records`, {
    details: { limit: limits.recordsPerRequestMax },
  });

/** Adds the position in the body to the error. */
const located = (error: unknown, where: Readonly<Record<string, number>>, label: string): unknown =>
  isTidelineError(error)
    ? new TidelineError(error.code, `${label}: ${error.message}`, {
        cause: error,
        details: { ...error.details, ...where },
      })
    : error;

/** Parses `{"records": […]}`, yielding to the event loop. @throws (rejects) TidelineError; details.record is the bad record's index */
export const recordsOfJson = async (body: unknown, limits: GatewayLimits): Promise<RecordInput[]> => {
  const records = typeof body === 'object' && body !== null ? (body as { records?: unknown }).records : undefined;
  if (!Array.isArray(records)) {
    throw new TidelineError(
      'bad-request',
      'the body is {"records": [{"key": …, "value": …}]}, also for a single record',
      {
        details: { member: 'records' },
      },
    );
  }
  const unknownMember = Object.keys(body as object).find((name) => name !== 'records');
  if (unknownMember !== undefined) {
    throw new TidelineError('bad-request', `the body has no member ${unknownMember.slice(0, SHOWN_CHARS_MAX)}`, {
      details: { member: unknownMember },
    });
  }
  return recordsOf(records, recordOfJson, limits);
};

/** Converts the records of any protocol's request. @throws (rejects) TidelineError; details.record is the bad record's index */
export const recordsOf = async <Given>(
  given: readonly Given[],
  recordOf: (given: Given, limits: GatewayLimits) => RecordInput,
  limits: GatewayLimits,
): Promise<RecordInput[]> => {
  if (given.length === 0)
    throw new TidelineError('bad-request', 'there are no records', { details: { member: 'records' } });
  if (given.length > limits.recordsPerRequestMax) throw tooMany(limits);
  const list: RecordInput[] = [];
  for (const [index, record] of given.entries()) {
    if (index % RECORDS_PER_TURN === RECORDS_PER_TURN - 1) await nextTurn();
    try {
      list.push(recordOf(record, limits));
    } catch (error) {
      throw located(error, { record: index }, `record ${index}`);
    }
  }
  return list;
};

/**
 * Parses one record per line and skips empty lines. It yields to the event loop during a long body.
 * @throws (rejects) TidelineError; details.line is the bad line's number, from 1
 */
export const recordsOfLines = async (body: Buffer, limits: GatewayLimits): Promise<RecordInput[]> => {
  const records: RecordInput[] = [];
  let line = 0;
  let sliceEnd = LINES_BYTES_PER_TURN;
  for (let start = 0; start < body.length;) {
    line++;
    if (start >= sliceEnd) {
      sliceEnd = start + LINES_BYTES_PER_TURN;
      await nextTurn();
    }
    const newline = body.indexOf(NEWLINE, start);
    const end = newline < 0 ? body.length : newline;
    const bytes = body.subarray(start, end);
    start = end + 1;
    if (bytes.every((byte) => byte <= 0x20)) continue;
    if (records.length === limits.recordsPerRequestMax) throw tooMany(limits);
    try {
      records.push(recordOfJson(parseJson(bytes, { depthMax: limits.jsonDepthMax }), limits));
    } catch (error) {
      throw located(error, { line }, `line ${line}`);
    }
  }
  if (records.length === 0) throw new TidelineError('bad-request', 'there are no records');
  return records;
};
