import { TidelineError } from '#kernel';
import type { GatewayTime } from '../gateway-options.js';

const TICK_MS = 1_000;
/** The coordinator keeps an answer this long beyond its caller's last attempt, so a shorter stall does no harm. */
const STALL_MS_MIN = 10_000;
/** The time in which a process that goes on reads the requests that have waited in its sockets. */
const BACKLOG_MS = 2_000;

/**
 * Refuses the writes with an idempotency key that may have waited while this process stood still. Their callers have repeated them at other
 * gateways meanwhile, and the cluster may have forgotten that since. The waiting copy would then take effect a second time. A request does
 * not say when it was sent, so the fresh ones of that moment are refused too, and their callers repeat them.
 */
export class LateCopies {
  private ranAtMs: number;
  private refusesUntilMs = -Infinity;
  private cancelTick: () => void = () => undefined;

  /** `isAlone` tells whether this process is the whole cluster, in which case nobody else has served a repeat. */
  constructor(
    private readonly time: GatewayTime,
    private readonly isAlone: () => boolean,
  ) {
    this.ranAtMs = time.clock.monotonicMs();
    this.tick();
  }

  /** Must be called when a write with its caller's key arrives. @throws TidelineError `not-ready` */
  assertFresh(): void {
    if (this.noteRunning() >= this.refusesUntilMs || this.isAlone()) return;
    throw new TidelineError(
      'not-ready',
      'this node has stood still, and cannot tell how long the request has waited for it: send it again with the same idempotency key',
    );
  }

  close(): void {
    this.cancelTick();
  }

  private tick(): void {
    this.noteRunning();
    this.cancelTick = this.time.scheduler.after(TICK_MS, () => this.tick());
  }

  /** Returns the monotonic time. A process that goes on may read a request before its timers fire, so each request looks too. */
  private noteRunning(): number {
    const nowMs = this.time.clock.monotonicMs();
    if (nowMs - this.ranAtMs >= STALL_MS_MIN) this.refusesUntilMs = nowMs + BACKLOG_MS;
    this.ranAtMs = nowMs;
    return nowMs;
  }
}
