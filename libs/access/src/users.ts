import { createHash } from 'node:crypto';
import { NO_OFFSET, TidelineError, type Offset } from '#kernel';
import type { RecordInput, UserChange } from '#wire';
import { AccessRules } from './access-rules.js';
import { isPasswordVerifier, type PasswordVerifier } from './password-verifier.js';

export interface TokenRecord {
  /** Unique among the tokens of the user. */
  readonly id: string;
  /** SHA-256 of the token, Base64. */
  readonly hash: string;
  /** When the token was made, ms since 1970. */
  readonly since: number;
  /** The day on which the token was last used, as ms since 1970; undefined: it never was. */
  readonly lastUsed?: number;
}

/** A user in the cluster's metadata. */
export interface UserRecord {
  readonly name: string;
  /** Texts that `AccessRules` parses. */
  readonly allow: readonly string[];
  /** Newest first. */
  readonly passwords: readonly PasswordVerifier[];
  readonly tokens: readonly TokenRecord[];
}

export interface KnownUser {
  readonly record: UserRecord;
  readonly rules: AccessRules;
  /** Offset of the user's newest record. A change names the offset that it is based on, so that no other change is overwritten. */
  readonly offset: Offset;
}

export const USER_NAME_PATTERN = /^[a-zA-Z0-9._@-]{1,64}$/;
/** Passwords, and tokens, that a user may have at a time. Two allow rotation without a gap. */
export const CREDENTIALS_MAX = 2;

const USERS_MAX = 10_000;

const USER_KEY_PREFIX = 'user/';

const userKey = (name: string): string => `${USER_KEY_PREFIX}${name}`;

export const tokenHash = (token: string): string => createHash('sha256').update(token).digest('base64');

/**
 * The users of the cluster, as the records of group 0 say:
 *
 *     key user/<name>   value: a UserRecord as JSON; tombstone: the user is removed
 */
export class Users {
  private readonly byName = new Map<string, KnownUser>();
  private readonly nameByToken = new Map<string, string>();

  get all(): ReadonlyMap<string, KnownUser> {
    return this.byName;
  }

  withToken(token: string): KnownUser | null {
    return this.byName.get(this.nameByToken.get(tokenHash(token)) ?? '') ?? null;
  }

  /** Ignores other keys and invalid values. Returns whether a user changed. */
  applyRecord(key: string, value: Buffer | null, offset: Offset): boolean {
    if (!key.startsWith(USER_KEY_PREFIX)) return false;
    const name = key.slice(USER_KEY_PREFIX.length);
    const record = value === null ? null : parseUserRecord(value.toString());
    const rules = AccessRules.parse(record?.allow ?? []);
    if (value !== null && (record?.name !== name || typeof rules === 'string')) return false;
    for (const { hash } of this.byName.get(name)?.record.tokens ?? []) this.nameByToken.delete(hash);
    if (record === null) return this.byName.delete(name);
    this.byName.set(name, { record, rules: rules as AccessRules, offset });
    for (const { hash } of record.tokens) this.nameByToken.set(hash, name);
    return true;
  }
}

/** The record that makes the change, or null if nothing would change. */
export const decideUser = (
  users: Users,
  { name, expected, record }: UserChange,
): RecordInput | null | TidelineError => {
  const user = users.all.get(name);
  if ((user ? JSON.stringify(user.record) : null) === record) return null;
  if ((user?.offset ?? NO_OFFSET) !== expected)
    return new TidelineError('condition-failed', `user ${name} was changed by somebody else at the same time`);
  if (user === undefined && users.all.size >= USERS_MAX)
    return new TidelineError('bad-request', `there are ${USERS_MAX} users; remove one first`);
  if (record !== null && parseUserRecord(record)?.name !== name)
    return new TidelineError('bad-request', `what is to be kept of user ${name} is no record of a user`);
  return { key: Buffer.from(userKey(name)), value: record === null ? null : Buffer.from(record) };
};

const isTokenRecord = (value: unknown): value is TokenRecord => {
  const { id, hash, since, lastUsed = since } = (value ?? {}) as Record<string, unknown>;
  return (
    typeof id === 'string' && typeof hash === 'string' && Number.isSafeInteger(since) && Number.isSafeInteger(lastUsed)
  );
};

/** Returns null unless the text is a valid UserRecord. */
const parseUserRecord = (json: string): UserRecord | null => {
  let value: unknown;
  try {
    value = JSON.parse(json);
  } catch {
    return null;
  }
  const { name, allow, passwords, tokens } = (value ?? {}) as Record<string, unknown>;
  if (typeof name !== 'string' || !USER_NAME_PATTERN.test(name)) return null;
  if (!Array.isArray(allow) || !allow.every((rule) => typeof rule === 'string')) return null;
  if (!Array.isArray(passwords) || !passwords.every(isPasswordVerifier)) return null;
  if (!Array.isArray(tokens) || !tokens.every(isTokenRecord)) return null;
  return { name, allow, passwords, tokens };
};
