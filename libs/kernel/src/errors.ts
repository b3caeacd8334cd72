/**
 * The one error base and the one table of codes. Callers match the code, never the message.
 * Codes are stable: clients in any language are written against them.
 */

/**
 * The fate of a write that ended in an error.
 * `rejected`: it has not and will not take effect. `unknown`: it may still take effect; a retry with the same idempotency key is safe.
 */
export type Outcome = 'rejected' | 'unknown';

interface CodeInfo {
  /** The HTTP status of an answer with this error; the outcome of a write may change it. */
  readonly status: number;
  /** The outcome that the error has for a write. */
  readonly outcome: Outcome;
  /** True if the request may succeed later without being changed. */
  readonly retriable: boolean;
  readonly summary: string;
}

const kind =
  (outcome: Outcome, retriable: boolean) =>
  (status: number, summary: string): CodeInfo => ({ status, outcome, retriable, summary });
const rejected = kind('rejected', false);
const retry = kind('rejected', true);
const unknown = kind('unknown', true);

export const ERROR_CODES = {
  // input
  'bad-request': rejected(400, 'the request is not well formed'),
  'malformed-json': rejected(400, 'the body is not valid JSON'),
  'malformed-batch': rejected(400, 'the record batch does not parse or fails its checksum'),
  'malformed-frame': rejected(400, 'a frame on the connection does not parse'),
  'unsupported-version': rejected(400, 'the message or file has a version this node does not know'),
  'unsupported-media-type': rejected(415, 'the content type is not one this route takes'),
  'method-not-allowed': rejected(405, 'the path exists, the method does not apply to it'),
  'not-found': rejected(404, 'no such route'),
  'unknown-topic': rejected(404, 'no topic of that name'),
  'unknown-partition': rejected(404, 'the topic has no such partition'),
  'unknown-view': rejected(404, 'no view of that name'),
  'unknown-entry': rejected(404, 'the view has no live entry under that key'),
  'unknown-user': rejected(404, 'no user of that name'),
  'user-exists': rejected(409, 'a user of that name exists'),
  'topic-exists': rejected(409, 'a topic of that name exists'),
  'key-too-large': rejected(413, 'the key is longer than the limit'),
  'record-too-large': rejected(413, 'the record is larger than the limit'),
  'request-too-large': rejected(413, 'the request is larger than the limit'),
  'too-deep': rejected(400, 'the JSON is nested deeper than the limit'),
  'unsafe-key': rejected(400, 'the JSON has a member name that is not accepted'),
  'invalid-value': rejected(422, 'the value does not fit the schema that its topic declares'),
  'no-index': rejected(400, 'the query would read too many rows; the error names the index that would serve it'),
  'offset-out-of-range': rejected(400, 'the offset is below the log start or beyond the end'),
  'condition-failed': rejected(412, 'the condition of the write did not hold'),
  'not-unique': rejected(409, 'another entry has the value of a field that its topic declares as unique'),
  'missing-parent': rejected(
    409,
    'the entry that a field of belongsTo names does not exist, or a row refuses its deletion',
  ),
  'wrong-type': rejected(409, 'the entry holds another data type'),
  'unknown-command': rejected(400, 'the data type has no such command'),
  'not-an-integer': rejected(400, 'an argument or a value is no whole number within the limits'),
  'not-a-number': rejected(400, 'an argument or a value is no decimal number'),
  overflow: rejected(400, 'the number that the command makes would be beyond the limits'),
  syntax: rejected(400, 'the arguments of the command do not go together'),
  'index-out-of-range': rejected(400, 'the index or offset is beyond the ends of what is there'),
  'cross-partition': rejected(400, 'the keys are in different partitions'),
  unauthorized: rejected(401, 'credentials are missing or wrong'),
  forbidden: rejected(403, 'the credentials, or the site of a web page, do not allow this'),
  'foreign-host': rejected(421, 'the request names a host that this node is not known as'),
  // sessions
  'session-expired': rejected(409, 'the producer id is not known any more; get a new one'),
  'sequence-gap': retry(409, 'an earlier batch of the producer has not arrived'),
  'sequence-reused': rejected(409, 'the sequence number was used for another batch, too long ago to know its answer'),
  'idempotency-conflict': rejected(409, 'the idempotency key was used for another request'),
  // consumer groups
  'unknown-group': rejected(404, 'no consumer group of that name'),
  'group-not-empty': rejected(409, 'the consumer group has members'),
  'group-full': rejected(409, 'the consumer group has as many members as it may have'),
  'unknown-member': rejected(409, 'the consumer group has no such member any more; join again'),
  'member-id-required': rejected(409, 'a new member joins again with the id that it is given'),
  'fenced-member': rejected(409, 'another member has taken the place of this one'),
  'stale-generation': rejected(409, 'the partitions have been shared out anew since; join again'),
  rebalancing: rejected(409, 'the partitions are being shared out anew; join again'),
  'inconsistent-protocol': rejected(409, 'the members of the consumer group share out partitions in other ways'),
  // transactions
  'unknown-transaction': rejected(404, 'no producer has that transactional id'),
  'producer-fenced': rejected(409, 'a newer producer has the transactional id, or the transaction was aborted'),
  'no-transaction': rejected(409, 'the producer has no open transaction that this request belongs to'),
  'transaction-open': retry(503, 'the request has to wait for the end of an open transaction'),
  // state of the cluster
  repartitioned: rejected(409, 'the topic has gained partitions; send the request again by the new count'),
  'not-leader': retry(503, 'this node does not lead the partition'),
  'no-leader': retry(503, 'the partition has no leader at the moment'),
  'too-old': retry(503, 'the view is older than asked, and what could tell its age cannot be reached'),
  'not-ready': retry(503, 'the node or the view is not ready'),
  'view-halted': rejected(503, 'the view stopped at an event that it could not apply'),
  'shutting-down': retry(503, 'the node is stopping'),
  overloaded: retry(429, 'a queue is full; slow down'),
  'storage-full': retry(503, 'too many disks are full, or the memory for views is; writes are rejected'),
  'storage-damaged': rejected(503, 'the partition on this node is damaged'),
  'membership-change-pending': retry(409, 'another membership change is under way'),
  'not-a-member': rejected(404, 'no such member'),
  'no-room': rejected(409, 'the nodes have no room for the replicas'),
  'node-away': rejected(409, 'the node does not answer'),
  'node-up': rejected(409, 'the node is up'),
  'majority-lost': rejected(409, 'most replicas of a partition would be given up'),
  'learner-lagging': retry(409, 'the learner is too far behind to be promoted'),
  'pin-lost': rejected(409, 'the moment at which a function reads is not kept any more'),
  'too-slow': retry(503, 'the reader did not keep up and was dropped; resume from the last position'),
  'connection-lost': unknown(504, 'the connection ended before the answer came'),
  timeout: unknown(504, 'no answer in time; the outcome is not known'),
  'leadership-lost': unknown(504, 'the leader changed while the write was under way'),
  'result-evicted': unknown(504, 'the write is committed; its result is no longer kept'),
  // start
  'bad-option': rejected(400, 'an option has a value that is not allowed'),
  'directory-locked': rejected(500, 'another process uses the data directory'),
  'directory-foreign': rejected(500, 'the data directory belongs to another node or cluster'),
  'address-in-use': rejected(500, 'another process listens on the address'),
  'cluster-mismatch': rejected(500, 'the peer belongs to another cluster'),
  // bugs
  internal: unknown(500, 'a defect in the server'),
} as const satisfies Record<string, CodeInfo>;

