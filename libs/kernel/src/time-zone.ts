export const DAY_MS = 86_400_000;
/** A zone remembers its answers for this many days, which is 45 years. */
const DAYS_MAX = 16_384;
const OFFSET = /GMT(?:([-+\u2212])(\d+):(\d+)(?::(\d+))?)?$/;

/**
 * Converts between moments and the *readings* of a zone's clocks. A reading is counted in ms, as if it were a time of UTC.
 *
 * The zone's days are numbered from 1 January 1970. A day begins when the zone's clocks first reach its date, and ends when the next
 * one begins. So every moment is in exactly one day, also where a change of the clocks skips or repeats midnight. A date that the zone has
 * skipped, as Samoa did with 30 December 2011, is an empty day.
 */
export class TimeZone {
  private static readonly byName = new Map<string, TimeZone>();
  private readonly format: Intl.DateTimeFormat;
  /** `Intl` takes microseconds for each answer, so an event or a row must not ask it. These two maps have its answers by the day. */
  private readonly starts = new Map<number, number>();
  private readonly offsets = new Map<number, readonly number[]>();

  private constructor(readonly name: string) {
    this.format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' });
  }

  /** Takes every name that this version of Node takes. @throws RangeError */
  static of(name: string): TimeZone {
    if (!TimeZone.byName.has(name)) TimeZone.byName.set(name, new TimeZone(name));
    return TimeZone.byName.get(name)!;
  }

  /** Returns null unless a declaration may have this name. It may have no offset such as `+01:00`, which only some versions of Node take. */
  static named(name: unknown): TimeZone | null {
    if (typeof name !== 'string' || !/^[a-z]/i.test(name)) return null;
    // Abbreviations mislead: Node takes BST for Bangladesh, and EST for a zone without summer time.
    if (/^(?!UTC|GMT)[a-z]{3}$/i.test(name)) return null;
    try {
      return TimeZone.of(name);
    } catch (error) {
      if ((error as Error).name !== 'RangeError') throw error;
      return null;
    }
  }

  readingAt(time: number): number {
    const offsets = this.offsetsAround(time);
    return time + (offsets.length === 1 ? offsets[0] : this.offsetAt(time));
  }

  /** Returns no moment for a reading that the clocks skip, and two, the earlier first, for one that they show twice. */
  instantsOf(reading: number): number[] {
    const offsets = this.offsetsAround(reading);
    const valid = offsets.length === 1 ? offsets : offsets.filter((each) => this.offsetAt(reading - each) === each);
    return valid.map((offset) => reading - offset);
  }

  /** Returns the moment that JavaScript and PostgreSQL make of a skipped reading: that at which the clocks would have shown it. */
  instantOfSkipped(reading: number): number {
    return reading - this.offsetsAround(reading)[0];
  }

  dayOf(time: number): number {
    // No zone is a whole day ahead of UTC.
    let day = Math.floor(time / DAY_MS) + 1;
    while (this.startOf(day) > time) day--;
    return day;
  }

  startOf(day: number): number {
    let start = this.starts.get(day);
    if (start !== undefined) return start;
    if (this.starts.size === DAYS_MAX) this.starts.clear();
    start = this.firstTimeAt(day * DAY_MS);
    this.starts.set(day, start);
    return start;
  }

  /** Returns the first time at which the clocks show `reading` or later. The offsets of the days before and after it bound the search. */
  private firstTimeAt(reading: number): number {
    const offsets = [this.offsetAt(reading - DAY_MS), this.offsetAt(reading + DAY_MS)];
    const hasReached = (time: number): boolean => time + this.offsetAt(time) >= reading;
    let early = reading - Math.max(...offsets);
    let late = reading - Math.min(...offsets);
    if (early === late || hasReached(early)) return early;
    while (late - early > 1) {
      const middle = Math.floor((early + late) / 2);
      if (hasReached(middle)) late = middle;
      else early = middle;
    }
    return late;
  }

  /** Returns the offset of the day before a moment or a reading, and that of the day after it if it is another one. */
  private offsetsAround(time: number): readonly number[] {
    const day = Math.floor(time / DAY_MS);
    let offsets = this.offsets.get(day);
    if (offsets !== undefined) return offsets;
    if (this.offsets.size === DAYS_MAX) this.offsets.clear();
    offsets = [...new Set([day - 1, day + 2].map((each) => this.offsetAt(each * DAY_MS)))];
    this.offsets.set(day, offsets);
    return offsets;
  }

  private offsetAt(time: number): number {
    const [, sign, hours = 0, minutes = 0, seconds = 0] = OFFSET.exec(this.format.format(time))!;
    return (
      (sign === undefined || sign === '+' ? 1000 : -1000) *
      (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds))
    );
  }
}
