import type { Scheduler } from '#kernel';
import { gatewayServiceV1, type Flushed } from '#wire';
import type { Gateway } from '../routing/gateway-pool.js';
import type { GatewayRouter } from '../routing/gateway-router.js';
import type { Answer } from './answer.js';
import { tick } from './moments.js';

export interface FlushableStream {
  readonly router: GatewayRouter;
  readonly scheduler: Scheduler;
  readonly timeoutMs: number;
  readonly gateway: Gateway;
  /** Null if a node on the stream's way is older than 0.6.0, and cannot flush it. */
  readonly streamId: string | null;
  /** Called when a flush has failed. Its end may still arrive and pass for that of the next, so the stream must be replaced. */
  broken(): void;
}

/**
 * Proves that answers still hold, for as long as one change stream is open. A flush shows that no change of them is on its way. Rows that
 * have expired are reported late, so if the view has some, the reads are also made again and compared. Without flushes, only that is done.
 * One proof runs at a time, and all queries that ask meanwhile share the next.
 */
export class ChangeProofs {
  private running: Promise<void> = Promise.resolve();
  private next: { readonly answers: Set<Answer>; readonly done: Promise<void> } | null = null;
  private flushes = 0;
  private endFlush: ((flushed: Flushed | null) => void) | null = null;
  private hadExpiredRows = false;
  private isClosed = false;

  constructor(private readonly stream: FlushableStream) {}

  /** Extends the span of each answer to the present, unless it turns out to be outdated. It never rejects. */
  prove(answers: readonly Answer[]): Promise<void> {
    if (this.next === null) {
      const gathered = new Set<Answer>();
      const done = this.running
        .then(() => new Promise<void>((resolve) => this.stream.scheduler.defer(resolve)))
        .then(() => {
          this.next = null;
          return this.proveNow([...gathered]);
        });
      [this.next, this.running] = [{ answers: gathered, done }, done];
    }
    for (const answer of answers) this.next.answers.add(answer);
    return this.next.done;
  }

  /** Takes the end of a flush, after the changes that came with it. */
  flushed(flushed: Flushed): void {
    this.endFlush?.(flushed);
  }

  close(): void {
    this.isClosed = true;
    this.endFlush?.(null);
  }

  private async proveNow(answers: readonly Answer[]): Promise<void> {
    const until = tick();
    const current = (): Answer[] => answers.filter(({ isOutdated }) => !isOutdated);
    const canFlush = this.stream.streamId !== null;
    const compares = !canFlush || this.hadExpiredRows;
    // The flush comes last, since it must also report a write that has made up for an expiry before the comparison.
    if (compares) await Promise.all(current().map((answer) => answer.compareWithPresent()));
    if (canFlush) {
      const flushed = await this.flush();
      if (flushed === null) return;
      this.hadExpiredRows = flushed.hasExpiredRows;
      if (flushed.hasExpiredRows && !compares) return this.proveNow(answers);
    }
    for (const answer of current()) {
      answer.hasKnownPast ||= canFlush && (!this.hadExpiredRows || answer.isEntry);
      answer.held = { from: answer.held?.from ?? answer.answeredAt, until };
    }
  }

  /** Resolves with null if the stream has ended first. */
  private flush(): Promise<Flushed | null> {
    const { router, scheduler, timeoutMs, gateway, streamId } = this.stream;
    if (this.isClosed) return Promise.resolve(null);
    return new Promise((resolve) => {
      const fail = (): void => void (this.endFlush === end && this.stream.broken());
      const cancel = scheduler.after(timeoutMs, fail);
      const end = (flushed: Flushed | null): void => {
        this.endFlush = null;
        cancel();
        resolve(flushed);
      };
      this.endFlush = end;
      const request = { streamId: streamId!, number: ++this.flushes };
      router.ask(gatewayServiceV1.flushChanges, request, null, {}, () => gateway).catch(fail);
    });
  }
}
