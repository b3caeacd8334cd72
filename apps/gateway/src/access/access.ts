import { hash, randomBytes } from 'node:crypto';
import { AccessRules, tokenHash, verifierOf, verifies, type KnownUser, type PasswordVerifier } from '#access';
import { ClusterMetadata } from '#cluster';
import type { ClusterAdmin } from '#command-log';
import { TidelineError, ConcurrencyLimit } from '#kernel';
import type { Subscription } from 'rxjs';
import type { GatewayTime } from '../service/gateway-options.js';
import { credentialOfCookie, loginCookie } from './login-cookie.js';
import { PasswordAttempts } from './password-attempts.js';
import type { TokenIssuer } from './token-issuer.js';
import { Account, type ClosedReason, type Door, type Rejection, type RejectionReport, type User } from './user.js';

/** Credentials without a name are a token, or the password of the user `default`. */
export interface Credentials {
  readonly name: string | null;
  /** A password, or a token in its place. */
  readonly secret: string;
}

export interface Visitor {
  readonly door: Door;
  /** The address without a port: wrong passwords are counted by it. */
  readonly address: string;
}

export interface AccessOptions {
  /** Where the users are; null: the log is no cluster of ours, and there are none. */
  readonly cluster: ClusterAdmin | null;
  readonly time: GatewayTime;
  /** Credentials are needed also while there are no users. */
  readonly usersRequired: boolean;
  /** Knows further users; null: nobody does. */
  readonly issuer?: TokenIssuer | null;
  readonly refused?: (rejection: RejectionReport) => void;
}

interface Cookie {
  readonly value: string;
  readonly lifeMs: number;
}

export const TOKEN_PREFIX = 'tideline-';
const DEFAULT_USER = 'default';
/** Credentials that were found right, and need no password derived again. */
const VERIFIED_MAX = 10_000;
/** Passwords that are derived at the same time. Each takes a thread of the pool that writes the log, too. */
const DERIVATIONS_MAX = 1;
/** The salt for a name that no user has is as long as that of a real verifier. */
const SALT_BYTES = 16;
const UNTIL_TIMEOUT_MS = 5_000;

const CREDENTIALS_NEEDED: ClosedReason = {
  code: 'unauthorized',
  message: 'credentials are needed: the name of a user with a password, or a token',
};
const STARTING: ClosedReason = { code: 'not-ready', message: 'this node does not know yet which users there are' };

/**
 * Who is who, for every protocol: each identifies whoever comes at its own door, and hands the user on to reads, writes and administration, which ask
 * what the user may do. Users are records of group 0; this follows its log, so a change counts within moments, on open connections, too.
 */
export class Access {
  private readonly metadata = new ClusterMetadata();
  /** Accounts by what the cluster keeps of the password or token that opens them. */
  private readonly accounts = new Map<string, Account>();
  /** Accounts by the digest of the credentials that were shown. */
  private readonly verified = new Map<string, Account>();
  /** Accounts of users that other nodes have identified, by name. */
  private readonly ofNodes = new Map<string, Account>();
  private readonly looking = new Map<string, Promise<Account | null>>();
  private readonly digestKey = randomBytes(16).toString('hex');
  private readonly attempts: PasswordAttempts;
  private readonly derivations = new ConcurrencyLimit(DERIVATIONS_MAX);
  private readonly anybody: Account;
  private readonly following: Subscription | null;
  private readonly waiting = new Set<() => void>();
  /** All that was committed when this began is known. */
  private caughtUp = false;
  private closed = false;
  /** Told when a token lets somebody in. */
  tokenUsed: (name: string, hash: string) => void = () => undefined;
  /** Found for no user, so that a name that is not there takes as long as one that is. */
  private readonly nobodys = verifierOf(randomBytes(16).toString('hex'));

