import { createLocalJWKSet, errors, type JSONWebKeySet, type JWTVerifyGetKey } from 'jose';
import { TidelineError, type Clock } from '#kernel';

const ANSWER_TIMEOUT_MS = 5_000;
/** Then the keys are asked for again: some may have been withdrawn. */
const KEYS_MS_MAX = 10 * 60_000;
/** Between two questions, for keys that the provider did not have before, or after a question that failed. */
const PAUSE_MS = 5_000;
/** The longest pause that a provider gets when it asks for one. */
const RETRY_AFTER_MS_MAX = 10 * 60_000;
const MISSING_KEYS_MAX = 1_000;

interface KeySet {
  readonly find: JWTVerifyGetKey;
  readonly askedMs: number;
  /** Keys that tokens name, that the provider was asked for and does not have. */
  readonly missing: Set<string | undefined>;
}

/** The provider answered, but not with what it was asked for. */
class ProviderRejection extends Error {
  constructor(
    message: string,
    /** How long it wants to be left alone. */
    readonly retryAfterMs = 0,
  ) {
    super(message);
  }
}

/** The keys of an OpenID Connect provider, found by OpenID Connect Discovery 1.0. */
export class ProviderKeys {
  private keySet: KeySet | null = null;
  private asking: Promise<KeySet> | null = null;
  /** Why the last question failed, and until when there is no other. */
  private failure: { readonly message: string; readonly untilMs: number } | null = null;

  constructor(
    private readonly issuer: string,
    private readonly clock: Clock,
  ) {}

  /** The key of a token. @throws (rejects) JWKSNoMatchingKey: the provider has none · TidelineError `not-ready`: it cannot be asked now */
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
    const asked = await this.ask();
    try {
      return await asked.find(header, token);
    } catch (error) {
      if (error instanceof errors.JWKSNoMatchingKey && asked.missing.size < MISSING_KEYS_MAX)
        asked.missing.add(header.kid);
      throw error;
    }
  };

  /** Whoever comes meanwhile waits for the same answer. */
  private ask(): Promise<KeySet> {
    this.asking ??= this.askNow().finally(() => {
      this.asking = null;
    });
    return this.asking;
  }

  private async askNow(): Promise<KeySet> {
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
    // Discovery 1.0, 4.3: else one provider could speak for another.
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
