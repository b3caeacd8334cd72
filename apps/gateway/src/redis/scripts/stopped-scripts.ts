import { Logger } from '@nestjs/common';
import type { Clock } from '#kernel';
import type { Metrics } from '#platform';
import type { ScriptStopped } from '#redis';
import type { NodeProblem } from '#wire';

const LOG_EVERY_MS = 1000;
/** A stalled job of a queue runs again within a minute, so the problem lasts for as long as the queue is stuck. */
const PROBLEM_MS = 5 * 60_000;

export interface StoppedScript {
  readonly view: string;
  /** Empty if the cluster has no users. */
  readonly user: string;
  readonly digest: string;
}

export type ScriptReport = Pick<StoppedScripts, 'stopped'>;

/**
 * Counts the scripts that a limit has stopped, logs at most one of them a second, and reports them to the cluster's status. The stopped
 * scripts of a separate gateway show only in the status that this gateway gives.
 */
export class StoppedScripts {
  private readonly logger = new Logger('redis');
  private loggedMs = Number.NEGATIVE_INFINITY;
  /** The last stopped script of each view. */
  private readonly last = new Map<string, { readonly detail: string; readonly atMs: number }>();

  constructor(
    private readonly metrics: Metrics,
    private readonly clock: Clock,
  ) {}

  get problems(): NodeProblem[] {
    const nowMs = this.clock.monotonicMs();
    for (const [view, { atMs }] of this.last) if (nowMs - atMs >= PROBLEM_MS) this.last.delete(view);
    return Array.from(this.last, ([view, { detail }]) => ({ code: 'script-stopped', view, detail }));
  }

  stopped({ view, user, digest }: StoppedScript, { reason, excess, remedy }: ScriptStopped): void {
    this.metrics.counter('tideline_scripts_stopped_total').inc({ view, reason });
    const nowMs = this.clock.monotonicMs();
    const detail = `within the last five minutes, a Redis script on ${view} ${excess} and was stopped without effect`;
    this.last.set(view, { detail: remedy === '' ? detail : `${detail}. ${remedy}`, atMs: nowMs });
    if (nowMs - this.loggedMs < LOG_EVERY_MS) return;
    this.loggedMs = nowMs;
    this.logger.warn(`the script ${digest}${user && ` of ${user}`} on ${view} ${excess} and was stopped`);
  }
}
