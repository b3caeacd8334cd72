import { TidelineError } from '#kernel';
import type { KafkaHeader, KafkaRecord } from '#kafka';
import { TTL_MS_MAX, USER_HEADER, decodeOp, type LogRecord, type RecordInput } from '#wire';
import type { GatewayLimits } from '../service/gateway-options.js';
import { checkRecordBytes, checkRecordKey } from '../service/record-json.js';

/*
 * Converts between Kafka's records and Tideline's. Both have key, value, headers and timestamp. Tideline's other fields become headers:
 * `tideline-ttl` (time to live in ms), `tideline-type` (event type), and, only towards Kafka's clients, `tideline-op` (name of a command).
 */
const TTL_HEADER = 'tideline-ttl';
const TYPE_HEADER = 'tideline-type';
const OP_HEADER = 'tideline-op';

const NO_BYTES = Buffer.alloc(0);

/** @throws TidelineError `key-too-large` · `record-too-large` · `bad-request` */
export const fromKafka = ({ key, value, headers, timestamp }: KafkaRecord, limits: GatewayLimits): RecordInput => {
  if (key !== null) checkRecordKey({ key, value }, limits);
  const sizes = headers.reduce((sum, header) => sum + header.name.length + (header.value?.length ?? 0), 0);
  checkRecordBytes((key?.length ?? 0) + (value?.length ?? 0) + sizes, limits);
  const ttl = headers.find(({ name }) => name === TTL_HEADER);
  const type = headers.find(({ name }) => name === TYPE_HEADER)?.value?.toString();
  const others = headers.filter(({ name }) => name !== TTL_HEADER && name !== TYPE_HEADER);
  return {
    key,
    value,
    ...(others.length > 0 && { headers: others.map((header) => ({ ...header, value: header.value ?? NO_BYTES })) }),
    ...(timestamp >= 0 && { timestamp }),
    ...(ttl && { ttlMs: ttlOf(ttl) }),
    ...(type !== undefined && { type }),
  };
};

const ttlOf = ({ value }: KafkaHeader): number => {
  const ttlMs = Number(value?.toString());
  if (Number.isInteger(ttlMs) && ttlMs > 0 && ttlMs <= TTL_MS_MAX) return ttlMs;
  throw new TidelineError('bad-request', `the header ${TTL_HEADER} is a whole number of milliseconds, at least 1`);
};

export const toKafka = ({ offset, timestamp, key, value, headers, ttlMs, type, op }: LogRecord): KafkaRecord => {
  const shown: KafkaHeader[] = [];
  for (const { name, value: bytes } of headers) {
    if (name !== USER_HEADER) shown.push({ name, value: bytes as Buffer });
  }
  if (ttlMs !== undefined) shown.push({ name: TTL_HEADER, value: Buffer.from(String(ttlMs)) });
  if (type !== undefined) shown.push({ name: TYPE_HEADER, value: Buffer.from(type) });
  if (op === undefined) return { offset, timestamp, key, value, headers: shown };
  shown.push({ name: OP_HEADER, value: Buffer.from(decodeOp(op).name) });
  // A command has no value, and without one the record would be read as a tombstone.
  return { offset, timestamp, key, value: value ?? NO_BYTES, headers: shown };
};
