import { AccessRules, type Action } from '#access';
import { TidelineError, type ErrorCode } from '#kernel';
import { RecordUser, checkEncodedHeaders, checkHeaders, type RecordCursor, type RecordInput } from '#wire';

/** Why somebody was refused. */
export type Rejection = 'no-credentials' | 'wrong-credentials' | 'credentials-ended' | 'not-allowed' | 'too-many-tries';

/** The protocol by which somebody comes. */
export type Door = 'http' | 'native' | 'nest-tcp' | 'redis' | 'grpc' | 'kafka';

export interface RejectionReport {
  readonly door: Door;
  readonly reason: Rejection;
  /** The user's name; null: nobody was identified. */
  readonly name: string | null;
  readonly message: string;
}

/** The error that users without any rules get. */
export interface ClosedReason {
  readonly code: 'unauthorized' | 'not-ready';
  readonly message: string;
}

const ALL_KEYS = Buffer.alloc(0);

/** The access that one password or token of a user opens. It lasts as long as connections do, while its rules change. */
export class Account {
  /** Marks what is written; null: there are no users. */
  readonly writer: RecordUser | null;
  /** Called after each change; see User.whileAllowed. */
  readonly listeners = new Set<() => void>();
  private readonly users = new Map<Door, User>();

  constructor(
    readonly name: string,
    /** Null: it opens nothing, or nothing any more. */
    public rules: AccessRules | null,
    readonly report: (rejection: RejectionReport) => void = () => undefined,
    public closed: ClosedReason = {
      code: 'unauthorized',
      message: `the credentials of ${name} are not valid any more`,
    },
  ) {
    this.writer = name === '' ? null : new RecordUser(name);
  }

  by(door: Door): User {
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
 * Who asks. Everything that reads, writes or administrates takes one and asks it first, so a protocol cannot forget to. What a user may not touch is refused
 * by its name alone: nobody learns whether it exists.
 */
export class User {
  constructor(
    private readonly account: Account,
    readonly door: Door,
  ) {}

  /** @throws TidelineError `unauthorized` for whoever has shown nothing where that is needed, or whose credentials have ended */
  enter(): void {
    void this.rules;
  }

  get isIn(): boolean {
    return this.account.rules !== null;
  }

  /** Empty: there are no users yet, and everybody may do everything. */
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

  /** One key of a topic, or of a view of that name. @throws TidelineError `forbidden` · `unauthorized` */
  allow(action: Action, topic: string, key: Uint8Array): void {
    if (!this.rules.allow(action, topic, key)) this.forbid(`${action} this key of ${topic}`, `${action} ${topic}`);
  }

  /** All keys that begin so; without a prefix the whole topic. @throws TidelineError `forbidden` · `unauthorized` */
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

  /** Passes a user who may do this to at least some of the topic. @throws TidelineError `forbidden` · `unauthorized` */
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
    if (!this.rules.mention(topic)) this.forbid(`see ${topic}`, `read ${topic}`);
  }

  /** Whether a list may name the topic. */
  mayKnow(topic: string): boolean {
    return this.account.rules?.mention(topic) ?? false;
  }

  /** Checks now, and after each change of the user until the returned function is called; `end` is told when a later check throws. */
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

  /** Calls once, when the credentials are not valid any more. Returns how to take that back. */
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

  /** `right`: the rule that would allow it. */
  private forbid(what: string, right: string): never {
    const message = `user ${this.name} may not ${what}: the right "${right}" is needed`;
    return this.reject('not-allowed', 'forbidden', message);
  }

  private reject(reason: Rejection, code: ErrorCode, message: string): never {
    this.account.report({ door: this.door, reason, name: this.name, message });
    throw new TidelineError(code, message);
  }
}

/** The user in whose name this process does what nobody asked for. */
export const ITSELF = new Account('', AccessRules.everything).by('native');
