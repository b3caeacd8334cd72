import { decodeJwt, decodeProtectedHeader, errors, jwtVerify, type JWTPayload } from 'jose';
import { AccessRules, type KnownUser } from '#access';
import { TidelineError, isTidelineError, type Clock, type Scheduler } from '#kernel';
import { ProviderKeys } from './provider-keys.js';
import { Account, type RejectionReport } from './user.js';

/** The public-key signatures of RFC 7518 and RFC 8037. `Ed25519` is RFC 9864's name for EdDSA with that curve. */
const ALGORITHMS = ['RS', 'PS', 'ES'].flatMap((family) => [256, 384, 512].map((bits) => `${family}${bits}`));
ALGORITHMS.push('EdDSA', 'Ed25519');
/** The tolerated clock skew of the issuer, in seconds. */
const SKEW_S = 10;
/** The longest delay of a Node timer. A token that lives longer is verified again on its next use after that time. */
const ACCOUNT_MS_MAX = 2 ** 31 - 1;
const ACCOUNTS_MAX = 10_000;
const NAME_CHARS_MAX = 128;

/** Decodes the claims without verifying the signature. */
const claimsOf = (token: string): JWTPayload => {
  try {
    return decodeJwt(token);
  } catch {
    return {};
  }
};

const refusedToken = (what: string): TidelineError => new TidelineError('unauthorized', `the token ${what}`);

/** The most characters of a claim or header that an error message quotes. */
const SHOWN_CHARS_MAX = 200;

const shown = (value: unknown): string => String(value).slice(0, SHOWN_CHARS_MAX);

export interface TokenOptions {
  readonly jwtIssuer: string;
  readonly jwtAudience: readonly string[];
  readonly jwtClaim: string;
  /** The claim that names a user of this cluster; null if tokens bring their rules. */
  readonly jwtUser: string | null;
}

/** The users of this cluster by their names. */
type Users = ReadonlyMap<string, KnownUser>;

/**
 * Authenticates external users by JSON Web Tokens (RFC 7519), whose keys are found by OpenID Connect Discovery.
 * `iss` must be jwt-issuer, `aud` must match jwt-audience, `sub` names the user, and `exp` ends the account.
 * The rights are the rules in the claim jwt-claim, or those of the cluster's user that the claim jwt-user names.
 */
export class TokenIssuer {
  private readonly keys: ProviderKeys;
  /** The accounts of tokens that have not expired, with the functions that cancel their timers. */
  private readonly accounts = new Map<Account, () => void>();

