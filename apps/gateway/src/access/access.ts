import { createHmac, hash, randomBytes } from 'node:crypto';
import {
  AccessRules,
  isEqual,
  tokenHash,
  verifierOf,
  matchesPassword,
  type KnownUser,
  type PasswordVerifier,
} from '#access';
import { ClusterMetadata } from '#cluster';
import type { ClusterAdmin } from '#command-log';
import { TidelineError, ConcurrencyLimit, type Offset, type Clock, type Scheduler } from '#kernel';
import type { Subscription } from 'rxjs';
import type { Machine } from '#platform';
import { PasswordAttempts } from './password-attempts.js';
import type { TokenIssuer } from './token-issuer.js';
import { Account, type ClosedReason, type DoorName, type Rejection, type RejectionReport, type User } from './user.js';

/** Credentials without a name are a token, or the password of the user `default`. */
export interface Credentials {
  readonly name: string | null;
  /** A password, or a token in its place. */
  readonly secret: string;
}

export interface Visitor {
  readonly door: DoorName;
  /** The client's address without its port. Wrong passwords are counted per address. */
  readonly address: string;
}

export interface AccessOptions {
  /** The cluster that stores the users. Null if the log is not a Tideline cluster, which means that there are no users. */
  readonly cluster: ClusterAdmin | null;
  readonly time: { readonly clock: Clock; readonly scheduler: Scheduler };
  readonly pbkdf2?: Machine['pbkdf2'];
  /** Credentials are needed also while there are no users. */
  readonly usersRequired: boolean;
  /** The OpenID Connect issuer of further users, if one is configured. */
  readonly issuer?: TokenIssuer | null;
  readonly refused?: (rejection: RejectionReport) => void;
}

interface Cookie {
  readonly value: string;
  readonly lifeMs: number;
}

export const TOKEN_PREFIX = 'tideline-';
const DEFAULT_USER = 'default';
/** The size of the cache of verified credentials, which need no key derivation. */
const VERIFIED_MAX = 10_000;
/** The most concurrent key derivations. Each takes a thread of the pool that also writes the log. */
const DERIVATIONS_MAX = 1;
/** The fake salt for an unknown name is as long as a real one. */
const SALT_BYTES = 16;
const UNTIL_TIMEOUT_MS = 5_000;
const CATCH_UP_WAIT_MS = 2_000;

const CREDENTIALS_NEEDED: ClosedReason = {
  code: 'unauthorized',
  message: 'credentials are needed: the name of a user with a password, or a token',
};
const STARTING: ClosedReason = { code: 'not-ready', message: 'this node does not know yet which users there are' };

/**
 * Authenticates clients for every protocol. A protocol passes the resulting User to reads, writes and administration, which check its
 * rights. Users are records of group 0. This class tails that log, so a change applies within moments, even to open connections.
 */
export class Access {
  private readonly metadata = new ClusterMetadata();
  /** Accounts by the stored hash of their password or token. */
  private readonly accounts = new Map<string, Account>();
  /** Accounts by the digest of the credentials that a client presented. */
  private readonly verified = new Map<string, Account>();
  /** Accounts of users that other nodes have identified, by name. */
  private readonly nodeAccounts = new Map<string, Account>();
  private readonly passwordChecks = new Map<string, Promise<Account | null>>();
  private readonly digestKey = randomBytes(16).toString('hex');
  private readonly attempts: PasswordAttempts;
  private readonly derivations = new ConcurrencyLimit(DERIVATIONS_MAX);
  private readonly guestAccount: Account;
  private readonly metadataSubscription: Subscription | null;
  private readonly waiting = new Set<() => void>();
  /** Whether all metadata that was committed at startup has been applied. */
  private caughtUp = false;
  private closed = false;
  /** Called whenever a token authenticates a client. */
  tokenUsed: (name: string, hash: string) => void = () => undefined;
  /** A dummy verifier, so that an unknown name takes as long to reject as a known one. */
  private readonly dummyVerifier: Promise<PasswordVerifier>;

