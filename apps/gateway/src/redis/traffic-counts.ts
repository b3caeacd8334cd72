import type { Clock } from '#kernel';

const NONE = {
  connections: 0,
  rejectedConnections: 0,
  commands: 0,
  errors: 0,
  inputBytes: 0,
  outputBytes: 0,
  /** The reads that found their key, and those that did not. Reads in a script, or in a transaction that writes, do not count. */
  hits: 0,
  misses: 0,
};
type Totals = typeof NONE;

/** A rate is measured over this time at least. */
const RATE_MS_MIN = 1_000;

interface Sample {
  readonly totals: Totals;
  readonly atMs: number;
}

/** Counts the traffic of this gateway's Redis clients since its start or since CONFIG RESETSTAT. */
export class TrafficCounts {
  totals: Totals = { ...NONE };
  private older: Sample;
  private newer: Sample;

  constructor(private readonly clock: Clock) {
    this.older = this.newer = this.sample();
  }

  reset(): void {
    this.totals = { ...NONE };
    this.older = this.newer = this.sample();
  }

  /** Returns the rates per second since an earlier call, so that they need no timer. */
  rates(): Pick<Totals, 'commands' | 'inputBytes' | 'outputBytes'> {
    const now = this.sample();
    if (now.atMs - this.newer.atMs >= RATE_MS_MIN) [this.older, this.newer] = [this.newer, now];
    const seconds = Math.max(now.atMs - this.older.atMs, RATE_MS_MIN) / 1000;
    const rateOf = (name: keyof Totals): number => (now.totals[name] - this.older.totals[name]) / seconds;
    return { commands: rateOf('commands'), inputBytes: rateOf('inputBytes'), outputBytes: rateOf('outputBytes') };
  }

  private sample(): Sample {
    return { totals: { ...this.totals }, atMs: this.clock.monotonicMs() };
  }
}
