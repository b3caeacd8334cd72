import { randomBytes } from 'node:crypto';
import {
  AccessRules,
  CREDENTIALS_MAX,
  USER_NAME_PATTERN,
  tokenHash,
  verifierOf,
  matchesPassword,
  type KnownUser,
  type TokenRecord,
  type UserRecord,
} from '#access';
import type { ClusterAdmin } from '#command-log';
import {
  LEVEL_OF,
  NO_OFFSET,
  TidelineError,
  assertLevel,
  isTidelineError,
  sameButForCase,
  logTimeNow,
  type Clock,
} from '#kernel';
import type { Machine } from '#platform';
import { TOKEN_PREFIX, type Access } from './access.js';
import type { User } from './user.js';

/** Settings of a user that are left out stay as they are. */
export interface UserChanges {
  readonly password?: string;
  /** Keeps the previous password valid until the next change. */
  readonly keepPassword?: boolean;
  readonly allow?: readonly string[];
}

export interface NewToken {
  readonly id: string;
  readonly token: string;
}

export const PASSWORD_BYTES_MAX = 1024;
const ADMIN = 'admin';
const TOKEN_BYTES = 32;
const TOKEN_ID_BYTES = 6;
/** The most attempts of a change that conflicts with concurrent changes of the same user. */
const TRIES_MAX = 5;
const DAY_MS = 24 * 60 * 60_000;

/** Manages users and their rules by changing the user records in group 0. */
export class UserAdministration {
  /** Tokens whose use is recorded for this day, by their hashes. */
  private readonly noted = new Set<string>();
  private notedDay = 0;

  constructor(
    private readonly parts: {
      readonly access: Access;
      readonly cluster: ClusterAdmin | null;
      readonly clock: Clock;
      readonly pbkdf2: Machine['pbkdf2'];
    },
  ) {
    parts.access.tokenUsed = (name, hash) => this.noteUse(name, hash);
  }

  get count(): number {
    return this.parts.access.users.size;
  }

  /** Resolves when the list of users has been loaded. @throws (rejects) TidelineError `not-ready` · `shutting-down` */
  known(): Promise<void> {
    const { access } = this.parts;
    return access.until(() => access.isKnown, 'this node does not know yet which users there are');
  }

  async list(user: User): Promise<readonly UserRecord[]> {
    await this.parts.access.catchUp();
    user.allowEverywhere('admin');
    return [...this.parts.access.users.values()].map(({ record }) => record);
  }

  /** The first user needs `token`: its creator has no credentials to request one later. @throws (rejects) `user-exists` · `bad-request` */
  async create(
    user: User,
    name: string,
    { token: withToken, ...changes }: UserChanges & { readonly token: boolean },
  ): Promise<NewToken | null> {
    user.allowEverywhere('admin');
    const given = await recordChanges(changes, this.parts.pbkdf2);
    const made = withToken ? this.newToken() : null;
    await this.change(name, (record) => {
      if (record !== null) throw new TidelineError('user-exists', `there is a user ${name}`);
      return given({ name, allow: [], passwords: [], tokens: made ? [made.record] : [] });
    });
    return made && made.shown;
  }

  /** Changes the user, or creates it. @throws (rejects) TidelineError `bad-request` */
  async put(user: User, name: string, changes: UserChanges): Promise<void> {
    user.allowEverywhere('admin');
    const given = await recordChanges(changes, this.parts.pbkdf2);
    await this.change(name, (record) => given(record ?? { name, allow: [], passwords: [], tokens: [] }));
  }

  /** @throws (rejects) TidelineError `unknown-user` */
  async remove(user: User, name: string): Promise<void> {
    user.allowEverywhere('admin');
    await this.change(name, (record) => {
      existing(name, record);
      return null;
    });
  }

  /** The token is shown once, here. @throws (rejects) TidelineError `unknown-user` · `bad-request`: there are two already */
  async addToken(user: User, name: string): Promise<NewToken> {
    user.allowEverywhere('admin');
    const { shown, record: entry } = this.newToken();
    await this.change(name, (found) => {
      const record = existing(name, found);
      if (record.tokens.length < CREDENTIALS_MAX) return { ...record, tokens: [entry, ...record.tokens] };
      const ids = record.tokens.map((each) => each.id).join(' and ');
      throw new TidelineError('bad-request', `user ${name} has the tokens ${ids}; remove one first`);
    });
    return shown;
  }

  private newToken(): { readonly shown: NewToken; readonly record: TokenRecord } {
    const token = TOKEN_PREFIX + randomBytes(TOKEN_BYTES).toString('base64url');
    const id = randomBytes(TOKEN_ID_BYTES).toString('hex');
    return { shown: { id, token }, record: { id, hash: tokenHash(token), since: logTimeNow(this.parts.clock) } };
  }

  /** @throws (rejects) TidelineError `unknown-user` · `not-found` */
  async removeToken(user: User, name: string, id: string): Promise<void> {
    user.allowEverywhere('admin');
    await this.change(name, (found) => {
      const record = existing(name, found);
      const tokens = record.tokens.filter((each) => each.id !== id);
      if (tokens.length < record.tokens.length) return { ...record, tokens };
      throw new TidelineError('not-found', `user ${name} has no token ${id}`);
    });
  }

