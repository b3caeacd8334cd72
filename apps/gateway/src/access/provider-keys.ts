import { createLocalJWKSet, errors, type JSONWebKeySet, type JWTVerifyGetKey } from 'jose';
import { TidelineError, type Clock } from '#kernel';

const ANSWER_TIMEOUT_MS = 5_000;
/** The keys are fetched again after this time, because some may have been revoked. */
const KEYS_MS_MAX = 10 * 60_000;
/** The least time before the keys are fetched again for an unknown key id or after a failure. */
const PAUSE_MS = 5_000;
/** The cap on a provider's Retry-After. */
const RETRY_AFTER_MS_MAX = 10 * 60_000;
const MISSING_KEYS_MAX = 1_000;

interface KeySet {
  readonly find: JWTVerifyGetKey;
  readonly askedMs: number;
  /** Key ids that tokens have named and that this key set lacks. */
  readonly missing: Set<string | undefined>;
}

/** The provider answered with an error or an invalid document. */
class ProviderRejection extends Error {
  constructor(
    message: string,
    /** The provider's Retry-After. */
    readonly retryAfterMs = 0,
  ) {
    super(message);
  }
}

/** The keys of an OpenID Connect provider, found by OpenID Connect Discovery 1.0. */
export class ProviderKeys {
  private keySet: KeySet | null = null;
  private fetching: Promise<KeySet> | null = null;
  /** The error of the last fetch, and the earliest time of the next one. */
  private failure: { readonly message: string; readonly untilMs: number } | null = null;

  constructor(
    private readonly issuer: string,
    private readonly clock: Clock,
  ) {}

  /** Finds a token's key. @throws (rejects) JWKSNoMatchingKey if there is none · TidelineError `not-ready` if it cannot be fetched */
  readonly find: JWTVerifyGetKey = async (header, token) => {
    const known = this.keySet;
    const ageMs = known === null ? Infinity : this.clock.monotonicMs() - known.askedMs;
    if (known !== null && ageMs < KEYS_MS_MAX) {
      try {
        return await known.find(header, token);
      } catch (error) {
        if (!(error instanceof errors.JWKSNoMatchingKey)) throw error;
        if (ageMs < PAUSE_MS && known.missing.has(header.kid)) throw error;
        if (ageMs < PAUSE_MS) throw this.notReady('the key of this token is new', PAUSE_MS - ageMs);
      }
    }
    const asked = await this.fetchKeysOnce();
    try {
      return await asked.find(header, token);
    } catch (error) {
      if (error instanceof errors.JWKSNoMatchingKey && asked.missing.size < MISSING_KEYS_MAX)
        asked.missing.add(header.kid);
      throw error;
    }
  };

  /** Concurrent callers share one fetch. */
  private fetchKeysOnce(): Promise<KeySet> {
    this.fetching ??= this.fetchKeys().finally(() => {
      this.fetching = null;
    });
    return this.fetching;
  }

  private async fetchKeys(): Promise<KeySet> {
    const askedMs = this.clock.monotonicMs();
    if (this.failure !== null && askedMs < this.failure.untilMs)
      throw this.notReady(this.failure.message, this.failure.untilMs - askedMs);
    try {
      const keys = await this.read(await this.keysUrl());
      this.keySet = { find: createLocalJWKSet(keys as JSONWebKeySet), askedMs, missing: new Set() };
      this.failure = null;
      return this.keySet;
    } catch (error) {
      const { message, cause } = error as Error;
      const waitMs = Math.max(PAUSE_MS, error instanceof ProviderRejection ? error.retryAfterMs : 0);
      this.failure = {
        message: cause instanceof Error ? cause.message : message,
        untilMs: this.clock.monotonicMs() + waitMs,
      };
      throw this.notReady(this.failure.message, waitMs, error);
    }
  }

  private async keysUrl(): Promise<string> {
    const document = await this.read(`${this.issuer.replace(/\/$/, '')}/.well-known/openid-configuration`);
    const { issuer, jwks_uri: url } = document as { readonly issuer?: unknown; readonly jwks_uri?: unknown };
    // Discovery 1.0, 4.3 requires this check; without it one provider could impersonate another.
    if (issuer !== this.issuer) throw new ProviderRejection(`it calls itself ${String(issuer)}`);
    if (typeof url !== 'string') throw new ProviderRejection('it does not say where they are');
    return url;
  }

  private async read(url: string): Promise<unknown> {
    const response = await fetch(url, { redirect: 'error', signal: AbortSignal.timeout(ANSWER_TIMEOUT_MS) });
    if (response.ok) return response.json();
    await response.body?.cancel();
    throw new ProviderRejection(`it answers with status ${response.status}`, this.retryAfterMs(response));
  }

  /** RFC 9110, 10.2.3: seconds, or a date. */
  private retryAfterMs({ headers }: Response): number {
    const text = headers.get('retry-after') ?? '0';
    const ms = /^\d+$/.test(text) ? Number(text) * 1000 : Date.parse(text) - this.clock.wallMs();
    return Math.min(ms || 0, RETRY_AFTER_MS_MAX);
  }

  private notReady(why: string, retryAfterMs: number, cause?: unknown): TidelineError {
    const message = `the keys of ${this.issuer} are not known now: ${why}`;
    return new TidelineError('not-ready', message, { cause, details: { retryAfterMs } });
  }
}
