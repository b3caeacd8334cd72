import { LEVEL_OF, type Scheduler } from '#kernel';
import { gatewayServiceV1 } from '#wire';
import type { GatewayPool } from '../routing/gateway-pool.js';
import type { GatewayRouter } from '../routing/gateway-router.js';
import { tick, type AnswerTimes } from './moments.js';

/** One moment between `askedAt` and `answeredAt`, at which some views can be read. All answers at it count as one atomic answer. */
export interface Pin extends AnswerTimes {
  readonly id: string;
  readonly clusterId: string;
  readonly views: ReadonlySet<string>;
  /** Present if this is a hold that only stands in for a pin (level-8-hold.ts). */
  readonly hold?: {
    /** Resolves with whether the views have stood still so far. */
    confirm(): Promise<boolean>;
    release(): void;
  };
}

interface Request {
  /** The tick at which the request was sent. It is Infinity until then, so that every caller may still join. */
  askedAt: number;
  readonly pin: Promise<Pin>;
}

/** Asks the cluster for the pins of one client. The viewers of one page share a request. */
export class Pins {
  /** The latest unanswered request for each set of views. Other sets are not merged into it, since their topics may be slower. */
  private readonly unanswered = new Map<string, Request>();

  constructor(
    private readonly router: GatewayRouter,
    private readonly pool: Pick<GatewayPool, 'lowestLevel'>,
    private readonly scheduler: Scheduler,
  ) {}

  get clusterId(): string {
    return this.router.description?.clusterId ?? '';
  }

  /** Whether all nodes of the cluster know pins, and so do the client's gateways. */
  get areOffered(): boolean {
    return Math.min(this.router.description?.level ?? 0, this.pool.lowestLevel) >= LEVEL_OF.pins;
  }

  /** Resolves with a pin that was asked for after this tick. It may lack some views: see `gatewayServiceV1.pin`. */
  pin(wanted: Iterable<string>, notBefore: number): Promise<Pin> {
    const views = [...new Set(wanted)].sort();
    const name = JSON.stringify(views);
    const earlier = this.unanswered.get(name);
    if (earlier !== undefined && earlier.askedAt > notBefore) return earlier.pin;
    const send = async (): Promise<Pin> => {
      await new Promise<void>((resolve) => this.scheduler.defer(resolve));
      const askedAt = (request.askedAt = tick());
      try {
        const { id, views: pinned } = await this.router.ask(
          gatewayServiceV1.pin,
          (timeoutMs) => ({ views, timeoutMs }),
          null,
        );
        const times = { askedAt, answeredAt: tick(), isAtomic: true, held: null };
        return { id, clusterId: this.clusterId, views: new Set(pinned), ...times };
      } finally {
        if (this.unanswered.get(name) === request) this.unanswered.delete(name);
      }
    };
    const request: Request = { askedAt: Infinity, pin: send() };
    this.unanswered.set(name, request);
    return request.pin;
  }
}
