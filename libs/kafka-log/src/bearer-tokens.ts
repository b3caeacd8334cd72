import { TidelineError, retryDelayMs, waitAtMost, type Clock, type Scheduler } from '#kernel';

const ANSWER_TIMEOUT_MS = 10_000;
/** A login waits this long for a new token while the former one is valid. */
const RENEWAL_WAIT_MS = 500;
/** The part of its lifetime after which a token is renewed. Connections are replaced later than that, so they get the new one. */
const LIFETIME_PART_USED = 0.5;
/** The lifetime of a token that states none. */
const LIFETIME_MS_ASSUMED = 2_000;
const RETRY = { minMs: 250, maxMs: 5_000 };
/** Visible ASCII. Anything else could end the token's field in the login. */
const TOKEN_PATTERN = /^[!-~]{1,65536}$/;

/** A token source returns these fields, which are not validated yet. */
export interface IssuedToken {
  readonly token: unknown;
  /** Milliseconds since the epoch, or a Date. */
  readonly expiresAt?: unknown;
  readonly lifetimeMs?: number;
}

export interface TokenSource {
  /** Names the source in messages. */
  readonly name: string;
  /** The message of a rejection is shown to operators, so it must have no secret. */
  issue(): Promise<IssuedToken>;
  /** Ends the call that is under way and frees all that the source holds. `issue` may be called again. */
  reset(): void;
}

export interface TokenTime {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** The times are wall times, because a token also expires while the machine is suspended. */
interface HeldToken {
  readonly token: string;
  readonly renewAtMs: number;
  readonly expiresAtMs: number;
}

/** The token that all logins of a node share. It is renewed when a login needs it, by one call of the source at a time. */
export class BearerTokens {
  private held: HeldToken | null = null;
  private renewal: Promise<void> | null = null;
  /** The last failure, which logins get until the source may be asked again. */
  private failure: { readonly error: TidelineError; readonly untilMs: number } | null = null;
  private failuresInRow = 0;

  constructor(
    private readonly source: TokenSource,
    private readonly time: TokenTime,
  ) {}

  /** @throws (rejects) TidelineError `not-ready` if the source fails · `unauthorized` if a broker has just refused its token */
  async current(): Promise<string> {
    const { clock, scheduler } = this.time;
    const isValid = (): boolean => this.held !== null && clock.wallMs() < this.held.expiresAtMs;
    const isDue = this.held === null || clock.wallMs() >= this.held.renewAtMs;
    if (isDue && (this.failure === null || clock.monotonicMs() >= this.failure.untilMs)) {
      const renewal = (this.renewal ??= this.renew().finally(() => (this.renewal = null)));
      if (isValid()) await waitAtMost(scheduler, RENEWAL_WAIT_MS, renewal);
      if (!isValid()) await renewal;
    }
    if (this.failure !== null && !isValid()) throw this.failure.error;
    return this.held!.token;
  }

  noteAccepted(): void {
    if (this.failure === null) this.failuresInRow = 0;
  }

  /** Drops a token that a broker has refused, since it may have been revoked. */
  noteRefused(token: string, error: TidelineError): void {
    if (this.held?.token !== token) return;
    this.held = null;
    this.fail(error);
  }

  close(): void {
    this.source.reset();
  }

  /** Never rejects. */
  private async renew(): Promise<void> {
    const { source, time } = this;
    try {
      const issued = (await waitAtMost(time.scheduler, ANSWER_TIMEOUT_MS, source.issue())) as IssuedToken | undefined;
      if (issued === undefined) {
        source.reset();
        throw new Error(`no answer within ${ANSWER_TIMEOUT_MS} ms`);
      }
      this.held = heldTokenOf(issued, time.clock.wallMs());
      this.failure = null;
    } catch (error) {
      this.fail(new TidelineError('not-ready', `${source.name} gives no token for Kafka: ${(error as Error).message}`));
    }
  }

  private fail(error: TidelineError): void {
    this.failure = { error, untilMs: this.time.clock.monotonicMs() + retryDelayMs(this.failuresInRow++, RETRY) };
  }
}

const heldTokenOf = ({ token: text, expiresAt, lifetimeMs }: IssuedToken, nowMs: number): HeldToken => {
  const token = typeof text === 'string' ? text.trim() : '';
  if (token === '') throw new Error('its answer has no token');
  if (!TOKEN_PATTERN.test(token)) throw new Error('a token has up to 65,536 ASCII characters, and no spaces');
  const stated = lifetimeMs === undefined ? (expiresAt ?? expiryOfJwt(token)) : nowMs + lifetimeMs;
  const expiry = new Date(Number(stated ?? nowMs + LIFETIME_MS_ASSUMED));
  const expiresAtMs = expiry.getTime();
  if (Number.isNaN(expiresAtMs)) throw new Error('expiresAt is neither a Date nor milliseconds since 1970');
  if (expiresAtMs <= nowMs) throw new Error(`its token has expired at ${expiry.toISOString()}`);
  return { token, expiresAtMs, renewAtMs: nowMs + (expiresAtMs - nowMs) * LIFETIME_PART_USED };
};

/** Returns null for a token that is no JWT, or has no expiry. */
const expiryOfJwt = (token: string): number | null => {
  try {
    const { exp } = JSON.parse(Buffer.from(token.split('.')[1], 'base64url').toString()) as { exp?: unknown };
    return typeof exp === 'number' ? exp * 1000 : null;
  } catch {
    return null;
  }
};
