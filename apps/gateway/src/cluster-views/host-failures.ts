import type { Clock, TidelineError } from '#kernel';
import { isBuildRefusal, isLasting } from '#views';

/** A host that refuses for good may only not have heard of a new topic yet, so the hosts are asked for this long. */
const LASTING_REFUSAL_MS = 1_000;

/** Whether the failure says more than that of any other host, and the query does not wait for hosts that are away. */
const isFinal = (error: TidelineError | null): boolean => error?.code === 'view-halted' || error?.code === 'pin-lost';

/** The failures of the hosts that one query has asked. They decide how long it goes on, and which error it ends with. */
export class HostFailures {
  /** The last failure, unless an earlier one says more. */
  private failure: TidelineError | null = null;
  /** The refusals of the hosts that are building the view. They will answer in the end, whatever the others say. */
  private readonly builds = new Map<unknown, TidelineError>();
  private untilMs = Infinity;
  /** Whether a host has failed for a reason that passes. */
  private hasHope = false;

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly deadlineMs: number,
  ) {}

  /** The error with which the query ends if no host answers. */
  get best(): TidelineError | null {
    return this.builds.values().next().value ?? this.failure;
  }

  /** `isOfTopic` says that the view is a topic's own, which every host has as soon as it knows the topic. */
  add(host: unknown, error: TidelineError, isOfTopic: boolean): void {
    if (isBuildRefusal(error)) return void this.builds.set(host, error);
    this.builds.delete(host);
    const { failure } = this;
    if (failure === null || (!isFinal(failure) && error.code !== 'unknown-view')) this.failure = error;
    // Other code on the next host may help, but no wait does.
    if (isFinal(error) || error.code === 'no-index' || (error.code === 'unknown-view' && !isOfTopic))
      this.untilMs = -Infinity;
    else if (isLasting(error)) this.untilMs = Math.min(this.untilMs, this.clock.monotonicMs() + LASTING_REFUSAL_MS);
    else this.hasHope = true;
  }

  /** The time until which the query starts over after all hosts have failed. */
  get retriesUntilMs(): number {
    return this.builds.size > 0 || (this.hasHope && !isFinal(this.failure))
      ? this.deadlineMs
      : Math.min(this.deadlineMs, this.untilMs);
  }
}