  constructor(private readonly options: AccessOptions) {
    this.dummyVerifier = verifierOf(randomBytes(16).toString('hex'), options.pbkdf2);
    this.attempts = new PasswordAttempts(options.time);
    const { cluster, refused } = options;
    this.guestAccount = new Account('', null, refused, STARTING);
    if (cluster === null) {
      this.caughtUp = true;
      this.changed();
    }
    this.metadataSubscription =
      cluster?.metadata.subscribe({
        next: ({ batches, nextOffset, commitOffset, release }) => {
          this.metadata.apply(batches);
          release();
          if (nextOffset > commitOffset) this.caughtUp = true;
          this.changed();
        },
        error: () => undefined,
      }) ?? null;
  }

  get users(): ReadonlyMap<string, KnownUser> {
    return this.metadata.users.all;
  }

  /** The offset of the metadata that `users` reflects. */
  get offset(): Offset {
    return this.metadata.offset;
  }

  /** Whether the list of users has been loaded. */
  get isKnown(): boolean {
    return this.caughtUp;
  }

  /** Whether clients have all rights without credentials. That holds until the first user exists, unless `usersRequired` is set. */
  get isOpen(): boolean {
    return this.caughtUp && this.users.size === 0 && !this.options.usersRequired;
  }

  /** Returns the anonymous user, who has all rights or none. */
  guest(door: DoorName): User {
    return this.guestAccount.by(door);
  }

  /** Returns a user whom another node has authenticated. @throws TidelineError `unauthorized` if the cluster has no such user */
  userOfNode(name: string, door: DoorName): User {
    if (name === '') return this.guest(door);
    const rules = this.users.get(name)?.rules;
    if (rules === undefined) throw new TidelineError('unauthorized', `there is no user ${name}`);
    let account = this.nodeAccounts.get(name);
    if (account?.rules !== rules)
      this.nodeAccounts.set(name, (account = new Account(name, rules, this.options.refused)));
    return account.by(door);
  }

  /** Returns the cookie that replaces a browser's credentials for at most `lifeMs`, or null if there are no users. */
  cookieFor(user: User, { secret }: Credentials, lifeMs: number): Cookie | null {
    const nowMs = this.options.time.clock.wallMs();
    const tokenEndsMs = this.options.issuer?.endOf(secret);
    if (tokenEndsMs !== undefined) return { value: secret, lifeMs: Math.min(lifeMs, tokenEndsMs - nowMs) };
    const credential = [...this.accounts].find(([, account]) => account.by(user.door) === user)?.[0];
    return credential === undefined ? null : { value: loginCookie(user.name, credential, nowMs + lifeMs), lifeMs };
  }

  /** The cookie of an issuer's user is the token itself. Returns null for any other cookie. */
  credentialsIn(cookie: string): Credentials | null {
    return this.options.issuer?.endOf(cookie) === undefined ? null : { name: null, secret: cookie };
  }

  /** Returns null if the cookie is invalid or has expired. */
  withCookie(cookie: string, door: DoorName): User | null {
    const nowMs = this.options.time.clock.wallMs();
    const found = credentialOfCookie(cookie, (name) => credentialsOf(this.users.get(name)), nowMs);
    return found && (this.account(found.name, found.credential)?.by(door) ?? null);
  }

  /** Authenticates tokens and cached passwords synchronously. Returns null if `identify` must check the credentials. */
  identifyNow(credentials: Credentials | null, door: DoorName): User | null {
    if (this.isOpen) return this.guest(door);
    if (credentials === null || !this.caughtUp) return null;
    const account = this.withToken(credentials) ?? this.verified.get(this.digestOf(credentials));
    return account?.by(door) ?? null;
  }

  /** @throws (rejects) TidelineError `unauthorized` · `overloaded` (too many wrong passwords) · `not-ready` */
  async identify(credentials: Credentials | null, visitor: Visitor): Promise<User> {
    await this.until(() => this.caughtUp, STARTING.message);
    if (credentials !== null && this.identifyNow(credentials, visitor.door) === null) await this.catchUp();
    const known = this.identifyNow(credentials, visitor.door);
    if (known !== null) return known;
    const reject = (reason: Rejection, error: TidelineError): TidelineError => {
      // A name that no user has may be a secret in the wrong place, so it is not reported.
      const name = this.users.has(credentials?.name ?? '') ? credentials!.name : null;
      this.options.refused?.({ door: visitor.door, reason, name, message: error.message });
      return error;
    };
    if (credentials === null) {
      throw reject('no-credentials', new TidelineError('unauthorized', CREDENTIALS_NEEDED.message));
    }
    const given = await this.options.issuer
      ?.accountOf(credentials.secret, () => this.users)
      .catch((error: TidelineError) => {
        throw error.code === 'unauthorized' ? reject('wrong-credentials', error) : error;
      });
    const account = given ?? (await this.checkOwnUser(credentials, visitor, reject));
    if (account === null) {
      throw reject('wrong-credentials', new TidelineError('unauthorized', 'the name or the password is wrong'));
    }
    if (this.verified.size >= VERIFIED_MAX) this.verified.delete(this.verified.keys().next().value!);
    this.verified.set(this.digestOf(credentials), account);
    return account.by(visitor.door);
  }