/** The stable name of a kind of error, such as `condition-failed`. */
export type ErrorCode = keyof typeof ERROR_CODES;

export const isErrorCode = (value: unknown): value is ErrorCode =>
  typeof value === 'string' && Object.hasOwn(ERROR_CODES, value);

export interface ErrorOptions {
  readonly cause?: unknown;
  /** Overrides the table's outcome, e.g. for a `not-leader` that came before anything was sent. */
  readonly outcome?: Outcome;
  /** Facts a program can act on: leader hint, limit, line number … JSON values only. */
  readonly details?: Readonly<Record<string, unknown>>;
}

/** An expected failure. Match it by its `code`, because messages may change. */
export class TidelineError extends Error {
  readonly code: ErrorCode;
  /** Whether a failed write may still take effect. */
  readonly outcome: Outcome;
  /** Facts that a program can act on, such as a limit or an offset. */
  readonly details: Readonly<Record<string, unknown>>;

  constructor(code: ErrorCode, message: string, options: ErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.name = 'TidelineError';
    this.code = code;
    this.outcome = options.outcome ?? ERROR_CODES[code].outcome;
    this.details = options.details ?? {};
  }

  /** Whether the same call may succeed later. See `outcome` before repeating a write. */
  get retriable(): boolean {
    return ERROR_CODES[this.code].retriable;
  }
}

