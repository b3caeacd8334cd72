import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { KeyAndValue } from '#api';
import { TidelineError, exactJson, exactText, isErrorCode, scalarText } from '#kernel';
import type { Command } from 'commander';
import { authorization, credentials } from './credentials.js';
import { durationOption } from './session.js';

/** The REST port is the native port minus this, unless --http is given (docs/operations.md, Ports). */
const PORT_DISTANCE = 1;
/** The greatest `timeoutMs` that REST takes. */
const NODE_TIMEOUT_MS_MAX = 600_000;
/** The time that a request and its answer may need for their way, with a new connection. */
const ANSWER_MS = 1000;

/** Node's `fetch` reports here that it begins to send a request. Its errors do not tell whether it got that far. */
const SENDING_CHANNEL = 'undici:client:sendHeaders';

type RestMethod = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';

interface RestOptions {
  readonly address: string;
  readonly http?: string;
  readonly timeout: string;
  readonly tls?: boolean;
}

/** Returns the nodes' REST base URLs, in the order in which they are tried. */
export const restAddressesOf = (command: Command): string[] => {
  const { address, http, tls = false } = command.optsWithGlobals<RestOptions>();
  const scheme = tls ? 'https' : 'http';
  if (http !== undefined) return http.split(',').map((one) => `${scheme}://${one.trim()}`);
  return address.split(',').map((one) => {
    const [, host, port] = /^(.*):(\d+)$/.exec(one.trim()) ?? [];
    if (host === undefined) throw new TidelineError('bad-option', `--address ${one}: host:port`);
    return `${scheme}://${host}:${Number(port) - PORT_DISTANCE}`;
  });
};

const timeoutMsOf = (command: Command): number =>
  durationOption('--timeout', command.optsWithGlobals<RestOptions>().timeout);

/** Returns a read's `timeoutMs`. It is shorter than --timeout, so that the node's reason for a long wait arrives in time. */
export const nodeTimeoutMsOf = (command: Command): number => {
  const timeoutMs = timeoutMsOf(command);
  return Math.min(NODE_TIMEOUT_MS_MAX, Math.ceil(timeoutMs - Math.min(ANSWER_MS, timeoutMs / 4)));
};

/**
 * Asks the first node that can be reached and is not stopping. An unanswered write is never repeated, because it may have taken effect.
 * @throws (rejects) TidelineError as the server's problem says, `timeout` or `connection-lost`
 */
export const askRest = async (
  command: Command,
  method: RestMethod,
  path: string,
  {
    untilBody = false,
    json,
    first = 0,
  }: {
    /** True if the response may take longer than --timeout. */
    readonly untilBody?: boolean;
    /** The body of the request. */
    readonly json?: object;
    /** The number of the address to begin with, modulo their count. A caller raises it to get past a node that stands still. */
    readonly first?: number;
  } = {},
): Promise<Response> => {
  const timeoutMs = timeoutMsOf(command);
  const addresses = restAddressesOf(command).map((_, i, all) => all[(first + i) % all.length]);
  const hint = '--http says where REST is, --tls that nodes have certificates';
  let why = 'nobody answers';
  for (const address of addresses) {
    let response: Response;
    let isSent = false;
    const noteSent = (): void => {
      isSent = true;
    };
    subscribe(SENDING_CHANNEL, noteSent);
    try {
      const signal = untilBody ? null : AbortSignal.timeout(timeoutMs);
      const headers = { ...authorization(credentials()), ...(json && { 'content-type': 'application/json' }) };
      response = await fetch(`${address}${path}`, {
        method,
        signal,
        headers,
        ...(json && { body: JSON.stringify(json) }),
      });
    } catch (error) {
      if (error instanceof Error && error.name === 'TimeoutError') {
        throw new TidelineError('timeout', `${address} has not answered within ${timeoutMs} ms`, { cause: error });
      }
      const { cause } = error as { cause?: unknown };
      if (cause instanceof Error && cause.message !== '') why = cause.message;
      if (!isSent || method === 'GET') continue;
      throw new TidelineError('connection-lost', `${address} has not answered: ${why} (${hint})`, { cause: error });
    } finally {
      unsubscribe(SENDING_CHANNEL, noteSent);
    }
    if (response.ok) return response;
    const problem = await problemOf(response);
    if (problem.code !== 'shutting-down' || problem.outcome !== 'rejected' || address === addresses.at(-1))
      throw problem;
  }
  throw new TidelineError('connection-lost', `cannot reach ${addresses.join(', ')}: ${why} (${hint})`, {
    outcome: 'rejected',
  });
};

const problemOf = async (response: Response): Promise<TidelineError> => {
  const problem = (await response.json().catch(() => ({}))) as { code?: unknown; detail?: unknown; outcome?: unknown };
  const code = isErrorCode(problem.code) ? problem.code : 'internal';
  const message = typeof problem.detail === 'string' ? problem.detail : `HTTP ${response.status}`;
  const { outcome } = problem;
  return new TidelineError(code, message, outcome === 'unknown' || outcome === 'rejected' ? { outcome } : {});
};

export const restJson = async <T>(
  command: Command,
  method: RestMethod,
  path: string,
  json?: object,
  { untilBody = false } = {},
): Promise<T> => jsonOf<T>(await askRest(command, method, path, { untilBody, ...(json && { json }) }));

/** @throws (rejects) TidelineError `connection-lost` */
export const jsonOf = async <T>(response: Response): Promise<T> => {
  const text = await response.text().catch((cause: unknown) => {
    throw new TidelineError('connection-lost', `the answer from ${response.url} is incomplete`, { cause });
  });
  return JSON.parse(text) as T;
};

/** Yields the pages of a REST query, following its cursor. */
export const restPages = async function* <T extends { readonly cursor: string | null }>(
  command: Command,
  path: string,
  given: Readonly<Record<string, string | undefined>>,
): AsyncGenerator<T, void, undefined> {
  const asked = Object.entries(given).filter((pair): pair is [string, string] => pair[1] !== undefined);
  for (let cursor: string | null = ''; cursor !== null;) {
    const query = new URLSearchParams(asked);
    if (cursor !== '') query.set('cursor', cursor);
    const page: T = exactJson(await (await askRest(command, 'GET', `${path}?${query.toString()}`)).text()) as T;
    yield page;
    ({ cursor } = page);
  }
};

/** Formats a value of `restPages` for a table. */
export const valueText = ({ value, valueBase64 }: KeyAndValue): string | null => {
  if (valueBase64 !== undefined) return `base64 ${valueBase64}`;
  return value === undefined ? null : typeof value === 'string' ? scalarText(value) : exactText(value);
};
