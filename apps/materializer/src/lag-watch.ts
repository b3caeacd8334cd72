import { toTidelineError, type Clock, type TidelineError } from '#kernel';
import { isLasting } from '#views';
import type { LagSuspect } from './partition/lag-suspect.js';

/** Most work is done within this time, and needs no probe. */
const PROBE_AFTER_MS = 5_000;
/** Half of a read's default time, since one read may wait for an intake and then for a view. */
const PROBE_TIMEOUT_MS = 5_000;
/** This leaves time for a look and a node report, so that the status has the lag within half a minute. */
const REPORTED_AFTER_MS = 20_000;
/** The most time that counts between two looks. A longer gap is a stall of the process, in which no view could work. */
const STEP_MS_MAX = 3_000;
/** The errors whose causes the status names by themselves. */
const EXPLAINED_CODES: readonly string[] = ['no-leader', 'transaction-open', 'view-halted'];

/** A suspect that the status should name. */
export interface Lag {
  readonly suspect: LagSuspect;
  /** For how long it has answered no probe; null if it is named only for being far behind. */
  readonly failingMs: number | null;
  readonly reason: string;
}

interface Suspicion {
  readonly sinceMs: number;
  isProbing: boolean;
  error: TidelineError | null;
}

/**
 * Finds the views and intakes whose default reads fail, whatever the cause is, and whether or not anybody reads them.
 *
 *     has work left ── 5 s ──► is probed, again and again ── 20 s in all ──► is reported
 *
 * A suspicion ends when a probe is answered, or when no work is left. Offsets alone would not tell: a busy view always lacks some records,
 * and a join can work for hours on a single one. Probing all views would cost idle partitions their rest.
 */
export class LagWatch {
  private suspicions: Map<string, Suspicion> = new Map();
  /** The time for which the process has run. */
  private runningMs: number = 0;
  private lookedAtMs: number;

  constructor(
    private readonly clock: Clock,
    private readonly owner: { readonly suspects: readonly LagSuspect[] },
  ) {
    this.lookedAtMs = clock.monotonicMs();
  }

  /** Called once a second. */
  look(): void {
    const nowMs = this.clock.monotonicMs();
    this.runningMs += Math.min(STEP_MS_MAX, nowMs - this.lookedAtMs);
    this.lookedAtMs = nowMs;
    const before = this.suspicions;
    this.suspicions = new Map();
    for (const suspect of this.owner.suspects) {
      const { id } = suspect;
      const suspicion = before.get(id) ?? { sinceMs: this.runningMs, isProbing: false, error: null };
      this.suspicions.set(id, suspicion);
      if (suspect.isExplained === true || suspect.probe === null) suspicion.error = null;
      else if (!suspicion.isProbing && this.runningMs - suspicion.sinceMs >= PROBE_AFTER_MS)
        void this.probe(id, suspicion, suspect.probe);
    }
  }

  get lags(): Lag[] {
    return this.owner.suspects.flatMap((suspect) => {
      const { sinceMs = this.runningMs, error = null } = this.suspicions.get(suspect.id) ?? {};
      const ageMs = this.runningMs - sinceMs;
      // A view that refuses reads for good has a problem with its name. The problem of a stopped intake names no views.
      const isStopped = error !== null && isLasting(error) && suspect.isIntake !== true;
      const hasOwnProblem = isStopped || (error !== null && EXPLAINED_CODES.includes(error.code));
      const isFailing = ageMs >= REPORTED_AFTER_MS && suspect.isExplained !== true && !hasOwnProblem;
      if (!isFailing && suspect.isFarBehind !== true) return [];
      return { suspect, failingMs: isFailing ? ageMs : null, reason: suspect.reason(error) };
    });
  }

  private async probe(id: string, suspicion: Suspicion, probe: NonNullable<LagSuspect['probe']>): Promise<void> {
    suspicion.isProbing = true;
    try {
      await probe(PROBE_TIMEOUT_MS);
      this.suspicions.delete(id);
    } catch (thrown) {
      suspicion.error = toTidelineError(thrown);
    }
    suspicion.isProbing = false;
  }
}
