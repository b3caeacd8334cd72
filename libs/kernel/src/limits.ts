import { TidelineError } from './errors.js';

/** Limits that are part of the contract with users; each is configurable where it is enforced. Bytes unless the name says otherwise. */
export const KEY_BYTES_MAX = 4 * 1024;
export const RECORD_BYTES_MAX = 8 * 1024 * 1024;
/** The limit that releases before 0.4.0 have for a record with a command, and for a value that a command makes. */
export const SMALL_RECORD_BYTES_MAX = 1024 * 1024;
export const REQUEST_BYTES_MAX = 16 * 1024 * 1024;
export const HEADER_BYTES_MAX = 16 * 1024;
export const JSON_DEPTH_MAX = 64;
/** Keys that one request may ask a view for. */
export const GET_KEYS_MAX = 1024;
/** Commands in one read request or one transaction. */
export const COMMANDS_MAX = 4096;
/** Offsets whose results one request may ask for. */
export const RESULT_OFFSETS_MAX = 65_536;
/** Largest batch that a log accepts: the largest request plus its framing. */
export const BATCH_BYTES_MAX = REQUEST_BYTES_MAX + 64 * 1024;
/** The size limit of a collection, and so of any entry. Only commands read one that exceeds a response between nodes. */
export const HUGE_COLLECTION_BYTES_MAX = 64 * 1024 * 1024;
/** Total size of one transaction's records. A transaction that exceeds one batch is appended as several. */
export const TRANSACTION_BYTES_MAX = 64 * 1024 * 1024;
/** The bytes of a query, times the number of partitions that it is sent to. */
export const SPREAD_QUERY_BYTES_MAX = 128 * 1024 * 1024;
/** The default of the memory that all requests in flight at a gateway share. */
export const REQUEST_MEMORY_BYTES = 128 * 1024 * 1024;

/** Returns the refusal of something that exceeds `--record-bytes-max`. */
export const recordTooLarge = (what: string, size: number, limit: number, details: object = {}): TidelineError =>
  new TidelineError('record-too-large', `${what} has ${size} bytes, the limit is ${limit} (--record-bytes-max)`, {
    details: { option: 'record-bytes-max', limit, size, ...details },
  });

/** Every partition gets its own copy of a query. @throws TidelineError `request-too-large` if the copies have too many bytes together */
export const checkSpreadQuery = (size: number): void => {
  const limit = SPREAD_QUERY_BYTES_MAX;
  if (size <= limit) return;
  const message = `each partition gets a copy of the query, and these would have ${size} bytes together, the limit is ${limit}: give fewer or shorter values`;
  throw new TidelineError('request-too-large', message, { details: { limit, size } });
};

/** An idempotency key is remembered for this long after its write. Time in which its partition could not take writes does not count. */
export const IDEMPOTENCY_KEY_MS = 5 * 60_000;

/** The default of `--view-time-max`, the time that one call of a user's function may take. */
export const VIEW_TIME_MAX_MS = 5_000;
