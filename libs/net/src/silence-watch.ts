import { afterRunning } from '#kernel';
import type { NetLimits } from './connection.js';
import type { ConnectionEnvironment } from './frame-sender.js';

/** The connection as its SilenceWatch sees it. */
export interface WatchedConnection {
  readonly limits: NetLimits;
  readonly environment: ConnectionEnvironment;
  ping(): void;
  /** Called when a ping was not answered. The watch has then ended. */
  fellSilent(silentMs: number): void;
}

/**
 * Detects a dead peer by an unanswered ping.
 *
 *     activity ── idlePingMs ──► pinged ── idlePingMs in which this process ran ──► silent
 */
export class SilenceWatch {
  private heardAtMs: number;
  private asked = false;
  private cancelTimer: () => void = () => undefined;

  constructor(private readonly connection: WatchedConnection) {
    this.heardAtMs = connection.environment.clock.monotonicMs();
  }

  start(): void {
    this.checkAfter(this.connection.limits.idlePingMs);
  }

  stop(): void {
    this.cancelTimer();
  }

  heard(): void {
    this.heardAtMs = this.connection.environment.clock.monotonicMs();
    this.asked = false;
  }

  private get silentMs(): number {
    return this.connection.environment.clock.monotonicMs() - this.heardAtMs;
  }

  private checkAfter(delayMs: number): void {
    this.cancelTimer = this.connection.environment.scheduler.after(delayMs, this.check);
  }

  private readonly check = (): void => {
    const { limits, environment } = this.connection;
    const { silentMs } = this;
    if (silentMs < limits.idlePingMs) return this.checkAfter(limits.idlePingMs - silentMs);
    this.connection.ping();
    this.asked = true;
    this.cancelTimer = afterRunning(environment.scheduler, limits.idlePingMs, this.judge);
  };

  private readonly judge = (): void => {
    if (this.asked) this.connection.fellSilent(this.silentMs);
    else this.check();
  };
}