  /** Waits for the acknowledged changes of users that this node has missed. A node that cannot get them goes on with those it knows. */
  async catchUp(): Promise<void> {
    const { cluster } = this.options;
    if (cluster === null) return;
    await cluster.catchUp();
    const { metadataOffset } = cluster.describe();
    await this.until(() => this.offset >= metadataOffset, STARTING.message, CATCH_UP_WAIT_MS).catch(() => undefined);
  }

  /** Resolves when a change of the users makes the condition true. @throws (rejects) TidelineError `not-ready` after a timeout */
  until(condition: () => boolean, message: string, timeoutMs = UNTIL_TIMEOUT_MS): Promise<void> {
    if (condition()) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const check = (): void => {
        if (!condition() && !this.closed) return;
        this.waiting.delete(check);
        cancel();
        if (this.closed) reject(new TidelineError('shutting-down', 'the gateway is stopping'));
        else resolve();
      };
      const cancel = this.options.time.scheduler.after(timeoutMs, () => {
        this.waiting.delete(check);
        reject(new TidelineError('not-ready', message));
      });
      this.waiting.add(check);
    });
  }

  close(): void {
    this.closed = true;
    this.metadataSubscription?.unsubscribe();
    this.options.issuer?.close();
    for (const check of this.waiting) check();
  }

  /** Checks a password of one of the cluster's own users. Returns null if the name or the password is wrong. */
  private async checkOwnUser(
    credentials: Credentials,
    visitor: Visitor,
    reject: (reason: Rejection, error: TidelineError) => TidelineError,
  ): Promise<Account | null> {
    // At the first start, the user of the admin password file takes a moment to be created.
    const { usersRequired, issuer } = this.options;
    if (usersRequired && !issuer) await this.until(() => this.users.size > 0, 'there are no users yet');
    return this.checkPasswordOnce(credentials, visitor).catch((error: TidelineError) => {
      throw error.code === 'overloaded' ? reject('too-many-tries', error) : error;
    });
  }

  /** Returns the verifier of the user's oldest password, for a SCRAM login. @throws (rejects) TidelineError as `identify` */
  async verifierFor(name: string, { address }: Visitor): Promise<PasswordVerifier> {
    await this.until(() => this.caughtUp, STARTING.message);
    await this.catchUp();
    if (this.isOpen) throw new TidelineError('unauthorized', 'there are no users yet: connect without credentials');
    await this.attempts.turn(name, address);
    const verifier = this.users.get(name)?.record.passwords.at(-1);
    // An unknown name gets a stable fake salt, so that the client cannot tell that it is unknown.
    const salt = hash('sha256', `${this.digestKey}${name}`, 'buffer').subarray(0, SALT_BYTES).toString('base64');
    return verifier ?? { ...(await this.dummyVerifier), salt };
  }

  /** Completes a SCRAM login. @throws TidelineError `unauthorized` */
  proved(name: string, { storedKey }: PasswordVerifier, visitor: Visitor & { readonly isRight: boolean }): User {
    const { door, address, isRight } = visitor;
    const account = isRight ? this.account(name, storedKey) : null;
    this.attempts.ended(name, address, account !== null);
    if (account !== null) return account.by(door);
    const message = 'the name or the password is wrong';
    this.options.refused?.({ door, reason: 'wrong-credentials', name: this.users.has(name) ? name : null, message });
    throw new TidelineError('unauthorized', message);
  }

  /** Concurrent requests with the same address and credentials share one check. */
  private checkPasswordOnce(credentials: Credentials, visitor: Visitor): Promise<Account | null> {
    const digest = `${visitor.address} ${this.digestOf(credentials)}`;
    let passwordCheck = this.passwordChecks.get(digest);
    if (passwordCheck === undefined) {
      passwordCheck = this.withPassword(credentials, visitor).finally(() => this.passwordChecks.delete(digest));
      this.passwordChecks.set(digest, passwordCheck);
    }
    return passwordCheck;
  }

  private withToken({ name, secret }: Credentials): Account | null {
    const found = secret.startsWith(TOKEN_PREFIX) ? this.metadata.users.withToken(secret) : null;
    const owner = found?.record.name;
    if (owner === undefined || (name !== null && name !== owner)) return null;
    const hash = tokenHash(secret);
    this.tokenUsed(owner, hash);
    return this.account(owner, hash);
  }

  private async withPassword({ name: given, secret }: Credentials, { address }: Visitor): Promise<Account | null> {
    const name = given ?? DEFAULT_USER;
    await this.attempts.turn(name, address);
    const passwords = this.users.get(name)?.record.passwords ?? [];
    let right: string | null = null;
    for (const verifier of passwords.length > 0 ? passwords : [await this.dummyVerifier]) {
      if (await this.derivations.take(() => matchesPassword(verifier, secret, this.options.pbkdf2)))
        right = verifier.storedKey;
    }
    this.attempts.ended(name, address, right !== null);
    return right === null ? null : this.account(name, right);
  }

  /** Returns null if the credential has been revoked meanwhile. */
  private account(name: string, credential: string): Account | null {
    const known = this.accounts.get(credential);
    if (known !== undefined) return known;
    const rules = this.rulesOf(name, credential);
    if (rules === null) return null;
    const account = new Account(name, rules, this.options.refused);
    this.accounts.set(credential, account);
    return account;
  }

  private rulesOf(name: string, credential: string): AccessRules | null {
    const user = this.users.get(name);
    return user && credentialsOf(user).includes(credential) ? user.rules : null;
  }

  private changed(): void {
    if (this.caughtUp) this.guestAccount.closed = CREDENTIALS_NEEDED;
    this.guestAccount.change(this.isOpen ? AccessRules.everything : null);
    for (const [credential, account] of this.accounts) {
      const rules = this.rulesOf(account.name, credential);
      if (rules === account.rules) continue;
      account.change(rules);
      if (rules === null) this.accounts.delete(credential);
    }
    this.options.issuer?.usersChanged(this.users);
    for (const [digest, { rules }] of this.verified) if (rules === null) this.verified.delete(digest);
    for (const check of this.waiting) check();
  }

  /** The cache holds digests in place of secrets. The random key makes them useless outside this process. */
  private digestOf({ name, secret }: Credentials): string {
    return hash('sha256', `${this.digestKey}${name ?? ''}\0${secret}`, 'base64');
  }
}

