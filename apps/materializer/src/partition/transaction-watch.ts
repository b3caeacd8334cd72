import type { CommandLog, Target } from '#command-log';
import {
  waitsFor,
  pause,
  type TidelineError,
  type Clock,
  type Offset,
  type OpenTransaction,
  type Scheduler,
} from '#kernel';
import type { StartRequest } from './starting/start-sources.js';

/** The least time between two barriers. */
const LOOK_EVERY_MS = 250;
const LOOK_TIMEOUT_MS = 2_000;
const START_POLL_MS = 100;

/** Resolves with the Kafka transaction before which readers stop. Null: there is none, or the leader does not answer. Rounds end by themselves. */
const oldestOpen = async (log: Pick<CommandLog, 'barrier'>, target: Target): Promise<OpenTransaction | null> => {
  const barrier = await log.barrier(target, { timeoutMs: LOOK_TIMEOUT_MS, isUntimed: true }).catch(() => null);
  return barrier?.held?.transaction.isRound === false ? barrier.held.transaction : null;
};

/** Lets the start of a view wait while a Kafka transaction hides the offset at which it begins. The node is ready meanwhile. */
export const untilStable = async (
  { log, scheduler }: { readonly log: Pick<CommandLog, 'barrier'>; readonly scheduler: Scheduler },
  { offset, ...target }: Target & { readonly offset: Offset },
  request: Pick<StartRequest, 'cancelled' | 'waitsBehind'>,
): Promise<void> => {
  while (!request.cancelled) {
    const oldest = await oldestOpen(log, target);
    if (oldest === null || oldest.firstOffset > offset) break;
    request.waitsBehind(waitsFor(target, oldest));
    await pause(scheduler, START_POLL_MS);
  }
  request.waitsBehind(null);
};

/**
 * Finds the Kafka transaction at which a partition's readers stand. It asks while they wait, so that their errors can name the transaction
 * without a further round trip.
 */
export class TransactionWatch {
  private oldest: OpenTransaction | null = null;
  private lookAtMs = -Infinity;

  constructor(
    private readonly parts: { readonly log: Pick<CommandLog, 'barrier'>; readonly clock: Clock },
    private readonly target: Target,
  ) {}

  look(): void {
    const { log, clock } = this.parts;
    if (clock.monotonicMs() < this.lookAtMs) return;
    this.lookAtMs = Infinity;
    void oldestOpen(log, this.target).then((oldest) => {
      this.oldest = oldest;
      this.lookAtMs = clock.monotonicMs() + LOOK_EVERY_MS;
    });
  }

  /** Returns the error for a reader of a view that stands at `reached`, or null if no transaction keeps it from `awaited`. */
  errorFor({ reached, awaited }: { readonly reached: Offset; readonly awaited: Offset }): TidelineError | null {
    const { oldest, target } = this;
    if (oldest?.firstOffset !== reached + 1 || awaited <= reached) return null;
    return waitsFor(target, oldest);
  }
}
