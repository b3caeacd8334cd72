import { UsageError } from '../exit-code.js';

const DAY_MS = 86_400_000;

/** The problem of a time that names no zone, in an import without `--timezone`. */
export const NO_ZONE = 'has no zone; say --timezone UTC, or a name such as Europe/Berlin';

/** Converts the times of a zone's clocks to instants. */
export class TimeZone {
  private readonly format: Intl.DateTimeFormat;
  /** The offsets before and after the day that was asked for last. Intl is too slow to be asked for each row. */
  private around: { readonly day: number; readonly offsets: readonly number[] } = { day: NaN, offsets: [] };

  /** @throws UsageError */
  constructor(readonly name: string) {
    try {
      this.format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' });
    } catch {
      throw new UsageError(`--timezone ${name}: UTC, or a name such as Europe/Berlin or America/New_York`);
    }
  }

  /** The problem of a time for which `instantsOf` has no instant. */
  get skippedProblem(): string {
    return `does not exist in ${this.name}, whose clocks skip that time`;
  }

  /**
   * `wallMs` is the clocks' time, counted as if it were UTC. Returns no instant for a time that the clocks skip, and two, the earlier first,
   * for one that they show twice.
   */
  instantsOf(wallMs: number): number[] {
    const day = Math.floor(wallMs / DAY_MS);
    if (day !== this.around.day)
      this.around = { day, offsets: [...new Set([day - 1, day + 2].map((each) => this.offsetAt(each * DAY_MS)))] };
    const { offsets } = this.around;
    const valid = offsets.length === 1 ? offsets : offsets.filter((each) => this.offsetAt(wallMs - each) === each);
    return valid.map((offset) => wallMs - offset);
  }

  private offsetAt(ms: number): number {
    const [, sign, hours = 0, minutes = 0, seconds = 0] =
      /GMT([-+\u2212])(\d+):(\d+)(?::(\d+))?/.exec(this.format.format(ms)) ?? [];
    return (sign === '+' ? 1000 : -1000) * (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds));
  }
}
