import { AccessRules, type Action } from '#access';
import { TidelineError, type ErrorCode, type MayRead } from '#kernel';
import { RecordUser, checkEncodedHeaders, checkHeaders, type RecordCursor, type RecordInput } from '#wire';

/** The reason why a client was rejected. */
export type Rejection = 'no-credentials' | 'wrong-credentials' | 'credentials-ended' | 'not-allowed' | 'too-many-tries';

/** The protocol that a client uses, such as `http` or `redis`, as log lines and the label `door` of metrics name it. */
export type DoorName = string;

export interface RejectionReport {
  readonly door: DoorName;
  readonly reason: Rejection;
  /** The user's name, or null if the client was not identified. */
  readonly name: string | null;
  readonly message: string;
}

/** The error that users without any rules get. */
export interface ClosedReason {
  readonly code: 'unauthorized' | 'not-ready';
  readonly message: string;
}

const ALL_KEYS = Buffer.alloc(0);

/** The rights that one password or token grants. Open connections keep the account while its rules change. */
export class Account {
  /** Signs the user's records. Null if there are no users. */
  readonly writer: RecordUser | null;
  /** Called after each change; see User.whileAllowed. */
  readonly listeners = new Set<() => void>();
  private readonly users = new Map<DoorName, User>();

  constructor(
    readonly name: string,
    /** Null if the account grants nothing, for example after its credential was revoked. */
    public rules: AccessRules | null,
    readonly report: (rejection: RejectionReport) => void = () => undefined,
    public closed: ClosedReason = {
      code: 'unauthorized',
      message: `the credentials of ${name} are not valid any more`,
    },
  ) {
    this.writer = name === '' ? null : new RecordUser(name);
  }

  by(door: DoorName): User {
    let user = this.users.get(door);
    if (!user) this.users.set(door, (user = new User(this, door)));
    return user;
  }

  change(rules: AccessRules | null): void {
    if (rules === this.rules) return;
    this.rules = rules;
    for (const listener of this.listeners) listener();
  }
}

/**
 * The caller of a request. Every read, write and administration takes a User and checks it first, so a protocol cannot forget the check.
 * A forbidden topic or key is rejected by its name alone, so the client does not learn whether it exists.
 */
export class User {
  constructor(
    private readonly account: Account,
    readonly door: DoorName,
  ) {}

  /** @throws TidelineError `unauthorized` if required credentials are missing or no longer valid */
  enter(): void {
    void this.rules;
  }

  get isIn(): boolean {
    return this.account.rules !== null;
  }

  /** The name is empty for the anonymous user. */
  get name(): string {
    return this.account.name;
  }

  /** Gives the record the user's name, and no other. */
  sign(record: RecordInput): RecordInput {
    if (record.headers !== undefined) checkHeaders(record.headers);
    return RecordUser.sign(record, this.account.writer);
  }

  /** @throws TidelineError `forbidden` when a client has not signed a record */
  readonly checkSigned = (cursor: RecordCursor): void => {
    RecordUser.check(cursor, this.account.writer);
    checkEncodedHeaders(cursor);
  };

  /** Checks the right to one key of a topic or view. @throws TidelineError `forbidden` · `unauthorized` */
  allow(action: Action, topic: string, key: Uint8Array): void {
    if (!this.rules.allow(action, topic, key)) this.forbid(`${action} this key of ${topic}`, `${action} ${topic}`);
  }

  /** Checks the right to all keys with the prefix, by default the whole topic. @throws TidelineError `forbidden` · `unauthorized` */
  allowAll(action: Action, topic: string, prefix: Uint8Array = ALL_KEYS): void {
    if (this.rules.allowAll(action, topic, prefix)) return;
    this.forbid(
      prefix.length > 0 ? `${action} these keys of ${topic}` : `${action} all of ${topic}`,
      `${action} ${topic}`,
    );
  }

  may(action: Action, topic: string): boolean {
    return this.account.rules?.allowAll(action, topic, ALL_KEYS) ?? false;
  }

  /** Decides which confidential parts of a message the user sees. */
  readonly mayRead: MayRead = (source) => this.may('read', source);

  mayReadKey(topic: string, key: Uint8Array): boolean {
    return this.account.rules?.allow('read', topic, key) ?? false;
  }

