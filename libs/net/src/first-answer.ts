import { isTidelineError, type Clock, type Scheduler } from '#kernel';

/** A request is hedged after this multiple of the usual time, and not before SECOND_AFTER_MS_MIN. */
const USUAL_TIMES = 2;
const SECOND_AFTER_MS_MIN = 5;
/** Weight of one answer in the moving averages. */
const USUAL_STEP = 1 / 8;
/** The hedging budget: one request in 20, with a limited burst. Requests that are moved off a stalled server do not count. */
const TWICE_SHARE = 1 / 20;
const TWICE_IN_A_ROW_MAX = 10;
/** Bounds of the time for which a server that lost a hedge is asked last. It doubles with each loss. */
const LAST_MS_MIN = 50;
const LAST_MS_MAX = 2_000;

/** A read-only request, which may be sent to two servers. */
export interface SharedQuestion<Server extends object, Answer> {
  /** Requests of one kind usually take equally long. */
  readonly kind: string;
  readonly first: Server;
  /** Returns another server that could answer, or null. */
  second(): Server | null;
  ask(server: Server): Promise<Answer>;
}

/** One server's observed latency and outstanding requests. */
interface ServerRecord {
  /** Moving mean and mean deviation of the latency, by kind. */
  readonly usual: Map<string, { readonly meanMs: number; readonly spreadMs: number }>;
  /** For each outstanding request, a function that sends it to another server. */
  readonly unanswered: Set<() => void>;
  answeredMs: number;
  /** Number of recent lost hedges, and the time until which the server is asked last. */
  losses: number;
  lastUntilMs: number;
}

/** Hedged requests: asks a second server when the first takes much longer than usual. The first answer wins. */
export class FirstAnswer {
  private readonly records = new WeakMap<object, ServerRecord>();
  /** Number of requests that may be hedged now. */
  private allowance = TWICE_IN_A_ROW_MAX;

  constructor(private readonly options: { readonly clock: Clock; readonly scheduler: Scheduler }) {}

  /** Returns whether the server recently lost a hedge, and should be asked last. */
  isSlow(server: object): boolean {
    const record = this.records.get(server);
    return record !== undefined && this.options.clock.monotonicMs() < record.lastUntilMs;
  }

  /** Rejects with the last error once every server that was asked has failed. */
  ask<Server extends object, Answer>(question: SharedQuestion<Server, Answer>): Promise<Answer> {
    const { clock, scheduler } = this.options;
    const { kind, first } = question;
    const record = this.recordOf(first);
    const usual = record.usual.get(kind);
    const beganMs = clock.monotonicMs();
    this.allowance = Math.min(TWICE_IN_A_ROW_MAX, this.allowance + TWICE_SHARE);
    return new Promise((resolve, reject) => {
      let waitingFor = 0;
      let isOver = false;
      let cancel = (): void => undefined;
      const finish = (): void => {
        isOver = true;
        cancel();
        record.unanswered.delete(askAnother);
      };
      const ask = (server: Server): void => {
        const askedMs = clock.monotonicMs();
        waitingFor++;
        question.ask(server).then(
          (answer) => {
            const nowMs = clock.monotonicMs();
            const answering = this.recordOf(server);
            answering.answeredMs = nowMs;
            // A losing answer is not counted in the usual time.
            if (isOver) return;
            finish();
            learn(answering, kind, nowMs - askedMs);
            if (server !== first) this.lose(record, beganMs);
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
      const askAnother = (): void => {
        const second = question.second();
        if (second === null) return;
        record.unanswered.delete(askAnother);
        cancel();
        ask(second);
      };
      record.unanswered.add(askAnother);
      ask(first);
      if (usual === undefined) return;
      // The deviation is included so that widely varying times, as on a busy machine, do not use up the allowance.
      const secondAfterMs = USUAL_TIMES * (usual.meanMs + USUAL_TIMES * usual.spreadMs);
      cancel = scheduler.after(Math.max(SECOND_AFTER_MS_MIN, secondAfterMs), () => {
        if (this.allowance < 1) return;
        this.allowance--;
        askAnother();
      });
    });
  }

  private recordOf(server: object): ServerRecord {
    let record = this.records.get(server);
    if (record === undefined) {
      record = { usual: new Map(), unanswered: new Set(), answeredMs: -Infinity, losses: 0, lastUntilMs: -Infinity };
      this.records.set(server, record);
    }
    return record;
  }

  /** Records that another server was first to answer a request that this server got at `askedMs`. */
  private lose(record: ServerRecord, askedMs: number): void {
    const nowMs = this.options.clock.monotonicMs();
    // Repeated losses lengthen the penalty. It is reset after LAST_MS_MAX without a loss.
    record.losses = nowMs - record.lastUntilMs > LAST_MS_MAX ? 0 : record.losses + 1;
    record.lastUntilMs = nowMs + Math.min(LAST_MS_MAX, LAST_MS_MIN * 2 ** record.losses);
    // A server that has answered nothing since then has stalled, so all its outstanding requests are hedged.
    if (record.answeredMs <= askedMs) for (const askAnother of record.unanswered) askAnother();
  }
}

const learn = ({ usual }: ServerRecord, kind: string, ms: number): void => {
  const { meanMs, spreadMs } = usual.get(kind) ?? { meanMs: ms, spreadMs: 0 };
  usual.set(kind, {
    meanMs: meanMs + (ms - meanMs) * USUAL_STEP,
    spreadMs: spreadMs + (Math.abs(ms - meanMs) - spreadMs) * USUAL_STEP,
  });
};
