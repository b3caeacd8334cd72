import type { CommandLog, Target } from '#command-log';
import { type TidelineError, waitsFor, type Clock, type Offset, type OpenTransaction } from '#kernel';

/** The least time between two barriers. */
const LOOK_EVERY_MS = 250;
const LOOK_TIMEOUT_MS = 2_000;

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
    void log
      .barrier(this.target, { timeoutMs: LOOK_TIMEOUT_MS, isUntimed: true })
      .catch(() => null)
      .then((barrier) => {
        const transaction = barrier?.held?.transaction;
        this.oldest = transaction === undefined || transaction.isRound ? null : transaction;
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