/** Returns the stored keys and hashes of a user's passwords and tokens. */
const credentialsOf = (user: KnownUser | undefined): readonly string[] =>
  user === undefined
    ? []
    : [...user.record.passwords.map(({ storedKey }) => storedKey), ...user.record.tokens.map((token) => token.hash)];

/**
 * The login cookie replaces a browser's password, and is valid on every node:
 *
 *     NAME.EXPIRES.MAC     name in Base64url, ms since 1970, HMAC-SHA-256 of both
 *
 * The HMAC key is the stored hash of the password or token used at login, so revoking that credential ends the cookie.
 */
const macOf = (credential: string, name: string, expiresMs: number): string =>
  createHmac('sha256', credential).update(`login ${name} ${expiresMs}`).digest('base64url');

const loginCookie = (name: string, credential: string, expiresMs: number): string =>
  `${Buffer.from(name).toString('base64url')}.${expiresMs}.${macOf(credential, name, expiresMs)}`;

/** Returns the user and the credential that signed the cookie, or null if none did or the cookie has expired. */
const credentialOfCookie = (
  cookie: string,
  credentialsOfName: (name: string) => readonly string[],
  nowMs: number,
): { readonly name: string; readonly credential: string } | null => {
  const [, encoded, expires, mac] = /^([\w-]{1,128})\.(\d{1,15})\.([\w-]{1,64})$/.exec(cookie) ?? [];
  if (mac === undefined || Number(expires) <= nowMs) return null;
  const name = Buffer.from(encoded, 'base64url').toString();
  const credential = credentialsOfName(name).find((each) => isEqual(macOf(each, name, Number(expires)), mac));
  return credential === undefined ? null : { name, credential };
};
