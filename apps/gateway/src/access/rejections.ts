import { Inject, Injectable } from '@nestjs/common';
import { systemClock } from '#kernel';
import { Metrics, TidelineLogger } from '#platform';
import type { RejectionReport } from './user.js';

const LOG_EVERY_MS = 1000;
const REMEMBERED_MAX = 10_000;

/** Counts rejected clients, and logs at most one line a second for each user and reason. */
@Injectable()
export class Rejections {
  private readonly loggedMs = new Map<string, number>();

  constructor(
    @Inject(Metrics) private readonly metrics: Metrics,
    @Inject(TidelineLogger) private readonly logger: TidelineLogger,
  ) {}

  report({ door, reason, name, message }: RejectionReport): void {
    this.metrics.counter('tideline_access_denied_total').inc({ door, reason });
    const key = `${reason} ${name}`;
    const nowMs = systemClock.monotonicMs();
    if (nowMs - (this.loggedMs.get(key) ?? Number.NEGATIVE_INFINITY) < LOG_EVERY_MS) return;
    if (this.loggedMs.size >= REMEMBERED_MAX) this.loggedMs.clear();
    this.loggedMs.set(key, nowMs);
    this.logger.warn(`refused: ${message}`, { door, reason, user: name }, 'access');
  }
}