  /** Returns the keys and prefixes that the user may read, or undefined if the user may read all keys or none. */
  readableKeys(topic: string): string[] | undefined {
    const keys = this.account.rules?.keysOf('read', topic) ?? [];
    return keys.length > 0 ? keys : undefined;
  }

  /**
   * Whether a row of this user may name this key as its parent. The answer to such a write tells whether the key exists, so a user with
   * rights to some keys of the topic may name only those. A user with no right to any of its keys is not confined, and may name them all.
   */
  mayNameKey(topic: string, key: Uint8Array): boolean {
    const { rules } = this.account;
    const held = (['read', 'write'] as const).filter((action) => rules?.allowSome(action, topic));
    return rules !== null && (held.length === 0 || held.some((action) => rules.allow(action, topic, key)));
  }

  /** Whether the user may learn how many entries a view has in all. A user whose rights cover only some keys may not. */
  mayCount(view: string): boolean {
    if (this.may('read', view) || this.may('monitor', view)) return true;
    return this.may('write', view) && this.account.rules?.allowSome('read', view) === false;
  }

  /** Whether the user may read or write this key. */
  mayUseKey(topic: string, key: Uint8Array): boolean {
    return this.mayReadKey(topic, key) || (this.account.rules?.allow('write', topic, key) ?? false);
  }

  mayWriteAnything(topic: string): boolean {
    return this.may('write', topic) && this.may('read', topic);
  }

  /** Checks the right to at least some keys of the topic. @throws TidelineError `forbidden` · `unauthorized` */
  allowSome(action: Action, topic: string): void {
    if (!this.rules.allowSome(action, topic)) this.forbid(`${action} ${topic}`, `${action} ${topic}`);
  }

  /** The user must be allowed the action on the cluster as a whole. @throws TidelineError `forbidden` · `unauthorized` */
  allowEverywhere(action: Action): void {
    if (!this.rules.allowEverywhere(action))
      this.forbid(action === 'admin' ? 'administrate the cluster' : action, action);
  }

  mayEverywhere(action: Action): boolean {
    return this.account.rules?.allowEverywhere(action) ?? false;
  }

  /** @throws TidelineError `forbidden` · `unauthorized` */
  know(topic: string): void {
    if (!this.rules.mayKnow(topic)) this.forbid(`see ${topic}`, `read ${topic}`);
  }

  /** Whether a list may name the topic. */
  mayKnow(topic: string): boolean {
    return this.account.rules?.mayKnow(topic) ?? false;
  }

  /** Runs `check` now and after each change of the user, until the returned function is called. `end` receives a later failure. */
  whileAllowed(check: () => void, end: (error: TidelineError) => void): () => void {
    check();
    const { listeners } = this.account;
    const listener = (): void => {
      try {
        check();
      } catch (error) {
        listeners.delete(listener);
        end(error as TidelineError);
      }
    };
    listeners.add(listener);
    return () => listeners.delete(listener);
  }

  /** Calls `end` once when the credentials become invalid. Returns a function that unsubscribes. */
  onEnd(end: (error: TidelineError) => void): () => void {
    const { listeners } = this.account;
    const listener = (): void => {
      const { rules, closed } = this.account;
      if (rules !== null) return;
      listeners.delete(listener);
      end(new TidelineError(closed.code, closed.message));
    };
    listeners.add(listener);
    return () => listeners.delete(listener);
  }

  private get rules(): AccessRules {
    const { rules } = this.account;
    if (rules !== null) return rules;
    const { code, message } = this.account.closed;
    return this.reject(this.name === '' ? 'no-credentials' : 'credentials-ended', code, message);
  }

  /** `right` is the rule that would allow the action. */
  private forbid(what: string, right: string): never {
    const message = `user ${this.name} may not ${what}: the right "${right}" is needed`;
    return this.reject('not-allowed', 'forbidden', message);
  }

  private reject(reason: Rejection, code: ErrorCode, message: string): never {
    this.account.report({ door: this.door, reason, name: this.name, message });
    throw new TidelineError(code, message);
  }
}

/** Its rights never change. It keeps no listeners, because it outlives the nodes of its process and would hold their memory. */
class SystemUser extends User {
  override whileAllowed(check: () => void): () => void {
    check();
    return () => undefined;
  }

  override onEnd(): () => void {
    return () => undefined;
  }
}

/** The system user, in whose name the process does its own work. */
export const SYSTEM_USER: User = new SystemUser(new Account('', AccessRules.everything), 'native');
