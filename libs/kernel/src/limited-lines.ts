import type { Clock } from './clock.js';

const REMEMBERED_MAX = 1000;
const LINES_PER_MINUTE = 10;

/** Rate-limits log lines: one for each subject and LINES_PER_MINUTE in all, followed by a count of the suppressed lines. */
export class LimitedLines {
  private readonly seen = new Set<string>();
  private minute = -1;
  private lines = 0;
  private suppressed = 0;

  constructor(
    private readonly clock: Clock,
    private readonly write: (line: string) => void,
    private readonly textOfSuppressed: (count: number) => string,
  ) {}

  add(subject: string, line: string): void {
    if (this.seen.has(subject)) return;
    this.seen.add(subject);
    if (this.seen.size > REMEMBERED_MAX) this.seen.delete(this.seen.values().next().value!);
    const minute = Math.floor(this.clock.monotonicMs() / 60_000);
    if (minute !== this.minute) {
      if (this.suppressed > 0) this.write(this.textOfSuppressed(this.suppressed));
      this.minute = minute;
      this.lines = this.suppressed = 0;
    }
    if (this.lines === LINES_PER_MINUTE) {
      this.suppressed++;
      return;
    }
    this.lines++;
    this.write(line);
  }
}
