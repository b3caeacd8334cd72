import { LEVEL_OF } from '#kernel';
import { gatewayServiceV1, type FailureReport } from '#wire';
import { pauseUnlessAborted } from './handler-failures.js';
import { ATTEMPT_TIMEOUT_MS, type GatewayRouter } from './routing/gateway-router.js';

/** Each report is a write, and a handler may fail thousands of times in a second. */
const REPORT_EVERY_MS = 1_000;

/** Tells the cluster at which records a consumer fails. No handler waits for a report, and a lost one is replaced by the next. */
export class FailureReports {
  private readonly unsent = new Map<number, FailureReport>();
  private readonly closing = new AbortController();
  private sending: Promise<void> | null = null;

  constructor(private readonly router: GatewayRouter) {}

  add(report: FailureReport): void {
    if ((this.router.description?.level ?? 0) < LEVEL_OF.groupFailures) return;
    this.unsent.set(report.partition, report);
    this.sending ??= this.sendAll();
  }

  /** Sends the rest at once, since the last report says why the consumer has stopped. */
  async close(): Promise<void> {
    this.closing.abort();
    await this.sending;
  }

  private async sendAll(): Promise<void> {
    const { router, unsent, closing } = this;
    while (unsent.size > 0) {
      const sent = [...unsent.values()].map((report) =>
        router.ask(gatewayServiceV1.reportFailure, report, null, { timeoutMs: ATTEMPT_TIMEOUT_MS }),
      );
      unsent.clear();
      await Promise.allSettled(sent);
      if (!router.isClosed) await pauseUnlessAborted(router, REPORT_EVERY_MS, closing.signal);
    }
    this.sending = null;
  }
}
