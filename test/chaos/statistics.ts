import type { AwakeClock } from './awake-clock.js';

/** Longer pauses get a line in the log of the run. */
const LONG_PAUSE_MS = 3000;

/** Counts of outcomes, and the pauses in which no write was acknowledged. */
export class Statistics {
  readonly outcomes = new Map<string, number>();
  /** Counts of errors, by code. */
  readonly codes = new Map<string, number>();
  /** The longest pause in ms, by the kinds of faults that were active during it. */
  readonly pauses = new Map<string, number>();
  longestPauseMs = 0;
  /** The time of the last acknowledgement; NaN before the first, so that the start counts as no pause. */
  private lastAck = Number.NaN;
  private readonly active = new Set<string>();
  private readonly sinceLastAck = new Set<string>();

  constructor(
    private readonly clock: AwakeClock,
    private readonly say: (text: string) => void,
  ) {}

  count(operation: string, outcome: string, code = ''): void {
    add(this.outcomes, `${operation} ${outcome}`);
    if (code !== '') add(this.codes, code);
  }

  faultBegins(kind: string): void {
    this.active.add(kind);
    this.sinceLastAck.add(kind);
  }

  faultEnds(kind: string): void {
    this.active.delete(kind);
  }

  /** Notes an acknowledged write. */
  acknowledged(): void {
    const now = this.clock.ms;
    const pauseMs = Number.isNaN(this.lastAck) ? 0 : now - this.lastAck;
    this.longestPauseMs = Math.max(this.longestPauseMs, pauseMs);
    for (const kind of this.sinceLastAck) this.pauses.set(kind, Math.max(pauseMs, this.pauses.get(kind) ?? 0));
    if (pauseMs >= LONG_PAUSE_MS)
      this.say(
        `no write was acknowledged for ${Math.round(pauseMs)} ms: ${[...this.sinceLastAck].join(', ') || 'calm'}`,
      );
    this.lastAck = now;
    this.sinceLastAck.clear();
    for (const kind of this.active) this.sinceLastAck.add(kind);
  }
}

export const add = (counts: Map<string, number>, name: string): void => {
  counts.set(name, (counts.get(name) ?? 0) + 1);
};
