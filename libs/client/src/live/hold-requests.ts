import { randomUUID } from 'node:crypto';
import { LEVEL_OF, type Scheduler } from '#kernel';
import { gatewayServiceV1 } from '#wire';
import type { GatewayRouter } from '../routing/gateway-router.js';
import { IntakeHold } from './intake-hold.js';

/** A hold is of use only if it comes soon. Without one, the queries try their luck, and then ask again. */
const WAIT_MS_MAX = 2_000;

interface Request {
  readonly views: Set<string>;
  readonly waiters: ((release: () => void) => void)[];
  isSent: boolean;
}

/** Asks the cluster to hold writes for the live queries of one client. The viewers of one page share a request. */
export class HoldRequests {
  private readonly unanswered = new Set<Request>();
  private lastIntakeHold: IntakeHold | null = null;

  constructor(private readonly parts: { readonly router: GatewayRouter; readonly scheduler: Scheduler }) {}

  /**
   * Resolves when the writes that change these views are held, or the cluster has not done that. The caller must call the resulting function
   * once, to end the hold. The cluster also ends it by itself after a short time.
   */
  hold(views: readonly string[]): Promise<() => void> {
    if ((this.parts.router.description?.level ?? 0) < LEVEL_OF.liveMoments) return Promise.resolve(() => undefined);
    const fits = (request: Request): boolean => !request.isSent || views.every((view) => request.views.has(view));
    const request = [...this.unanswered].find(fits) ?? this.newRequest();
    for (const view of views) request.views.add(view);
    return new Promise((resolve) => request.waiters.push(resolve));
  }

  /** Whether this is the view of a topic that follows PostgreSQL, so that `holdIntake` can hold its changes. */
  isFollowed(view: string): boolean {
    return IntakeHold.topicsOf(this.parts.router).includes(view);
  }

  /** Joins a hold on PostgreSQL's intake that is asked for after this tick. Returns null if the cluster follows no PostgreSQL. */
  holdIntake(views: readonly string[], busyViews: readonly string[], notBefore: number): IntakeHold | null {
    if (IntakeHold.topicsOf(this.parts.router).length === 0) return null;
    while (this.lastIntakeHold?.join(views, busyViews, notBefore) !== true)
      this.lastIntakeHold = new IntakeHold(this.parts);
    return this.lastIntakeHold;
  }

  private newRequest(): Request {
    const request: Request = { views: new Set(), waiters: [], isSent: false };
    this.unanswered.add(request);
    this.parts.scheduler.defer(() => void this.send(request));
    return request;
  }

  private async send(request: Request): Promise<void> {
    const asked = { id: randomUUID(), views: [...request.views] };
    const ask = (isHeld: boolean): Promise<unknown> =>
      this.parts.router
        .ask(gatewayServiceV1.holdWrites, { ...asked, isHeld }, null, { timeoutMs: WAIT_MS_MAX })
        .catch(() => undefined);
    request.isSent = true;
    await ask(true);
    this.unanswered.delete(request);
    let left = request.waiters.length;
    const release = (): void => {
      if (--left === 0) void ask(false);
    };
    for (const resolve of request.waiters) resolve(release);
  }
}
