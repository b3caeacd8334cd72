import type { GatewayTime } from '../service/gateway-options.js';

/** Waiting requests start at once when they have this many bytes, because a larger group would save little. */
const WAITING_BYTES_MAX = 96 * 1024;
const WAIT_MS_MAX = 20;

/**
 * Groups the pipelined requests of a producer, which sends a new request for each answer. Requests that start together cost one log write
 * and one message to each follower, and their answers trigger as many new requests. So requests wait until as many have arrived as the
 * client recently had in flight, but no longer than the last group took. A client that does not pipeline never waits.
 */
export class ProducerPace {
  /** The number of requests that the client recently had in flight at once. */
  private groupSize = 1;
  private beganMs = 0;
  private tookMs = 0;
  private hasWaited = false;
  private cancelWait: (() => void) | null = null;

  /** `begin` is called when requests have waited long enough. */
  constructor(
    private readonly time: GatewayTime,
    private readonly begin: () => void,
  ) {}

  /** Whether the waiting requests, given by their sizes, should start now. */
  mayBegin(waitingBytes: readonly number[], inFlight: number): boolean {
    const isWhole = inFlight === 0 && waitingBytes.length >= this.groupSize;
    const bytes = waitingBytes.reduce((sum, each) => sum + each, 0);
    if (!isWhole && !this.hasWaited && bytes < WAITING_BYTES_MAX) {
      this.cancelWait ??= this.time.scheduler.after(Math.min(this.tookMs, WAIT_MS_MAX), () => {
        this.hasWaited = true;
        this.begin();
      });
      return false;
    }
    this.stop();
    this.hasWaited = false;
    this.groupSize = inFlight + waitingBytes.length;
    if (inFlight === 0) this.beganMs = this.time.clock.monotonicMs();
    return true;
  }

  /** Notes that all started requests have ended, and that `waiting` new ones arrived meanwhile. */
  ended(waiting: number): void {
    this.groupSize += waiting;
    this.tookMs = this.time.clock.monotonicMs() - this.beganMs;
  }

  stop(): void {
    this.cancelWait?.();
    this.cancelWait = null;
  }
}