  constructor(private readonly options: AccessOptions) {
    this.attempts = new PasswordAttempts(options.time);
    const { cluster, refused } = options;
    this.anybody = new Account('', null, refused, STARTING);
    if (cluster === null) {
      this.caughtUp = true;
      this.changed();
    }
    this.following =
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

  /** Whether it is known which users there are. */
  get isKnown(): boolean {
    return this.caughtUp;
  }

  /** Until there is a user everybody may do everything, unless the node can be reached from other machines. */
  get isOpen(): boolean {
    return this.caughtUp && this.users.size === 0 && !this.options.usersRequired;
  }

  /** Somebody who has shown nothing: may do everything or nothing. */
  guest(door: Door): User {
    return this.anybody.by(door);
  }

  /** Whom another node has identified. @throws TidelineError `unauthorized` for a user that is not one of the cluster's own */
  userOfNode(name: string, door: Door): User {
    if (name === '') return this.guest(door);
    const rules = this.users.get(name)?.rules;
    if (rules === undefined) throw new TidelineError('unauthorized', `there is no user ${name}`);
    let account = this.ofNodes.get(name);
    if (account?.rules !== rules) this.ofNodes.set(name, (account = new Account(name, rules, this.options.refused)));
    return account.by(door);
  }

  /** The cookie that a browser shows from now on instead of the credentials, for `lifeMs` at most; null: there are no users. */
  cookieFor(user: User, { secret }: Credentials, lifeMs: number): Cookie | null {
    const nowMs = this.options.time.clock.wallMs();
    const tokenEndsMs = this.options.issuer?.endOf(secret);
    if (tokenEndsMs !== undefined) return { value: secret, lifeMs: Math.min(lifeMs, tokenEndsMs - nowMs) };
    const credential = [...this.accounts].find(([, account]) => account.by(user.door) === user)?.[0];
    return credential === undefined ? null : { value: loginCookie(user.name, credential, nowMs + lifeMs), lifeMs };
  }

  /** The cookie of a user whom the issuer knows is the token itself; null: this cookie is no such token. */
  credentialsIn(cookie: string): Credentials | null {
    return this.options.issuer?.endOf(cookie) === undefined ? null : { name: null, secret: cookie };
  }

  /** Null: it is none, or none any more. */
  withCookie(cookie: string, door: Door): User | null {
    const nowMs = this.options.time.clock.wallMs();
    const found = credentialOfCookie(cookie, (name) => credentialsOf(this.users.get(name)), nowMs);
    return found && (this.account(found.name, found.credential)?.by(door) ?? null);
  }

  /** Identifies tokens, and passwords that were found right before, at once; null: `identify` has to look at them. */
  identifyNow(credentials: Credentials | null, door: Door): User | null {
    if (this.isOpen) return this.guest(door);
    if (credentials === null || !this.caughtUp) return null;
    const account = this.withToken(credentials) ?? this.verified.get(this.digestOf(credentials));
    return account?.by(door) ?? null;
  }

  /** @throws (rejects) TidelineError `unauthorized` · `overloaded` (too many wrong passwords) · `not-ready` */
  async identify(credentials: Credentials | null, visitor: Visitor): Promise<User> {
    await this.until(() => this.caughtUp, STARTING.message);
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
    const account = given ?? (await this.own(credentials, visitor, reject));
    if (account === null) {
      throw reject('wrong-credentials', new TidelineError('unauthorized', 'the name or the password is wrong'));
    }
    if (this.verified.size >= VERIFIED_MAX) this.verified.delete(this.verified.keys().next().value!);
    this.verified.set(this.digestOf(credentials), account);
    return account.by(visitor.door);
  }

  /** Resolves when it holds, as what is known of the users changes. @throws (rejects) TidelineError `not-ready` with the message when it takes long */
  until(condition: () => boolean, message: string): Promise<void> {
    if (condition()) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const check = (): void => {
        if (!condition() && !this.closed) return;
        this.waiting.delete(check);
        cancel();
        if (this.closed) reject(new TidelineError('shutting-down', 'the gateway is stopping'));
        else resolve();
      };
      const cancel = this.options.time.scheduler.after(UNTIL_TIMEOUT_MS, () => {
        this.waiting.delete(check);
        reject(new TidelineError('not-ready', message));
      });
      this.waiting.add(check);
    });
  }

  close(): void {
    this.closed = true;
    this.following?.unsubscribe();
    this.options.issuer?.close();
    for (const check of this.waiting) check();
  }

  /** The account that a password kept by the cluster opens; null: the name or the password is wrong. */
  private async own(
    credentials: Credentials,
    visitor: Visitor,
    reject: (reason: Rejection, error: TidelineError) => TidelineError,
  ): Promise<Account | null> {
    // At the first start the password of a file takes a moment.
    const { usersRequired, issuer } = this.options;
    if (usersRequired && !issuer) await this.until(() => this.users.size > 0, 'there are no users yet');
    return this.lookAt(credentials, visitor).catch((error: TidelineError) => {
      throw error.code === 'overloaded' ? reject('too-many-tries', error) : error;
    });
  }

  /** Returns what the newest password of the user was kept as, for a login that never sends it. @throws (rejects) TidelineError as `identify` */
  async verifierFor(name: string, { address }: Visitor): Promise<PasswordVerifier> {
    await this.until(() => this.caughtUp, STARTING.message);
    if (this.isOpen) throw new TidelineError('unauthorized', 'there are no users yet: connect without credentials');
    await this.attempts.turn(name, address);
    const verifier = this.users.get(name)?.record.passwords.at(-1);
    // Whoever asks for a name that is not there gets a salt, too, and always the same.
    const salt = hash('sha256', `${this.digestKey}${name}`, 'buffer').subarray(0, SALT_BYTES).toString('base64');
    return verifier ?? { ...(await this.nobodys), salt };
  }

  /** The end of such a login. @throws TidelineError `unauthorized` */
  proved(name: string, { storedKey }: PasswordVerifier, visitor: Visitor & { readonly isRight: boolean }): User {
    const { door, address, isRight } = visitor;
    const account = isRight ? this.account(name, storedKey) : null;
    this.attempts.ended(name, address, account !== null);
    if (account !== null) return account.by(door);
    const message = 'the name or the password is wrong';
    this.options.refused?.({ door, reason: 'wrong-credentials', name: this.users.has(name) ? name : null, message });
    throw new TidelineError('unauthorized', message);
  }

  /** Requests that come together with the same password share the look at it. */
  private lookAt(credentials: Credentials, visitor: Visitor): Promise<Account | null> {
    const digest = `${visitor.address} ${this.digestOf(credentials)}`;
    let looking = this.looking.get(digest);
    if (looking === undefined) {
      looking = this.withPassword(credentials, visitor).finally(() => this.looking.delete(digest));
      this.looking.set(digest, looking);
    }
    return looking;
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
    for (const verifier of passwords.length > 0 ? passwords : [await this.nobodys]) {
      if (await this.derivations.take(() => verifies(verifier, secret))) right = verifier.storedKey;
    }
    this.attempts.ended(name, address, right !== null);
    return right === null ? null : this.account(name, right);
  }

  /** Null when the credential has ended meanwhile. */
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
    if (this.caughtUp) this.anybody.closed = CREDENTIALS_NEEDED;
    this.anybody.change(this.isOpen ? AccessRules.everything : null);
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

  /** Secrets are not kept; the key makes digests worthless elsewhere. */
  private digestOf({ name, secret }: Credentials): string {
    return hash('sha256', `${this.digestKey}${name ?? ''}\0${secret}`, 'base64');
  }
}

/** The hashes and keys that the cluster keeps of the passwords and tokens that open a user. */
const credentialsOf = (user: KnownUser | undefined): readonly string[] =>
  user === undefined
    ? []
    : [...user.record.passwords.map(({ storedKey }) => storedKey), ...user.record.tokens.map((token) => token.hash)];
