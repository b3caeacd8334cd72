import { AwakeClock } from '../chaos/awake-clock.js';

const POLL_MS = 50;
/** The most time that counts between two readings of the clock. A busy machine is late by less, a stalled one by more. */
const STEP_MS_MAX = 250;

/** A stopwatch for deadlines in tests. It leaves out the time in which the machine was stalled. */
export class RunningStopwatch {
  private readonly clock = new AwakeClock({ stepMsMax: STEP_MS_MAX });
  private startMs = 0;
  // The timer does not keep the process alive.
  private readonly timer = setInterval(() => void this.clock.ms, POLL_MS).unref();

  /** The time since `restart`, or since the stopwatch was made. */
  get ms(): number {
    return this.clock.ms - this.startMs;
  }

  restart(): void {
    this.startMs = this.clock.ms;
  }

  close(): void {
    clearInterval(this.timer);
  }
}
