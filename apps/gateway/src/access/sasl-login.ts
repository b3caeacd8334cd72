import { createHash, createHmac, randomBytes } from 'node:crypto';
import { isEqual, type PasswordVerifier } from '#access';
import { TidelineError } from '#kernel';
import type { Access, Visitor } from './access.js';
import type { User } from './user.js';

/** The server's side of a SASL exchange. */
export interface SaslLogin {
  /** `user` is null until the exchange is complete. @throws (rejects) TidelineError `unauthorized` · `overloaded` · `not-ready` */
  answer(message: Buffer): Promise<{ readonly reply: Buffer; readonly user: User | null }>;
}

/** PLAIN (RFC 4616): authorization id (ignored), name and password, separated by zero bytes. A token can replace the password. */
export class PlainLogin implements SaslLogin {
  constructor(
    private readonly access: Access,
    private readonly visitor: Visitor,
  ) {}

  async answer(message: Buffer): Promise<{ readonly reply: Buffer; readonly user: User }> {
    const [, name, secret] = message.toString().split('\0');
    if (name === undefined || secret === undefined) throw malformed();
    return { reply: Buffer.alloc(0), user: await this.access.identify({ name, secret }, this.visitor) };
  }
}

const SERVER_NONCE_BYTES = 18;

/**
 * SCRAM-SHA-256 (RFC 5802, RFC 7677): the client proves that it knows the password, and the server that it has the verifier.
 *
 *     client  n,,n=NAME,r=NONCE                                server  r=NONCE+MORE,s=SALT,i=ITERATIONS
 *     client  c=biws,r=NONCE+MORE,p=PROOF                      server  v=SIGNATURE
 */
export class ScramLogin implements SaslLogin {
  private readonly serverNonce = randomBytes(SERVER_NONCE_BYTES).toString('base64');
  private begun: { readonly name: string; readonly verifier: PasswordVerifier; readonly messages: string } | null =
    null;

  constructor(
    private readonly access: Access,
    private readonly visitor: Visitor,
  ) {}

  answer(message: Buffer): Promise<{ readonly reply: Buffer; readonly user: User | null }> {
    return this.begun === null ? this.begin(message.toString()) : this.finish(message.toString(), this.begun);
  }

  private async begin(message: string): Promise<{ readonly reply: Buffer; readonly user: null }> {
    const [, bare, escapedName, clientNonce] = /^[ny],[^,]*,(n=([^,]+),r=([^,]+).*)$/.exec(message) ?? [];
    if (bare === undefined) throw malformed();
    const name = escapedName.replaceAll('=2C', ',').replaceAll('=3D', '=');
    const verifier = await this.access.verifierFor(name, this.visitor);
    const reply = `r=${clientNonce}${this.serverNonce},s=${verifier.salt},i=${verifier.iterations}`;
    this.begun = { name, verifier, messages: `${bare},${reply}` };
    return { reply: Buffer.from(reply), user: null };
  }

  private async finish(
    message: string,
    { name, verifier, messages }: NonNullable<ScramLogin['begun']>,
  ): Promise<{ readonly reply: Buffer; readonly user: User }> {
    const [, withoutProof, nonce, proof] = /^(c=[^,]*,r=([^,]+).*),p=([^,]+)$/.exec(message) ?? [];
    if (withoutProof === undefined) throw malformed();
    const signed = `${messages},${withoutProof}`;
    const signature = hmac(verifier.storedKey, signed);
    const clientKey = Buffer.from(proof, 'base64').map((byte, i) => byte ^ signature[i]);
    const isRight =
      // librdkafka 2.0 repeats its own part of the nonce.
      nonce.endsWith(this.serverNonce) &&
      isEqual(createHash('sha256').update(clientKey).digest('base64'), verifier.storedKey);
    const user = this.access.proved(name, verifier, { ...this.visitor, isRight });
    return { reply: Buffer.from(`v=${hmac(verifier.serverKey, signed).toString('base64')}`), user };
  }
}

const hmac = (keyBase64: string, text: string): Buffer =>
  createHmac('sha256', Buffer.from(keyBase64, 'base64')).update(text).digest();

const malformed = (): TidelineError => new TidelineError('unauthorized', 'the login is not well formed');
