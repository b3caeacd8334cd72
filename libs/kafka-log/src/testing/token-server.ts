import { generateKeyPairSync, sign } from 'node:crypto';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import type { TlsOptions } from 'node:tls';

type TokenAnswer = readonly [status: number, body: string];

const encoded = (part: object): string => Buffer.from(JSON.stringify(part)).toString('base64url');

/** An OAuth server on 127.0.0.1 for one client. It issues signed JWTs at /token, and has their key at /keys. */
export class TokenServer {
  static readonly SECRET = 'hunter2+/';
  readonly requests: { readonly login: string; readonly form: string }[] = [];
  readonly issued: string[] = [];
  lifetimeSeconds = 3_600;
  audience = 'kafka';
  /** The answer that requests get in place of a token. */
  failure: TokenAnswer | null = null;
  private readonly keys = generateKeyPairSync('ec', { namedCurve: 'P-256' });

  private constructor(
    private readonly server: Server,
    readonly origin: string,
  ) {
    server.on('request', async (request, response) => {
      const [status, body] = this.answer(request, await text(request).catch(() => ''));
      response.writeHead(status, { 'content-type': 'application/json' }).end(body);
    });
  }

  static async start(tls?: TlsOptions): Promise<TokenServer> {
    const server = tls === undefined ? createServer() : createTlsServer(tls);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return new TokenServer(server, `${tls ? 'https' : 'http'}://127.0.0.1:${(server.address() as AddressInfo).port}`);
  }

  issue(): string {
    const iat = Math.floor(Date.now() / 1000);
    const claims = { iss: this.origin, sub: 'tide', aud: this.audience, iat, exp: iat + 1 + this.lifetimeSeconds };
    const signed = `${encoded({ alg: 'ES256', kid: 'first' })}.${encoded(claims)}`;
    const signature = sign('sha256', Buffer.from(signed), { key: this.keys.privateKey, dsaEncoding: 'ieee-p1363' });
    this.issued.push(`${signed}.${signature.toString('base64url')}`);
    return this.issued.at(-1)!;
  }

  async close(): Promise<void> {
    this.server.closeAllConnections();
    await new Promise((resolve) => this.server.close(resolve));
  }

  private answer({ url, headers }: IncomingMessage, form: string): TokenAnswer {
    if (url === '/keys')
      return [200, JSON.stringify({ keys: [{ ...this.keys.publicKey.export({ format: 'jwk' }), kid: 'first' }] })];
    const login = Buffer.from(headers.authorization?.replace('Basic ', '') ?? '', 'base64').toString();
    this.requests.push({ login, form });
    if (decodeURIComponent(login) !== `tide:${TokenServer.SECRET}`)
      return [401, JSON.stringify({ error: 'invalid_client', error_description: `${login} is unknown` })];
    return this.failure ?? [200, JSON.stringify({ access_token: this.issue(), expires_in: this.lifetimeSeconds })];
  }
}
