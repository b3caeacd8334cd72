import { Inject, Injectable } from '@nestjs/common';
import { PLATFORM, type Platform } from '#platform';
import type { RejectionReport } from './user.js';

const LOG_EVERY_MS = 1000;
const REMEMBERED_MAX = 10_000;

/** Counts rejected clients, and logs at most one line a second for each user and reason. */
@Injectable()
export class Rejections {
  private readonly loggedMs = new Map<string, number>();

  constructor(@Inject(PLATFORM) private readonly platform: Platform) {}

  report({ door, reason, name, message }: RejectionReport): void {
    const { metrics, machine, logger } = this.platform;
    metrics.counter('tideline_access_denied_total').inc({ door, reason });
    const key = `${reason} ${name}`;
    const nowMs = machine.clock.monotonicMs();
    if (nowMs - (this.loggedMs.get(key) ?? Number.NEGATIVE_INFINITY) < LOG_EVERY_MS) return;
    if (this.loggedMs.size >= REMEMBERED_MAX) this.loggedMs.clear();
    this.loggedMs.set(key, nowMs);
    logger.warn(`refused: ${message}`, { door, reason, user: name }, 'access');
  }
}
