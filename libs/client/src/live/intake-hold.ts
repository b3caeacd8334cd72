import { randomUUID } from 'node:crypto';
import { KAFKA_INTAKE, LEVEL_OF, type Scheduler } from '#kernel';
import { gatewayServiceV1, type IntakeHoldAnswer, type IntakeHoldRequest } from '#wire';
import type { GatewayRouter } from '../routing/gateway-router.js';
import { tick, type AnswerTimes } from './moments.js';

const WAIT_MS_MAX = 2_000;

interface HoldParts {
  readonly router: GatewayRouter;
  readonly scheduler: Scheduler;
}

/**
 * A pause of PostgreSQL's intake, which the viewers of one page share. The held views are all at one state that the database had between
 * `askedAt` and `answeredAt`. So once `confirm` has shown that the pause has lasted, their answers together count as one atomic answer.
 */
export class IntakeHold implements AnswerTimes {
  readonly views = new Set<string>();
  readonly busyViews = new Set<string>();
  readonly isAtomic = true;
  readonly held = null;
  askedAt = Infinity;
  answeredAt = Infinity;
  /** Resolves when the intake is held, or that has failed. */
  readonly settled: Promise<void>;
  private readonly id = randomUUID();
  private granted: IntakeHoldAnswer | null = null;
  private users = 0;
  private nextConfirmation: Promise<boolean> | null = null;

  constructor(private readonly parts: HoldParts) {
    this.settled = this.nextTurn().then(async () => {
      this.askedAt = tick();
      this.granted = await this.ask('hold');
      this.answeredAt = tick();
    });
  }

  /** Returns the topics whose intake the cluster can hold. */
  static topicsOf({ description }: GatewayRouter): string[] {
    if (description === null || description.level < LEVEL_OF.liveMoments) return [];
    return description.topics.flatMap(({ name, intake }) =>
      intake === undefined || intake === KAFKA_INTAKE ? [] : name,
    );
  }

  /** Takes a further user, unless the hold was asked for without its views, or before `notBefore`. Each user must call `release` once. */
  join(views: readonly string[], busyViews: readonly string[], notBefore: number): boolean {
    const fits = this.askedAt > notBefore && views.every((view) => this.views.has(view));
    if (this.answeredAt < Infinity || (this.askedAt < Infinity && !fits)) return false;
    if (this.askedAt === Infinity) {
      for (const view of views) this.views.add(view);
      for (const view of busyViews) this.busyViews.add(view);
    }
    this.users++;
    return true;
  }

  holds(view: string): boolean {
    return this.granted?.heldViews.includes(view) === true;
  }

  /** Resolves with whether the intake has appended nothing since it was held. The callers of one turn share a request. */
  confirm(): Promise<boolean> {
    return (this.nextConfirmation ??= this.nextTurn().then(async () => {
      this.nextConfirmation = null;
      return (await this.ask('confirm'))?.mark === this.granted!.mark;
    }));
  }

  release(): void {
    if (--this.users === 0) void this.ask('release');
  }

  private nextTurn(): Promise<void> {
    return new Promise((resolve) => this.parts.scheduler.defer(resolve));
  }

  private ask(step: IntakeHoldRequest['step']): Promise<IntakeHoldAnswer | null> {
    const request = { id: this.id, step, views: [...this.views], busyViews: [...this.busyViews] };
    return this.parts.router
      .ask(gatewayServiceV1.holdIntake, request, null, { timeoutMs: WAIT_MS_MAX })
      .catch(() => null);
  }
}
