import type { Clock } from '#kernel';
import { HELD_LAG_MS } from '#view-reads';
import type { ReadRequest } from '../partition/served-view.js';

/** The part of a derived view that its bounded reads work with. */
export interface BoundedView {
  /** Whether the view reads a topic that an intake fills. */
  readonly readsIntake: boolean;
  read(request: ReadRequest, answer: () => void): Promise<void>;
}

/**
 * Keeps the bound of a derived view's `bounded` reads over topics that follow another system. A recent barrier says nothing of the commits
 * that the intake has yet to append. Only a default read waits for those, so a bounded read becomes one if the last one is too old.
 */
export class IntakeBound {
  /** When the last default read that has been answered began, by the monotonic clock. */
  private currentAtMs = -Infinity;
  private isRenewing = false;

  constructor(
    private readonly view: BoundedView,
    private readonly clock: Clock,
  ) {}

  /** Notes that a default read which began at this time has been answered. */
  note(askedMs: number): void {
    this.currentAtMs = Math.max(this.currentAtMs, askedMs);
  }

  /** Returns the request that keeps the bound of this one. */
  requestFor(request: ReadRequest): ReadRequest {
    const { at } = request;
    const maxLagMs = at?.maxLagMs ?? 0;
    if (at === undefined || maxLagMs <= HELD_LAG_MS || !this.view.readsIntake) return request;
    const ageMs = this.clock.monotonicMs() - this.currentAtMs;
    if (ageMs <= maxLagMs / 2) return request;
    const latest = { ...request, at: { ...at, maxLagMs: 0 } };
    if (ageMs > maxLagMs) return latest;
    // The next default read begins before the last one is too old, so that no bounded read waits for a distant intake.
    if (!this.isRenewing) this.renew(latest);
    return request;
  }

  private renew(request: ReadRequest): void {
    const ended = (): void => void (this.isRenewing = false);
    this.isRenewing = true;
    this.view.read(request, () => undefined).then(ended, ended);
  }
}
