import { systemClock, type Clock } from '#kernel';

/**
 * The system's clock, which a test can put forward. A node takes the jump for a suspension of its machine, so log time follows at once,
 * and no timeout fires. But unlike a suspension, the jump ages idempotency keys.
 */
export class TestClock implements Clock {
  readonly skipsWorkingTime = true;
  private aheadMs = 0;

  wallMs(): number {
    return systemClock.wallMs() + this.aheadMs;
  }

  monotonicMs(): number {
    return systemClock.monotonicMs();
  }

  suspendedMs(): number {
    return this.aheadMs;
  }

  jump(ms: number): void {
    this.aheadMs += ms;
  }
}
