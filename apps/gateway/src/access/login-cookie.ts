import { createHmac } from 'node:crypto';
import { isEqual } from '#access';

/**
 * What a browser keeps instead of a password, good on every node:
 *
 *     NAME.EXPIRES.MAC     name in Base64url, ms since 1970, HMAC-SHA-256 of both
 *
 * The key is what the cluster keeps of the password or token that was shown at login, so the cookie ends with it.
 */
const macOf = (credential: string, name: string, expiresMs: number): string =>
  createHmac('sha256', credential).update(`login ${name} ${expiresMs}`).digest('base64url');

export const loginCookie = (name: string, credential: string, expiresMs: number): string =>
  `${Buffer.from(name).toString('base64url')}.${expiresMs}.${macOf(credential, name, expiresMs)}`;

/** Returns the user and the credential that signed the cookie, or null if none did or the cookie has expired. */
export const credentialOfCookie = (
  cookie: string,
  credentialsOf: (name: string) => readonly string[],
  nowMs: number,
): { readonly name: string; readonly credential: string } | null => {
  const [, encoded, expires, mac] = /^([\w-]{1,128})\.(\d{1,15})\.([\w-]{1,64})$/.exec(cookie) ?? [];
  if (mac === undefined || Number(expires) <= nowMs) return null;
  const name = Buffer.from(encoded, 'base64url').toString();
  const credential = credentialsOf(name).find((each) => isEqual(macOf(each, name, Number(expires)), mac));
  return credential === undefined ? null : { name, credential };
};