  /** Records only the day of a token's use, so that a token causes at most one record a day. */
  private noteUse(name: string, hash: string): void {
    const nowMs = logTimeNow(this.parts.clock);
    const lastUsed = nowMs - (nowMs % DAY_MS);
    if (this.notedDay !== lastUsed) this.noted.clear();
    this.notedDay = lastUsed;
    if (this.noted.has(hash)) return;
    this.noted.add(hash);
    const noted = this.change(name, (record) => {
      const known = existing(name, record);
      return { ...known, tokens: known.tokens.map((token) => (token.hash === hash ? { ...token, lastUsed } : token)) };
    });
    // No request waits for this record. If it fails, the next day on which the token is used is recorded again.
    noted.catch(() => undefined);
  }

  /**
   * Gives the user `admin` this password and all rights. It runs at each start with the password file, which is how a lost password is
   * recovered. The caller may retry after any error.
   */
  async ensureAdmin(password: string): Promise<void> {
    const { access } = this.parts;
    await this.known();
    const seen = access.users.get(ADMIN);
    const [newest] = seen?.record.passwords ?? [];
    if (seen?.rules.allowEverywhere('admin') && newest && (await matchesPassword(newest, password, this.parts.pbkdf2)))
      return;
    const given = await recordChanges({ password, allow: ['admin'] }, this.parts.pbkdf2);
    await this.change(ADMIN, (record) => {
      // Another node with the same file may have been first.
      if (record !== (seen?.record ?? null)) throw new TidelineError('condition-failed', 'admin was changed meanwhile');
      return given(record ?? { name: ADMIN, allow: [], passwords: [], tokens: [] });
    });
  }

  /** Resolves when this gateway and the log nodes have applied the change. */
  private async change(name: string, decide: (record: UserRecord | null) => UserRecord | null): Promise<void> {
    const { access, cluster } = this.parts;
    if (!USER_NAME_PATTERN.test(name)) {
      const why = 'is 1 to 64 letters, digits, dots, underscores, dashes and @';
      throw new TidelineError('bad-request', `the name of a user ${why}`);
    }
    if (cluster === null) {
      throw new TidelineError('method-not-allowed', 'the log behind this gateway is not a cluster of ours: no users');
    }
    await access.catchUp();
    for (let tries = 1; ; tries++) {
      const known: KnownUser | undefined = access.users.get(name);
      const record = decide(known?.record ?? null);
      const similar = known || record === null ? undefined : sameButForCase(name, access.users.keys());
      if (similar !== undefined) {
        throw new TidelineError(
          'bad-request',
          `there is a user ${similar}: names that differ only by case are taken for one another`,
        );
      }
      if (record !== null) assertRulesKnown(record, cluster);
      const json = record && JSON.stringify(record);
      const expected = known?.offset ?? NO_OFFSET;
      const changed = (): boolean => (access.users.get(name)?.offset ?? NO_OFFSET) !== expected;
      try {
        await cluster.controller.changeUser({ name, expected, record: json });
      } catch (error) {
        if (!isTidelineError(error, 'condition-failed') || tries === TRIES_MAX) throw error;
        await access.until(changed, error.message);
        continue;
      }
      if (json === (known ? JSON.stringify(known.record) : null)) return;
      await access.until(changed, `user ${name} is changed; this node has not heard of it yet`);
      return cluster.untilApplied(access.offset);
    }
  }
}

/**
 * A node ignores a record with a rule that it cannot parse, and so would keep the user's earlier rights and credentials.
 * @throws TidelineError `unsupported-version` · `not-ready`
 */
const assertRulesKnown = ({ allow }: UserRecord, cluster: ClusterAdmin): void => {
  const rules = AccessRules.parse(allow);
  if (typeof rules !== 'string' && rules.names('deploy'))
    assertLevel(cluster.describe(), LEVEL_OF.releases, 'the right deploy');
};

const existing = (name: string, record: UserRecord | null): UserRecord => {
  if (record !== null) return record;
  throw new TidelineError('unknown-user', `there is no user ${name}`);
};

/** @throws (rejects) TidelineError `bad-request` */
const recordChanges = async (
  { password, keepPassword = false, allow }: UserChanges,
  pbkdf2: Machine['pbkdf2'],
): Promise<(record: UserRecord) => UserRecord> => {
  const problem = AccessRules.parse(allow ?? []);
  if (typeof problem === 'string') throw new TidelineError('bad-request', problem, { details: { parameter: 'allow' } });
  if (password !== undefined && (password === '' || Buffer.byteLength(password) > PASSWORD_BYTES_MAX)) {
    throw new TidelineError('bad-request', `a password has 1 to ${PASSWORD_BYTES_MAX} bytes`);
  }
  const verifier = password === undefined ? null : await verifierOf(password, pbkdf2);
  return (record) => ({
    ...record,
    allow: allow ?? record.allow,
    passwords:
      verifier === null
        ? record.passwords
        : [verifier, ...(keepPassword ? record.passwords.slice(0, CREDENTIALS_MAX - 1) : [])],
  });
};
