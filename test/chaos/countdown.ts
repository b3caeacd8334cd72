import { AwakeClock } from './awake-clock.js';

/** A time limit for polling. Time in which this process was stalled does not count. */
export class Countdown {
  private readonly clock = new AwakeClock();

  constructor(private readonly limitMs: number) {}

  get isOver(): boolean {
    return this.clock.ms > this.limitMs;
  }
}
