import { isTidelineError, type Clock, type Scheduler } from '#kernel';

/** A request is hedged after this multiple of the usual time, and not before HEDGE_AFTER_MS_MIN. */
const HEDGE_FACTOR = 2;
const HEDGE_AFTER_MS_MIN = 5;
/** Weight of one answer in the moving averages. */
const AVERAGE_WEIGHT = 1 / 8;
/** The hedging budget: one request in 20, with a limited burst. Requests that are moved off a stalled server do not count. */
const HEDGE_SHARE = 1 / 20;
const HEDGE_BURST_MAX = 10;
/** Bounds of the time for which a server that lost a hedge is asked last. It doubles with each loss. */
const PENALTY_MS_MIN = 50;
const PENALTY_MS_MAX = 2_000;

/** A read-only request, which may be sent to two servers. */
export interface HedgedRequest<Server extends object, Answer> {
  /** Requests of one kind usually take equally long. */
  readonly kind: string;
  readonly first: Server;
  /** Returns another server that could answer, or null. */
  second(): Server | null;
  ask(server: Server): Promise<Answer>;
}

/** One server's observed latency and outstanding requests. */
interface ServerStats {
  /** Moving mean and mean deviation of the latency, by kind. */
  readonly usual: Map<string, { readonly meanMs: number; readonly spreadMs: number }>;
  /** For each outstanding request, a function that sends it to another server. */
  readonly unanswered: Set<() => void>;
  answeredMs: number;
  /** Number of recent lost hedges, and the time until which the server is asked last. */
  losses: number;
  penaltyUntilMs: number;
}

/** Hedged requests: asks a second server when the first takes much longer than usual. The first answer wins. */
export class FirstAnswer {
  private readonly records = new WeakMap<object, ServerStats>();
  /** Number of requests that may be hedged now. */
  private allowance = HEDGE_BURST_MAX;

  constructor(private readonly options: { readonly clock: Clock; readonly scheduler: Scheduler }) {}

  /** Returns whether the server recently lost a hedge, and should be asked last. */
  isSlow(server: object): boolean {
    const record = this.records.get(server);
    return record !== undefined && this.options.clock.monotonicMs() < record.penaltyUntilMs;
  }

  /** Rejects with the last error once every server that was asked has failed. */
  ask<Server extends object, Answer>(request: HedgedRequest<Server, Answer>): Promise<Answer> {
    const { clock, scheduler } = this.options;
    const { kind, first } = request;
    const record = this.recordOf(first);
    const usual = record.usual.get(kind);
    const beganMs = clock.monotonicMs();
    this.allowance = Math.min(HEDGE_BURST_MAX, this.allowance + HEDGE_SHARE);
    return new Promise((resolve, reject) => {
      let waitingFor = 0;
      let isOver = false;
      let cancel = (): void => undefined;
      const finish = (): void => {
        isOver = true;
        cancel();
        record.unanswered.delete(hedge);
      };
      const ask = (server: Server): void => {
        const askedMs = clock.monotonicMs();
        waitingFor++;
        request.ask(server).then(
          (answer) => {
            const nowMs = clock.monotonicMs();
            const answering = this.recordOf(server);
            answering.answeredMs = nowMs;
            // A losing answer is not counted in the usual time.
            if (isOver) return;
            finish();
            learn(answering, kind, nowMs - askedMs);
            if (server !== first) this.penalize(record, beganMs);
            resolve(answer);
          },
          (error: unknown) => {
            if (isTidelineError(error, 'overloaded')) this.allowance = 0;
            if (isOver || --waitingFor > 0) return;
            finish();
            reject(error as Error);
          },
        );
      };
      const hedge = (): void => {
        const second = request.second();
        if (second === null) return;
        record.unanswered.delete(hedge);
        cancel();
        ask(second);
      };
      record.unanswered.add(hedge);
      ask(first);
      if (usual === undefined) return;
      // The deviation is included so that widely varying times, as on a busy machine, do not use up the allowance.
      const hedgeAfterMs = HEDGE_FACTOR * (usual.meanMs + HEDGE_FACTOR * usual.spreadMs);
      cancel = scheduler.after(Math.max(HEDGE_AFTER_MS_MIN, hedgeAfterMs), () => {
        if (this.allowance < 1) return;
        this.allowance--;
        hedge();
      });
    });
  }

  private recordOf(server: object): ServerStats {
    let record = this.records.get(server);
    if (record === undefined) {
      record = { usual: new Map(), unanswered: new Set(), answeredMs: -Infinity, losses: 0, penaltyUntilMs: -Infinity };
      this.records.set(server, record);
    }
    return record;
  }

  /** Records that another server was first to answer a request that this server got at `askedMs`. */
  private penalize(record: ServerStats, askedMs: number): void {
    const nowMs = this.options.clock.monotonicMs();
    // Repeated losses lengthen the penalty. It is reset after PENALTY_MS_MAX without a loss.
    record.losses = nowMs - record.penaltyUntilMs > PENALTY_MS_MAX ? 0 : record.losses + 1;
    record.penaltyUntilMs = nowMs + Math.min(PENALTY_MS_MAX, PENALTY_MS_MIN * 2 ** record.losses);
    // A server that has answered nothing since then has stalled, so all its outstanding requests are hedged.
    if (record.answeredMs <= askedMs) for (const hedge of record.unanswered) hedge();
  }
}

const learn = ({ usual }: ServerStats, kind: string, ms: number): void => {
  const { meanMs, spreadMs } = usual.get(kind) ?? { meanMs: ms, spreadMs: 0 };
  usual.set(kind, {
    meanMs: meanMs + (ms - meanMs) * AVERAGE_WEIGHT,
    spreadMs: spreadMs + (Math.abs(ms - meanMs) - spreadMs) * AVERAGE_WEIGHT,
  });
};
