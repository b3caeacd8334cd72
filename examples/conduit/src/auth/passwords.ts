import { randomBytes, scrypt, timingSafeEqual } from 'node:crypto';

const SALT_BYTES = 16;
const HASH_BYTES = 32;
const COST = { N: 2 ** 14, r: 8, p: 5 };

const derive = (password: string, salt: Buffer): Promise<Buffer> =>
  new Promise((resolve, reject) =>
    scrypt(password.normalize(), salt, HASH_BYTES, COST, (error, hash) => (error ? reject(error) : resolve(hash))),
  );

/** Returns a random salt and the password's scrypt hash, as one text. */
export const hashPassword = async (password: string): Promise<string> => {
  const salt = randomBytes(SALT_BYTES);
  return Buffer.concat([salt, await derive(password, salt)]).toString('base64');
};

/** Without a stored hash the answer is false, and takes as long as for a wrong password. */
export const isPassword = async (password: string, stored: string | undefined): Promise<boolean> => {
  const bytes = stored === undefined ? randomBytes(SALT_BYTES + HASH_BYTES) : Buffer.from(stored, 'base64');
  return timingSafeEqual(await derive(password, bytes.subarray(0, SALT_BYTES)), bytes.subarray(SALT_BYTES));
};
