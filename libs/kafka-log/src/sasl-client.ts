import { createHash, createHmac, pbkdf2Sync, randomBytes, timingSafeEqual } from 'node:crypto';
import { TidelineError, toTidelineError } from '#kernel';
import type { BearerTokens } from './bearer-tokens.js';

export const SASL_MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'] as const;

export type SaslAccount = PasswordAccount | BearerAccount;

export interface BearerAccount {
  readonly mechanism: 'OAUTHBEARER';
  readonly tokens: BearerTokens;
  /** Further fields of the login, each as `name=value`. */
  readonly extensions: readonly string[];
}

interface PasswordAccount {
  readonly mechanism: Exclude<(typeof SASL_MECHANISMS)[number], 'OAUTHBEARER'>;
  readonly username: string;
  readonly password: string;
}

/** Sends a message of the login and resolves with the broker's. */
export type SaslExchange = (message: Buffer) => Promise<Buffer>;

const NONCE_BYTES = 18;
/** Limit on SCRAM iterations, so that a fake broker cannot keep the process busy. */
const ITERATIONS_MAX = 1_000_000;

export interface SaslLogin {
  readonly mechanism: SaslAccount['mechanism'];
  /** Says in a message what a broker has refused. */
  readonly subject: string;
  /** @throws (rejects) TidelineError `unauthorized`, also if the broker cannot prove that it knows the password */
  run(exchange: SaslExchange): Promise<unknown>;
}

/** Gets what a login needs, so that no connection waits for a token. @throws (rejects) TidelineError `not-ready` · `unauthorized` */
export const prepareLogin = async (account: SaslAccount): Promise<SaslLogin> => {
  if (account.mechanism === 'OAUTHBEARER') {
    const token = await account.tokens.current();
    return { mechanism: account.mechanism, subject: 'the token', run: (exchange) => bearer(account, token, exchange) };
  }
  const { mechanism, username, password } = account;
  return {
    mechanism,
    subject: `user ${username}`,
    run: (exchange) =>
      mechanism === 'PLAIN' ? exchange(Buffer.from(`\0${username}\0${password}`)) : scram(account, exchange),
  };
};

/** OAUTHBEARER (RFC 7628). A broker refuses a token with a message, and fails the login when the client has acknowledged that. */
const bearer = async ({ tokens, extensions }: BearerAccount, token: string, exchange: SaslExchange): Promise<void> => {
  try {
    const refusal = await exchange(Buffer.from(['n,,', `auth=Bearer ${token}`, ...extensions, '', ''].join('\x01')));
    if (refusal.length === 0) return tokens.noteAccepted();
    await exchange(Buffer.from('\x01'));
    throw new TidelineError('unauthorized', 'the broker refuses the token');
  } catch (thrown) {
    const { code, message } = toTidelineError(thrown);
    if (code !== 'unauthorized') throw thrown;
    const error = new TidelineError(code, message.replaceAll(token, '…'));
    tokens.noteRefused(token, error);
    throw error;
  }
};

/** SCRAM (RFC 5802), the client's side: proves that it knows the password, and has the broker prove that it knows the verifier. */
const scram = async ({ mechanism, username, password }: PasswordAccount, exchange: SaslExchange): Promise<void> => {
  const algorithm = mechanism === 'SCRAM-SHA-256' ? 'sha256' : 'sha512';
  const hmac = (key: Buffer, text: string): Buffer => createHmac(algorithm, key).update(text).digest();
  const nonce = randomBytes(NONCE_BYTES).toString('base64');
  const bare = `n=${username.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${nonce}`;
  const challenge = (await exchange(Buffer.from(`n,,${bare}`))).toString();
  const [, fullNonce = '', salt = '', rounds = '0'] = /^r=([^,]+),s=([^,]+),i=(\d{1,9})/.exec(challenge) ?? [];
  const iterations = Number(rounds);
  if (!fullNonce.startsWith(nonce) || iterations < 1 || iterations > ITERATIONS_MAX) throw brokerNotVerified();
  const length = createHash(algorithm).digest().length;
  const salted = pbkdf2Sync(password, Buffer.from(salt, 'base64'), iterations, length, algorithm);
  const clientKey = hmac(salted, 'Client Key');
  const withoutProof = `c=biws,r=${fullNonce}`;
  const signed = `${bare},${challenge},${withoutProof}`;
  const signature = hmac(createHash(algorithm).update(clientKey).digest(), signed);
  const proof = Buffer.from(clientKey.map((byte, i) => byte ^ signature[i])).toString('base64');
  const answer = (await exchange(Buffer.from(`${withoutProof},p=${proof}`))).toString();
  const shown = Buffer.from(/^v=([^,]+)/.exec(answer)?.[1] ?? '', 'base64');
  const expected = hmac(hmac(salted, 'Server Key'), signed);
  if (shown.length !== expected.length || !timingSafeEqual(shown, expected)) throw brokerNotVerified();
};

const brokerNotVerified = (): TidelineError =>
  new TidelineError('unauthorized', 'the broker could not prove that it knows the password of this user');
