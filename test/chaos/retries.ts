import { randomBelow, type Rng } from '#kernel';
import type { CallResult } from './chaos-client.js';

/** How long a client waits. */
export interface Timeouts {
  /** The timeout of one request, after which another gateway is asked. */
  readonly attemptMs: number;
  /** The time for a call with all its requests. No request begins after it. */
  readonly callMs: number;
}

/** Longest time a call is tried for. */
export const CALL_MS_MAX = 15_000;

export const PATIENT: Timeouts = { attemptMs: 4_000, callMs: CALL_MS_MAX };
/** Short timeouts without retries, so that some requests are always fresh when a paused or cut-off node answers again. */
export const IMPATIENT: Timeouts = { attemptMs: 1_000, callMs: 0 };

export interface Rejection {
  readonly code: string;
  /** Whether this attempt certainly had no effect and will have none. */
  readonly certain: boolean;
}

/** Codes after which the same request is sent again. */
const RETRIED = new Set([
  'timeout',
  'connection-lost',
  'leadership-lost',
  'result-evicted',
  'no-leader',
  'not-leader',
  'not-ready',
  'shutting-down',
  'overloaded',
]);

const PAUSE_MS_MIN = 20;
const PAUSE_MS_MAX = 500;

/**
 * Retries a call as a careful user without an SDK would: at one gateway after the other, until the outcome is certain or the
 * time is over. A write has the same idempotency key in every attempt.
 */
export class Retries<Gateway> {
  constructor(
    /** The gateways, in the order in which they are tried. */
    private readonly gateways: readonly Gateway[],
    private readonly rng: Rng,
    private readonly timeouts: Timeouts,
  ) {}

  /** `attempt` resolves with a value or a `Rejection`, and never throws. */
  async call<T>(attempt: (gateway: Gateway) => Promise<{ readonly value: T } | Rejection>): Promise<CallResult<T>> {
    const deadline = performance.now() + this.timeouts.callMs;
    let inDoubt = false;
    for (let i = 0; ; i++) {
      const answer = await attempt(this.gateways[i % this.gateways.length]);
      if ('value' in answer) return { kind: 'ok', value: answer.value };
      // A failed condition is the stored result of the one attempt that was executed, so it is certain.
      if (answer.code === 'condition-failed') return { kind: 'rejected', code: answer.code };
      inDoubt ||= !answer.certain;
      if (performance.now() >= deadline || !RETRIED.has(answer.code))
        return { kind: inDoubt ? 'unknown' : 'rejected', code: answer.code };
      const pauseMs = Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** i);
      await new Promise((resolve) => setTimeout(resolve, randomBelow(this.rng, pauseMs) + 1));
    }
  }
}
