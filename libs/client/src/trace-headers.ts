import { HEADER_BYTES_MAX, REQUEST_BYTES_MAX } from '#kernel';
import type { RecordHeader, RecordInput } from '#wire';
import { contentBytes, headerBytes, recordBytes } from './producer/record-limits.js';

/** The headers of W3C Trace Context. */
export const TRACE_PARENT = 'traceparent';
export const TRACE_STATE = 'tracestate';

/** Room for the headers that a record gets later: its user's name, and the filler of an idempotent batch. */
const RESERVE_BYTES = 512;

const isTraceHeader = ({ name }: RecordHeader): boolean => [TRACE_PARENT, TRACE_STATE].includes(name.toLowerCase());

/** Whether the record may grow by so many bytes of headers. */
export const hasRoom = (record: RecordInput, bytes: number, recordBytesMax: number): boolean =>
  contentBytes(record) + bytes + RESERVE_BYTES <= recordBytesMax &&
  headerBytes(record.headers ?? []) + bytes + RESERVE_BYTES <= HEADER_BYTES_MAX;

/**
 * Returns the records of one call with a span's headers. A record with trace headers of its own keeps those. Tracing must not make a write
 * fail, so a record or a request that is close to its limit stays as it is.
 */
export const withTrace = (
  records: readonly RecordInput[],
  trace: readonly RecordHeader[],
  recordBytesMax: number,
): readonly RecordInput[] => {
  const bytes = headerBytes(trace);
  const total = records.reduce((sum, record) => sum + recordBytes(record), 0);
  if (total <= REQUEST_BYTES_MAX && total + records.length * bytes + RESERVE_BYTES > REQUEST_BYTES_MAX) return records;
  return records.map((record) => {
    const { headers = [] } = record;
    const isKept = headers.some(isTraceHeader) || !hasRoom(record, bytes, recordBytesMax);
    return isKept ? record : { ...record, headers: [...headers, ...trace] };
  });
};

/** Returns a record that the cluster writes because of another one, with that one's trace. */
export const inTraceOf = ({ headers = [] }: RecordInput, record: RecordInput, recordBytesMax: number): RecordInput => {
  const trace = headers.filter(isTraceHeader);
  return trace.length === 0 ? record : withTrace([record], trace, recordBytesMax)[0];
};