/** Tells whether a caught value is a TidelineError, and has this code if one is given. */
export const isTidelineError = <Code extends ErrorCode = ErrorCode>(
  error: unknown,
  code?: Code,
): error is TidelineError & { readonly code: Code } =>
  error instanceof TidelineError && (code === undefined || error.code === code);

/** Whether the voters of a partition are in a region that cannot be reached. Such calls fail at once, because the outage may be long. */
export const isRegionUnreachable = ({ code, details }: TidelineError): boolean =>
  code === 'no-leader' && details['region'] !== undefined;

/** The advice that goes with every message about views that have reached `--memory-max`. */
export const MEMORY_REMEDY =
  'Delete entries or topics, let entries expire, start another node with --join, or raise --memory-max';

/** The advice that goes with every message about a full heap. */
export const HEAP_REMEDY =
  'Raise --max-old-space-size in NODE_OPTIONS, delete rows of derived views, or look for code in the process that keeps data';

/** Whether a write is refused for a host's memory and not for disks. Both have one code, at which released clients stop retrying. */
export const isMemoryFull = ({ code, details }: Pick<TidelineError, 'code' | 'details'>): boolean =>
  code === 'storage-full' && (details['option'] === 'memory-max' || details['option'] === 'max-old-space-size');

/** Whether a write has broken `unique` or `belongsTo`. */
export const isViolation = (code: ErrorCode): boolean => code === 'not-unique' || code === 'missing-parent';

/** Converts any thrown value to a TidelineError. Other errors become `internal`, with the original as `cause`. */
export const toTidelineError = (error: unknown): TidelineError =>
  error instanceof TidelineError
    ? error
    : new TidelineError('internal', error instanceof Error ? error.message : String(error), { cause: error });

/**
 * Turns the error of the last attempt into the error of the whole call. If an earlier attempt is in doubt, the outcome of the call is
 * unknown, even if the last attempt was rejected.
 */
export const errorOfCall = (error: TidelineError, inDoubt: boolean, outOfTime: boolean): TidelineError => {
  // `repartitioned` proves that no attempt has appended the batch. A violation is stored as the answer to all attempts.
  if (!inDoubt || error.outcome === 'unknown' || error.code === 'repartitioned' || isViolation(error.code))
    return error;
  if (outOfTime && error.code !== 'transaction-open') {
    return new TidelineError('timeout', `no answer in time; at last: ${error.message}`, {
      cause: error,
      details: { last: error.code },
    });
  }
  return new TidelineError(error.code, error.message, { outcome: 'unknown', cause: error, details: error.details });
};

/** The refusal of a node that stops. */
export const nodeStopping = (): TidelineError => new TidelineError('shutting-down', 'the node is stopping');
