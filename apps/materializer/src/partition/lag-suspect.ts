import type { TidelineError } from '#kernel';

/** A view this far behind its log, in records, is a problem at once. */
export const LAG_RECORDS_MAX: number = 100_000;

/** A view's partition, or a followed topic, that has work left. That is usual, so `LagWatch` finds out whether its default reads fail. */
export interface LagSuspect {
  /** The name under which it is read. */
  readonly name: string;
  /** Tells it from all other suspects of the host, from one look to the next. */
  readonly id: string;
  /** Whether it is the intake of a topic. */
  readonly isIntake?: boolean;
  /** Whether the status has another problem that says why it is behind. */
  readonly isExplained?: boolean;
  /** Whether it lacks more than `LAG_RECORDS_MAX` records. */
  readonly isFarBehind?: boolean;
  /** Waits for what a default read waits for. It is null if reads are known to fail. */
  readonly probe: ((timeoutMs: number) => Promise<unknown>) | null;
  /** Says why it is behind, given the error of its last probe. */
  reason(error: TidelineError | null): string;
}
