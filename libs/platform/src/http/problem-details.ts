/**
 * Errors as HTTP answers: RFC 9457 problem details.
 *
 *   {"type": "urn:tideline:error:no-leader", "title": "the partition has no leader at the moment", "status": 503,
 *    "detail": "partition orders/3 has no leader", "code": "no-leader", "outcome": "rejected", "details": {…}}
 *
 * `code` is what programs match. `outcome` is there on writes: `rejected` has not and will not take effect,
 * `unknown` may still.
 */
import { ERROR_CODES, toTidelineError, withheld, type ErrorCode, type Outcome, type TidelineError } from '#kernel';

export const PROBLEM_CONTENT_TYPE = 'application/problem+json';

/** The default of `Retry-After`: about one election. */
const RETRY_AFTER_SECONDS = 1;

export interface ProblemBody {
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  readonly code: ErrorCode;
  readonly outcome?: Outcome;
  readonly details?: Readonly<Record<string, unknown>>;
}

export interface Problem {
  readonly status: number;
  readonly headers: Record<string, string>;
  readonly body: ProblemBody;
}

export interface ProblemContext {
  /** True if the request could have changed something, so that the outcome is stated. */
  readonly write: boolean;
}

/** GET, HEAD and OPTIONS change nothing; everything else counts as a write. */
export const isWriteMethod = (method: string): boolean => !/^(GET|HEAD|OPTIONS)$/i.test(method);

/** Returns the answer to an error. Any error but a TidelineError is a defect: its message is hidden, and the caller must log it. */
export function toProblem(thrown: unknown, { write }: ProblemContext): Problem {
  const error = toTidelineError(thrown);
  const status = statusOf(error, write);
  const headers: Record<string, string> = { 'content-type': PROBLEM_CONTENT_TYPE, 'cache-control': 'no-store' };
  const { retryAfterMs, allow } = error.details;
  if (status === 429 || (status === 503 && error.retriable)) {
    headers['retry-after'] = String(
      typeof retryAfterMs === 'number' ? Math.max(1, Math.ceil(retryAfterMs / 1000)) : RETRY_AFTER_SECONDS,
    );
  }
  if (status === 405 && Array.isArray(allow)) headers.allow = allow.join(', ');
  if (status === 401) headers['www-authenticate'] = 'Basic realm="tideline", charset="UTF-8"';
  const body: ProblemBody = {
    type: `urn:tideline:error:${error.code}`,
    title: ERROR_CODES[error.code].summary,
    status,
    detail: error.code === 'internal' ? 'a defect in the server; its log says more' : withheld(error.message),
    code: error.code,
    ...(write && { outcome: error.outcome }),
    ...(Object.keys(error.details).length > 0 && { details: error.details }),
  };
  return { status, headers, body };
}

/** 504 says "may have happened" and 503 "has not": on a write the outcome decides which of the two it is. */
function statusOf(error: TidelineError, write: boolean): number {
  const { status } = ERROR_CODES[error.code];
  if (!write || status === 500) return status;
  if (error.outcome === 'unknown') return 504;
  return status === 504 ? 503 : status;
}

/** Codes for statuses that come from elsewhere: Nest's own exceptions, Fastify's errors. */
const CODE_OF_STATUS: Readonly<Record<number, ErrorCode>> = {
  400: 'bad-request',
  401: 'unauthorized',
  403: 'forbidden',
  404: 'not-found',
  405: 'method-not-allowed',
  408: 'bad-request',
  412: 'condition-failed',
  413: 'request-too-large',
  414: 'key-too-large',
  415: 'unsupported-media-type',
  422: 'bad-request',
  429: 'overloaded',
  431: 'request-too-large',
  503: 'not-ready',
  504: 'timeout',
};

/** Returns the closest code for a status. Any other 4xx is a bad request, and any other 5xx a defect. */
export const codeOfStatus = (status: number): ErrorCode =>
  CODE_OF_STATUS[status] ?? (status >= 400 && status < 500 ? 'bad-request' : 'internal');
