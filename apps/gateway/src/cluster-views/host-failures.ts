import type { Clock, TidelineError } from '#kernel';
import { isLasting } from '#views';

/** A host that refuses for good may only not have heard of a new topic yet, so the hosts are asked for this long. */
const LASTING_REFUSAL_MS = 1_000;

/** The failures of the hosts that one query has asked. They decide how long it goes on, and which error it ends with. */
export class HostFailures {
  /** The last failure, unless an earlier one says more. */
  best: TidelineError | null = null;
  private untilMs = Infinity;
  /** Whether a host has failed for a reason that passes. */
  private hasHope = false;

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly deadlineMs: number,
  ) {}

  /** `isOfTopic` says that the view is a topic's own, which every host has as soon as it knows the topic. */
  add(error: TidelineError, isOfTopic: boolean): void {
    const { best } = this;
    if (best === null || (best.code !== 'view-halted' && error.code !== 'unknown-view')) this.best = error;
    // Other code on the next host may help, but no wait does.
    if (error.code === 'view-halted' || error.code === 'no-index' || (error.code === 'unknown-view' && !isOfTopic))
      this.untilMs = -Infinity;
    else if (isLasting(error)) this.untilMs = Math.min(this.untilMs, this.clock.monotonicMs() + LASTING_REFUSAL_MS);
    else this.hasHope = true;
  }

  /** The time until which the query starts over after all hosts have failed. */
  get retriesUntilMs(): number {
    return this.hasHope && this.best?.code !== 'view-halted'
      ? this.deadlineMs
      : Math.min(this.deadlineMs, this.untilMs);
  }
}
