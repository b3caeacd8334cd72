import { signal } from '@preact/signals';
import { parseExact } from './exact-json';

/** An error that the server answered (RFC 9457), or a failure to reach the server. */
export class Problem extends Error {
  constructor(
    message: string,
    readonly code: string,
    readonly status: number,
    readonly outcome: 'rejected' | 'unknown' | null = null,
    readonly details: Readonly<Record<string, unknown>> = {},
  ) {
    super(message);
  }
}

export interface Answer<T> {
  readonly data: T;
  readonly headers: Headers;
}

/** The time of the server's last answer while it is unreachable; null while it answers. */
export const unreachableSince = signal<number | null>(null);
let lastAnswerAt = Date.now();
/** Whether a request was rejected with status 401. */
export const loginNeeded = signal(false);
/** The name of the user who is logged in; empty while there are no users. */
export const user = signal('');
/** The number of logins so far. Pages load their data again when it changes. */
export const logins = signal(0);
/** The log time of the last answer minus the browser's time. Countdowns to expiry use the server's clock. */
export const clockSkewMs = signal(0);

const TIMEOUT_MS = 15_000;

const problemOf = async (response: Response): Promise<Problem> => {
  const body = (await response.json().catch(() => ({}))) as Partial<Record<'detail' | 'code' | 'outcome', string>> & {
    details?: Record<string, unknown>;
  };
  const { detail = `the server answered ${response.status}`, code = 'internal', outcome = null, details } = body;
  return new Problem(detail, code, response.status, outcome as Problem['outcome'], details);
};

/** Sends a request. The path is relative to the page, which a proxy may serve below a prefix. @throws (rejects) Problem */
export const request = async (
  path: string,
  init: RequestInit = {},
  isWrite = (init.method ?? 'GET') !== 'GET',
): Promise<Response> => {
  let response: Response;
  try {
    // An entry keeps its ETag when its time to live changes, so a browser's cache would show stale headers.
    response = await fetch(`.${path}`, { cache: 'no-store', signal: AbortSignal.timeout(TIMEOUT_MS), ...init });
  } catch (error) {
    if (init.signal?.aborted) throw error;
    unreachableSince.value ??= lastAnswerAt;
    const detail = isWrite ? 'The connection was lost before the answer came' : 'The server does not answer';
    throw new Problem(detail, 'connection-lost', 0, isWrite ? 'unknown' : null);
  }
  lastAnswerAt = Date.now();
  unreachableSince.value = null;
  const logTime = response.headers.get('tideline-log-time');
  if (logTime !== null && !path.includes('at=')) clockSkewMs.value = Date.parse(logTime) - Date.now();
  if (response.ok) return response;
  const problem = await problemOf(response);
  if (response.status === 401) loginNeeded.value = true;
  throw problem;
};

/** Reads JSON. A `query` is posted, and changes nothing. */
export const getJson = async <T>(path: string, signal?: AbortSignal, query?: object): Promise<Answer<T>> => {
  const posted = query && {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(query),
  };
  const response = await request(path, { ...posted, ...(signal && { signal }) }, false);
  return { data: parseExact(await response.text()) as T, headers: response.headers };
};

export const send = async <T>(
  method: 'POST' | 'PUT' | 'PATCH' | 'DELETE',
  path: string,
  body?: unknown,
  headers: Readonly<Record<string, string>> = {},
): Promise<T> => {
  const isJson = body !== undefined && typeof body !== 'string' && !(body instanceof Uint8Array);
  const response = await request(path, {
    method,
    headers: { ...(isJson && { 'content-type': 'application/json' }), ...headers },
    ...(body !== undefined && { body: (isJson ? JSON.stringify(body) : body) as BodyInit }),
  });
  const text = await response.text();
  return (text === '' ? null : parseExact(text)) as T;
};

/** Returns the path of an entry. The key is in base64url, so that no browser takes it for `..`. */
export const keyPath = (view: string, key: string, rest = ''): string =>
  `/v1/views/${encodeURIComponent(view)}/entries/${key}${rest}?keyEncoding=base64url`;
