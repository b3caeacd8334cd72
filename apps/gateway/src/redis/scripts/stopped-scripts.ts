import { Logger } from '@nestjs/common';
import type { Clock } from '#kernel';
import type { Metrics } from '#platform';
import type { ScriptStopped } from '#redis';

const LOG_EVERY_MS = 1000;

export interface StoppedScript {
  readonly view: string;
  /** Empty if the cluster has no users. */
  readonly user: string;
  readonly digest: string;
}

export type ScriptReport = Pick<StoppedScripts, 'stopped'>;

/** Counts the scripts that a limit has stopped, and logs at most one of them a second. */
export class StoppedScripts {
  private readonly logger = new Logger('redis');
  private loggedMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly metrics: Metrics,
    private readonly clock: Clock,
  ) {}

  stopped({ view, user, digest }: StoppedScript, { reason, excess }: ScriptStopped): void {
    this.metrics.counter('tideline_scripts_stopped_total').inc({ view, reason });
    const nowMs = this.clock.monotonicMs();
    if (nowMs - this.loggedMs < LOG_EVERY_MS) return;
    this.loggedMs = nowMs;
    this.logger.warn(`the script ${digest}${user && ` of ${user}`} on ${view} ${excess} and was stopped`);
  }
}
