import { afterRunningTime } from '#kernel';
import type { NetLimits } from './connection.js';
import type { ConnectionEnvironment } from './frame-sender.js';

/** The connection as its SilenceWatch sees it. */
export interface WatchedConnection {
  readonly limits: NetLimits;
  readonly environment: ConnectionEnvironment;
  ping(): void;
  /** Called when a ping was not answered. The watch has then ended. */
  pingTimedOut(silentMs: number): void;
}

/**
 * Detects a dead peer by an unanswered ping.
 *
 *     activity ── idlePingMs ──► pinged ── idlePingMs in which this process ran ──► silent
 */
export class SilenceWatch {
  private activeAtMs: number;
  private pinged = false;
  private cancelTimer: () => void = () => undefined;

  constructor(private readonly connection: WatchedConnection) {
    this.activeAtMs = connection.environment.clock.monotonicMs();
  }

  start(): void {
    this.checkAfter(this.connection.limits.idlePingMs);
  }

  stop(): void {
    this.cancelTimer();
  }

  noteActivity(): void {
    this.activeAtMs = this.connection.environment.clock.monotonicMs();
    this.pinged = false;
  }

  private get silentMs(): number {
    return this.connection.environment.clock.monotonicMs() - this.activeAtMs;
  }

  private checkAfter(delayMs: number): void {
    this.cancelTimer = this.connection.environment.scheduler.after(delayMs, this.check);
  }

  private readonly check = (): void => {
    const { limits, environment } = this.connection;
    const { silentMs } = this;
    if (silentMs < limits.idlePingMs) return this.checkAfter(limits.idlePingMs - silentMs);
    this.connection.ping();
    this.pinged = true;
    this.cancelTimer = afterRunningTime(environment.scheduler, limits.idlePingMs, this.checkPingAnswered);
  };

  private readonly checkPingAnswered = (): void => {
    if (this.pinged) this.connection.pingTimedOut(this.silentMs);
    else this.check();
  };
}
