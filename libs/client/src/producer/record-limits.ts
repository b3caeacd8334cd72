import { SMALL_RECORD_BYTES_MAX, TidelineError, recordTooLarge } from '#kernel';
import {
  RECORD_LIMITS,
  TTL_MS_MAX,
  checkHeaders,
  type GatewayDescription,
  type RecordHeader,
  type RecordInput,
  type RecordLimits,
} from '#wire';

/** Upper bounds of what the encoding adds. */
const RECORD_OVERHEAD_BYTES = 48;
const HEADER_OVERHEAD_BYTES = 8;

/**
 * Validates a record as the server will, and returns an upper bound of its encoded size. The checks must be as strict as the server's,
 * which rejects a whole batch, with other callers' records, for one bad record. Only `--record-bytes-max` is left to the gateway.
 * @throws TidelineError `key-too-large` · `record-too-large` · `bad-request`
 */
export const recordBytes = (record: RecordInput, limits: RecordLimits = RECORD_LIMITS): number => {
  const { keyBytesMax, headerBytesMax, recordBytesMax } = limits;
  const { key, value, headers, ttlMs, type, op, timestamp } = record;
  let bytes = RECORD_OVERHEAD_BYTES;
  if (key) {
    const length = byteLength(key, 'key');
    if (length > keyBytesMax) throw tooLarge('key-too-large', 'key', length, keyBytesMax);
    bytes += length;
  }
  if (value) bytes += byteLength(value, 'value');
  if (op) bytes += byteLength(op, 'op');
  if (type !== undefined) bytes += Buffer.byteLength(type);
  if (headers && headers.length > 0) {
    const ofHeaders = headerBytes(headers);
    checkHeaders(headers);
    if (ofHeaders > headerBytesMax) throw tooLarge('record-too-large', 'headers', ofHeaders, headerBytesMax);
    bytes += ofHeaders;
  }
  if (bytes > recordBytesMax) throw recordTooLarge('the record', bytes, recordBytesMax);
  if (ttlMs !== undefined) checkMs(ttlMs, 'ttlMs');
  if (timestamp !== undefined) checkMs(timestamp, 'timestamp');
  return bytes;
};

/** Returns an upper bound of the headers' encoded size. @throws TidelineError `bad-request` */
export const headerBytes = (headers: readonly RecordHeader[]): number => {
  let bytes = 0;
  for (const { name, value } of headers)
    bytes += HEADER_OVERHEAD_BYTES + Buffer.byteLength(name) + byteLength(value, 'header');
  return bytes;
};

/** Returns the bytes that count towards `--record-bytes-max`. */
export const contentBytes = ({ key, value, op, headers }: RecordInput): number => {
  let bytes = (key?.length ?? 0) + (value?.length ?? 0) + (op?.length ?? 0);
  if (headers) for (const header of headers) bytes += header.name.length + header.value.length;
  return bytes;
};

/** Returns the `--record-bytes-max` of the gateway that has described the cluster. Gateways before 0.4.0 state none. */
export const recordBytesMaxOf = (description: GatewayDescription | null): number =>
  description?.recordBytesMax ?? SMALL_RECORD_BYTES_MAX;

/** Splits the records, in order, into as few lists of at most `bytesMax` as possible. @throws as `recordBytes` */
export const batchesWithin = (
  bytesMax: number,
  records: readonly RecordInput[],
): readonly (readonly RecordInput[])[] => {
  if (records.length === 1) return [records];
  const batches: (readonly RecordInput[])[] = [];
  let start = 0;
  let bytes = 0;
  for (const [i, record] of records.entries()) {
    const more = recordBytes(record);
    if (bytes + more > bytesMax) {
      batches.push(records.slice(start, i));
      start = i;
      bytes = 0;
    }
    bytes += more;
  }
  return [...batches, start === 0 ? records : records.slice(start)];
};

const byteLength = (bytes: Uint8Array, what: string): number => {
  if (bytes instanceof Uint8Array) return bytes.length;
  throw new TidelineError('bad-request', `the ${what} is not bytes`);
};

const checkMs = (ms: number, what: string): void => {
  if (Number.isSafeInteger(ms) && ms >= 0 && ms <= TTL_MS_MAX) return;
  throw new TidelineError('bad-request', `${what} is ${ms}; a whole number of ms from 0 to 2^52 is allowed`);
};

const tooLarge = (
  code: 'key-too-large' | 'record-too-large',
  what: string,
  bytes: number,
  limit: number,
): TidelineError => new TidelineError(code, `the ${what}: ${bytes} bytes of ${limit} allowed`, { details: { limit } });
