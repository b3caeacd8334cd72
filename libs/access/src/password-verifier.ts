import { createHash, createHmac, pbkdf2, randomBytes, timingSafeEqual } from 'node:crypto';

/**
 * The SCRAM-SHA-256 verifier of a password (RFC 5802 §3, RFC 7677), in Base64. It serves both plain logins and SCRAM exchanges.
 *
 *     salted    = PBKDF2-HMAC-SHA-256(password, salt, iterations)
 *     storedKey = SHA-256(HMAC(salted, "Client Key"))      serverKey = HMAC(salted, "Server Key")
 */
export interface PasswordVerifier {
  readonly salt: string;
  readonly iterations: number;
  readonly storedKey: string;
  readonly serverKey: string;
}

/** About 10 ms of CPU time. RFC 7677 asks for 4096 at least. */
const ITERATIONS = 10_000;
const ITERATIONS_MAX = 1_000_000;
const SALT_BYTES = 16;
const KEY_BYTES = 32;

export const isPasswordVerifier = (value: unknown): value is PasswordVerifier => {
  const { salt, iterations, storedKey, serverKey } = (value ?? {}) as Record<string, unknown>;
  return (
    [salt, storedKey, serverKey].every((text) => typeof text === 'string') &&
    Number.isInteger(iterations) &&
    (iterations as number) >= 1 &&
    (iterations as number) <= ITERATIONS_MAX
  );
};

const derive = (
  password: string,
  salt: Buffer,
  iterations: number,
  hash: typeof pbkdf2,
): Promise<Omit<PasswordVerifier, 'salt'>> =>
  new Promise((resolve, reject) => {
    hash(password.normalize('NFKC'), salt, iterations, KEY_BYTES, 'sha256', (error, salted) => {
      if (error) return reject(error);
      const clientKey = createHmac('sha256', salted).update('Client Key').digest();
      resolve({
        iterations,
        storedKey: createHash('sha256').update(clientKey).digest('base64'),
        serverKey: createHmac('sha256', salted).update('Server Key').digest('base64'),
      });
    });
  });

export const verifierOf = async (password: string, hash = pbkdf2): Promise<PasswordVerifier> => {
  const salt = randomBytes(SALT_BYTES);
  return { salt: salt.toString('base64'), ...(await derive(password, salt, ITERATIONS, hash)) };
};

export const matchesPassword = async (
  verifier: PasswordVerifier,
  password: string,
  hash = pbkdf2,
): Promise<boolean> => {
  const { storedKey } = await derive(password, Buffer.from(verifier.salt, 'base64'), verifier.iterations, hash);
  return isEqual(storedKey, verifier.storedKey);
};

/** Compares equally long texts in a time that does not depend on where they differ. */
export const isEqual = (one: string, other: string): boolean =>
  one.length === other.length && timingSafeEqual(Buffer.from(one), Buffer.from(other));
