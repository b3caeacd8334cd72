import type { GatewayTime } from '#apps/gateway';
import { systemScheduler, type Clock, type Scheduler } from '#kernel';
import { VirtualTime } from '../../../libs/kernel/src/testing/index.js';

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/**
 * A gateway's clock and timers that advance only when a test says so, so that timeouts do not depend on the machine's speed.
 * Deferred tasks run as usual.
 */
export class SteppedTime implements GatewayTime {
  private readonly time = new VirtualTime();
  readonly clock: Clock = this.time;
  readonly scheduler: Scheduler = {
    defer: (task) => systemScheduler.defer(task),
    after: (delayMs, task) => this.time.after(delayMs, task),
  };

  get pendingTimers(): number {
    return this.time.pendingTimers;
  }

  /** Lets time pass, step by step, until the condition holds. */
  async passUntil(condition: () => Promise<boolean>, stepMs: number): Promise<void> {
    while (!(await condition())) {
      this.time.pass(stepMs);
      await turn();
    }
  }
}
