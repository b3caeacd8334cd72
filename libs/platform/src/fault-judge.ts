import type { Clock } from '#kernel';
import type { CheckResult } from './health.js';

/** A node that starts waits for something that makes no progress for at most this long, since all nodes may be waiting for it. */
export const START_STALL_MS_MAX = 10_000;
/** A node that has lost the majority is ready for this long, since it cannot tell that from an election. */
export const ELECTION_GRACE_MS = 5_000;

export interface Fault {
  readonly detail: string;
  /** Whether the fault is this node's alone, as far as it can tell. */
  readonly isOwn: boolean;
  /** Changes while the fault is being overcome. Default: the detail. */
  readonly progress?: string | number;
}

/**
 * Decides whether the faults of one check make the node unready. At the start every fault does, while it is the node's own or makes
 * progress. Later only the node's own faults do, once they have lasted for `graceMs`, which covers such things as an election.
 */
export class FaultJudge {
  private isStarting = true;
  private last: { readonly progress: string | number; readonly atMs: number } | null = null;
  private ownSinceMs: number | null = null;

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly graceMs: number,
  ) {}

  passed(detail?: string): CheckResult {
    this.isStarting = false;
    this.ownSinceMs = null;
    return { ok: true, detail };
  }

  failed({ detail, isOwn, progress = detail }: Fault): CheckResult {
    const nowMs = this.clock.monotonicMs();
    if (isOwn || this.last?.progress !== progress) this.last = { progress, atMs: nowMs };
    this.isStarting &&= nowMs - this.last.atMs < START_STALL_MS_MAX;
    this.ownSinceMs = isOwn ? (this.ownSinceMs ?? nowMs) : null;
    const isUnready = this.isStarting || (this.ownSinceMs !== null && nowMs - this.ownSinceMs >= this.graceMs);
    return { ok: false, detail, ...(!isUnready && { shared: true }) };
  }
}
