import { REQUEST_BYTES_MAX, TidelineError, toTidelineError } from '#kernel';
import type { GatewayTime } from '../service/gateway-options.js';
import { Reservations } from './reservations.js';
import { RoundGathering, type FormedRound } from './round-gathering.js';
import type { RoundPlan } from './round-plan.js';
import type { TransactionOutcome, TransactionRequest } from './transaction-request.js';

/** A request waits this long for a round. It is then refused within its caller's attempt, and the caller repeats it. */
const WAIT_MS_MAX = 2_000;
const WAITING_MAX = 10_000;
const WAITING_BYTES_MAX = 4 * REQUEST_BYTES_MAX;
const ROUND_REQUESTS_MAX = 1_000;

/** A request on its way through the rounds. */
export interface Entrant {
  readonly request: TransactionRequest;
  /** Tells a repeat from another request under the same idempotency key. */
  readonly digest: string;
  readonly arrivedMs: number;
  plan: RoundPlan;
  resolve(outcome: TransactionOutcome): void;
  reject(error: TidelineError): void;
}

export interface RoundQueueParts {
  readonly time: GatewayTime;
  /** Returns a plan by the topics' present counts of partitions. */
  replan(entrant: Entrant): RoundPlan;
  /** Runs a round. It gives back each of the locks by `release`. */
  begin(entrants: readonly Entrant[], locks: ReadonlySet<string>): void;
}

/**
 * Forms the rounds. A partition is in one round at a time, so rounds never wait for one another. The requests of a round take effect in
 * their order, and none of them writes what a later one reads, so all their conditions can be checked before the first.
 */
export class RoundQueue {
  readonly reservations = new Reservations();
  private waiting: Entrant[] = [];
  private waitingBytes = 0;
  /** The locks of the rounds. One that a round keeps after a failure has that error. */
  private readonly locks = new Map<string, TidelineError | null>();
  /** The rounds that have neither failed nor released a lock yet, by each of their locks. */
  private readonly running = new Map<string, FormedRound>();
  private readonly gathering: RoundGathering;
  private isScheduled = false;
  private isExpiryDue = false;

  constructor(private readonly parts: RoundQueueParts) {
    this.gathering = new RoundGathering(parts.time, () => this.schedule());
  }

  /** @throws TidelineError `overloaded` */
  add(entrant: Entrant): void {
    if (this.waiting.length >= WAITING_MAX || this.waitingBytes >= WAITING_BYTES_MAX) {
      const message = `at most ${WAITING_MAX} transactions, with ${WAITING_BYTES_MAX} bytes, wait for the coordinator`;
      throw new TidelineError('overloaded', message, { details: { limit: WAITING_MAX } });
    }
    this.waiting.push(entrant);
    this.waitingBytes += entrant.plan.bytes;
    this.gathering.arrived(entrant.plan.locks);
    this.schedule();
  }

  /** Puts the requests of an aborted round first. Those that have had their time are refused with the cause. */
  again(entrants: readonly Entrant[], cause: TidelineError | null): void {
    for (const entrant of entrants.toReversed()) {
      this.forgetRound(entrant.plan.locks[0]);
      if (this.isOverdue(entrant)) entrant.reject(notRun(cause));
      else this.waiting.unshift(entrant);
    }
    this.schedule();
  }

  /** Notes why a round keeps a lock longer, for the requests that wait for it in vain. */
  blame(lock: string, error: TidelineError): void {
    if (this.locks.has(lock)) this.locks.set(lock, error);
    this.forgetRound(lock);
    this.schedule();
  }

  release(lock: string): void {
    this.locks.delete(lock);
    const round = this.forgetRound(lock);
    if (round !== undefined) {
      const queued = this.waiting.filter(({ plan }) => plan.locks.some((each) => round.locks.has(each)));
      this.gathering.roundEnded(round, queued.length);
    }
    this.schedule();
  }

  private forgetRound(lock: string): FormedRound | undefined {
    const round = this.running.get(lock);
    for (const each of round?.locks ?? []) this.running.delete(each);
    return round;
  }

  private isOverdue({ arrivedMs }: Entrant): boolean {
    return this.parts.time.clock.monotonicMs() - arrivedMs >= WAIT_MS_MAX;
  }

  /** The requests and releases of one turn of the event loop share a round. */
  private schedule(): void {
    if (this.isScheduled || this.waiting.length === 0) return;
    this.isScheduled = true;
    this.parts.time.scheduler.defer(() => {
      this.isScheduled = false;
      this.form();
      this.expireLater();
    });
  }

  private expireLater(): void {
    if (this.isExpiryDue || this.waiting.length === 0) return;
    this.isExpiryDue = true;
    this.parts.time.scheduler.after(WAIT_MS_MAX / 4, () => {
      this.isExpiryDue = false;
      this.schedule();
    });
  }

  private form(): void {
    const taken: Entrant[] = [];
    const [locks, written, awaited] = [new Set<string>(), new Set<string>(), new Set<string>()];
    const nowMs = this.parts.time.clock.monotonicMs();
    let bytes = 0;
    this.waitingBytes = 0;
    for (const entrant of this.waiting.splice(0)) {
      const plan = this.planOf(entrant);
      if (plan === null) continue;
      const isFree =
        !plan.locks.some((lock) => this.locks.has(lock) || awaited.has(lock)) && !this.gathering.keepsAny(plan.locks);
      const fits = taken.length === 0 || (taken.length < ROUND_REQUESTS_MAX && bytes + plan.bytes <= REQUEST_BYTES_MAX);
      const isHeldBack = this.reservations.holdsBack(entrant, nowMs);
      if (isFree && fits && !isHeldBack && !plan.reads.some((name) => written.has(name))) {
        taken.push(entrant);
        this.reservations.end(entrant);
        bytes += plan.bytes;
        for (const lock of plan.locks) locks.add(lock);
        for (const name of plan.writes) written.add(name);
        continue;
      }
      const fault = plan.locks.map((lock) => this.locks.get(lock)).find(Boolean) ?? null;
      if (this.isOverdue(entrant)) {
        entrant.reject(notRun(fault));
        continue;
      }
      this.waiting.push(entrant);
      this.waitingBytes += plan.bytes;
      // Later requests must not keep taking its partitions in turn. One that waits for a failed partition holds up nobody.
      if (!isFree && !isHeldBack && fault === null) for (const lock of plan.locks) awaited.add(lock);
    }
    if (taken.length === 0) return;
    const round = { locks, requests: taken.length, begunMs: nowMs };
    for (const lock of locks) {
      this.locks.set(lock, null);
      this.running.set(lock, round);
    }
    this.parts.begin(taken, locks);
  }

  /** Returns null for a request that a change of its topics has made impossible, and refuses it. */
  private planOf(entrant: Entrant): RoundPlan | null {
    try {
      return (entrant.plan = this.parts.replan(entrant));
    } catch (error) {
      entrant.reject(toTidelineError(error));
      return null;
    }
  }
}

/** No record of an aborted round is ever read, so the outcome is known whatever the cause says. */
export const notRun = (cause: TidelineError | null): TidelineError => {
  if (cause === null) return new TidelineError('overloaded', 'earlier transactions keep its partitions busy');
  const code = cause.code === 'no-transaction' || cause.code === 'repartitioned' ? 'not-ready' : cause.code;
  return new TidelineError(code, cause.message, { outcome: 'rejected', cause, details: cause.details });
};
