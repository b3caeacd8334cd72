import { request as requestPlain, type ClientRequest, type IncomingMessage } from 'node:http';
import { request as requestTls } from 'node:https';
import type { ConnectionOptions } from 'node:tls';
import type { IssuedToken, TokenSource } from './bearer-tokens.js';

const ANSWER_BYTES_MAX = 1024 * 1024;
/** The errors of RFC 6749. Nothing else of a refusal is shown, because a server may repeat the request in it. */
const KNOWN_ERROR = /^(invalid_(request|client|grant|scope)|unauthorized_client|unsupported_grant_type|access_denied)$/;

export interface ClientCredentials {
  readonly url: URL;
  /** `id:secret`. */
  readonly login: string;
  /** Empty: none is asked for. */
  readonly scope: string;
  /** Settings for https. */
  readonly tls: ConnectionOptions;
}

/** Gets tokens by OAuth's grant of client credentials. It follows no redirect, so the secret goes to one address only. */
export class TokenEndpoint implements TokenSource {
  readonly name: string;
  private request: ClientRequest | null = null;

  constructor(private readonly credentials: ClientCredentials) {
    this.name = `the token server ${credentials.url.origin}${credentials.url.pathname}`;
  }

  async issue(): Promise<IssuedToken> {
    const answer = await this.post();
    const { access_token: token, expires_in: seconds, error } = await fieldsOf(answer);
    if (answer.statusCode === 200) return { token, ...(Number(seconds) > 0 && { lifetimeMs: Number(seconds) * 1000 }) };
    const isKnown = typeof error === 'string' && KNOWN_ERROR.test(error);
    throw new Error(`status ${answer.statusCode}${isKnown ? `, ${error}` : ''}`);
  }

  reset(): void {
    this.request?.destroy();
  }

  private post(): Promise<IncomingMessage> {
    const { url, login, scope, tls } = this.credentials;
    const headers = { accept: 'application/json', 'content-type': 'application/x-www-form-urlencoded' };
    const options = { ...tls, method: 'POST', auth: login, headers, agent: false };
    return new Promise((resolve, reject) => {
      this.request = (url.protocol === 'https:' ? requestTls : requestPlain)(url, options, resolve)
        // The error for a name with several addresses has only a code.
        .on('error', ({ message, code }: NodeJS.ErrnoException) => reject(new Error(message || code)))
        .end(String(new URLSearchParams({ grant_type: 'client_credentials', ...(scope && { scope }) })));
    });
  }
}

/** An answer that is no JSON has no fields. The parser's error would quote it. */
const fieldsOf = async (answer: IncomingMessage): Promise<Readonly<Record<string, unknown>>> => {
  let body = '';
  for await (const chunk of answer.setEncoding('latin1')) {
    body += chunk as string;
    if (body.length > ANSWER_BYTES_MAX) throw new Error(`its answer has more than ${ANSWER_BYTES_MAX} bytes`);
  }
  try {
    return Object(JSON.parse(body)) as Record<string, unknown>;
  } catch {
    return {};
  }
};
