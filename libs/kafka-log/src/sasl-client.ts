import { createHash, createHmac, pbkdf2Sync, randomBytes, timingSafeEqual } from 'node:crypto';
import { TidelineError } from '#kernel';

export const SASL_MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const;

export interface SaslAccount {
  readonly mechanism: (typeof SASL_MECHANISMS)[number];
  readonly username: string;
  readonly password: string;
}

/** Sends a message of the login and resolves with the broker's. */
export type SaslExchange = (message: Buffer) => Promise<Buffer>;

const NONCE_BYTES = 18;
/** Limit on SCRAM iterations, so that a fake broker cannot keep the process busy. */
const ITERATIONS_MAX = 1_000_000;

/** Authenticates with SASL. @throws (rejects) TidelineError `unauthorized`, also if the broker cannot prove that it knows the password */
export const login = async (account: SaslAccount, exchange: SaslExchange): Promise<void> => {
  const { mechanism, username, password } = account;
  if (mechanism === 'PLAIN') await exchange(Buffer.from(`\0${username}\0${password}`));
  else await scram(account, exchange);
};

/** SCRAM (RFC 5802), the client's side: proves that it knows the password, and has the broker prove that it knows the verifier. */
const scram = async ({ mechanism, username, password }: SaslAccount, exchange: SaslExchange): Promise<void> => {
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
