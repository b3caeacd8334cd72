import { logTimeNow, type Clock } from './clock.js';
import { TidelineError } from './errors.js';
import { IDEMPOTENCY_KEY_MS } from './limits.js';

/** The longest time in which a write is repeated under its idempotency key. It leaves a margin, since log time may run a tenth fast. */
export const REPEAT_MS_MAX = IDEMPOTENCY_KEY_MS - 60_000;

/**
 * The time in which a write with an idempotency key may be sent again. It begins with the first attempt that may have taken effect. A caller
 * cannot tell an outage, in which the cluster keeps the key, from a broken network, in which the cluster forgets it. So all time counts.
 *
 * The monotonic clock stands still while the machine is suspended, so the window also ends by the wall clock. If that clock is set forward,
 * a call in doubt fails early, which is safe.
 */
export class RepeatWindow {
  private readonly lengthMs: number;
  private beganMs = 0;
  private beganWallMs = 0;
  private doubt: TidelineError | null = null;

  /** `timeoutMs` is the call's. The coordinator keeps the answer of a transaction only a little longer than that. */
  constructor(
    private readonly clock: Clock,
    timeoutMs: number,
  ) {
    this.lengthMs = Math.min(timeoutMs, REPEAT_MS_MAX);
    this.beginAttempt();
  }

  /** Must be called right before each attempt is sent. @throws TidelineError as `assertOpen` */
  beginAttempt(): void {
    if (this.doubt !== null) return this.assertOpen();
    this.beganMs = this.clock.monotonicMs();
    this.beganWallMs = logTimeNow(this.clock);
  }

  noteFailure(error: TidelineError): void {
    if (error.outcome === 'unknown') this.doubt ??= error;
  }

  /** @throws TidelineError `timeout`, with the outcome `unknown`, if the cluster may have forgotten an attempt that has taken effect */
  assertOpen(): void {
    const { clock, doubt } = this;
    if (doubt === null) return;
    const passedMs = Math.max(clock.monotonicMs() - this.beganMs, logTimeNow(clock) - this.beganWallMs);
    if (passedMs < this.lengthMs) return;
    throw new TidelineError(
      'timeout',
      `the write may have taken effect ${Math.round(passedMs / 1000)} s ago (${doubt.message}). It is not sent again, because the cluster may have forgotten it: read whether it is there`,
      { outcome: 'unknown', cause: doubt },
    );
  }
}