  constructor(
    private readonly options: TokenOptions,
    private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler },
    private readonly refused?: (rejection: RejectionReport) => void,
  ) {
    this.keys = new ProviderKeys(options.jwtIssuer, time.clock);
  }

  /** Returns the token's expiry in ms since 1970, or undefined if the token is not from this issuer. */
  endOf(token: string): number | undefined {
    const { iss, exp } = claimsOf(token);
    return iss === this.options.jwtIssuer && exp !== undefined ? exp * 1000 : undefined;
  }

  /**
   * Verifies a JWT and returns its account, or undefined if the text is not a JWT with an issuer.
   * @throws (rejects) TidelineError `unauthorized`: the token is invalid · `forbidden`: it has no rules, or names an unknown user ·
   * `not-ready`: the issuer's keys cannot be fetched
   */
  async accountOf(token: string, users: () => Users): Promise<Account | undefined> {
    const { iss } = claimsOf(token);
    if (iss === undefined) return undefined;
    const { jwtIssuer } = this.options;
    if (iss !== jwtIssuer) throw refusedToken(`is of the issuer ${shown(iss)}, not of ${jwtIssuer}`);
    const claims = await this.verify(token);
    const { jwtUser } = this.options;
    const account =
      jwtUser === null
        ? // The names of the cluster's own users have no colon, so this name cannot collide.
          new Account(`jwt:${claims.sub!.slice(0, NAME_CHARS_MAX)}`, this.rulesOf(claims), this.refused)
        : this.accountOfUser(claims, jwtUser, users());
    this.endLater(account, Math.min(claims.exp! * 1000 - this.time.clock.wallMs(), ACCOUNT_MS_MAX));
    return account;
  }

  private accountOfUser(claims: JWTPayload, claim: string, users: Users): Account {
    const name = claims[claim];
    if (typeof name !== 'string') throw refusedToken(`has no claim ${claim} that names a user`);
    // A provider may let a user enter an address without proof. Some providers send the boolean as a string.
    if (claim === 'email' && String(claims['email_verified']) !== 'true')
      throw refusedToken(`is of ${shown(name)}, an address that its issuer has not verified`);
    const user = users.get(name);
    if (user !== undefined) return new Account(name, user.rules, this.refused);
    throw new TidelineError('forbidden', `the token is of ${shown(name)}, and this cluster has no user of that name`);
  }

  /** Updates the rules of the accounts that are mapped to users of the cluster. */
  usersChanged(users: Users): void {
    if (this.options.jwtUser === null) return;
    for (const account of this.accounts.keys()) account.change(users.get(account.name)?.rules ?? null);
  }

  /** Values that are not rules are ignored, because a claim such as `groups` also serves other applications. */
  private rulesOf(claims: JWTPayload): AccessRules {
    const { jwtClaim } = this.options;
    const given = [claims[jwtClaim] ?? []].flat().map(String);
    // Some providers allow no spaces in these values, so a colon may stand for the space.
    const texts = given.map((text) => (text.includes(' ') ? text : text.replace(':', ' ')));
    const valid = texts.filter((text) => typeof AccessRules.parse([text]) !== 'string');
    const rules = AccessRules.parse(valid.length > 0 ? valid : texts);
    if (typeof rules === 'string')
      throw new TidelineError('forbidden', `the claim ${jwtClaim} of the token: ${shown(rules)}`);
    return rules;
  }

  close(): void {
    for (const cancel of this.accounts.values()) cancel();
  }

  private async verify(token: string): Promise<JWTPayload> {
    const { jwtIssuer, jwtAudience } = this.options;
    try {
      const { payload } = await jwtVerify(token, this.keys.find, {
        issuer: jwtIssuer,
        audience: [...jwtAudience],
        algorithms: ALGORITHMS,
        requiredClaims: ['sub', 'exp'],
        clockTolerance: SKEW_S,
        currentDate: new Date(this.time.clock.wallMs()),
      });
      return payload;
    } catch (error) {
      if (error instanceof errors.JOSEError) throw refusedToken(this.reasonOf(error, token));
      if (isTidelineError(error)) throw error;
      throw new TidelineError('not-ready', `the key of the token, from ${jwtIssuer}, cannot be used`, { cause: error });
    }
  }

  /** Returns the reason for a token's rejection, worded for its holder. */
  private reasonOf(error: errors.JOSEError, token: string): string {
    if (error instanceof errors.JWTExpired) return `expired at ${new Date(error.payload.exp! * 1000).toISOString()}`;
    if (error instanceof errors.JWTClaimValidationFailed) {
      const value = error.payload[error.claim];
      if (value === undefined) return `has no claim ${error.claim}`;
      if (error.claim === 'aud')
        return `is for the audience ${shown(value)}, not for ${this.options.jwtAudience.join(' or ')}`;
      return `has a claim ${error.claim} that does not hold: ${shown(value)}`;
    }
    if (error instanceof errors.JOSEAlgNotAllowed)
      return `is signed with ${shown(decodeProtectedHeader(token).alg)}, not with one of ${ALGORITHMS.join(', ')}`;
    if (error instanceof errors.JWKSNoMatchingKey)
      return `is signed with the key ${shown(decodeProtectedHeader(token).kid)}, which its issuer does not have`;
    if (error instanceof errors.JWSSignatureVerificationFailed) return 'has a wrong signature';
    return `cannot be read: ${error.message}`;
  }

  /** Ends the account, and with it its connections and streams, when the token expires. */
  private endLater(account: Account, leftMs: number): void {
    if (this.accounts.size >= ACCOUNTS_MAX) throw new TidelineError('overloaded', `${ACCOUNTS_MAX} tokens are in use`);
    const end = (): void => {
      this.accounts.delete(account);
      account.change(null);
    };
    this.accounts.set(account, this.time.scheduler.after(Math.max(0, leftMs), end));
  }
}
