export const DAY_MS = 86_400_000;
/** A zone remembers the starts of this many days, which is eleven years. */
const STARTS_MAX = 4096;
const OFFSET = /GMT(?:([+-])(\d+):(\d+)(?::(\d+))?)?$/;

/**
 * The days of a time zone, numbered from 1 January 1970. A day begins when the zone's clocks first reach its date, and ends when the next
 * one begins. So every moment is in exactly one day, also where a change of the clocks skips or repeats midnight. A date that the zone has
 * skipped, as Samoa did with 30 December 2011, is an empty day.
 */
export class TimeZone {
  private static readonly byName = new Map<string, TimeZone>();
  private readonly format: Intl.DateTimeFormat;
  /** `Intl` takes microseconds for each answer, so an event must not ask it. */
  private readonly starts = new Map<number, number>();

  private constructor(timeZone: string) {
    this.format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
  }

  /** Returns null for an unknown name. An offset such as `+01:00` is none, because only some versions of Node take it. */
  static named(name: unknown): TimeZone | null {
    if (typeof name !== 'string' || !/^[a-z]/i.test(name)) return null;
    // Abbreviations mislead: Node takes BST for Bangladesh, and EST for a zone without summer time.
    if (/^(?!UTC|GMT)[a-z]{3}$/i.test(name)) return null;
    try {
      if (!TimeZone.byName.has(name)) TimeZone.byName.set(name, new TimeZone(name));
    } catch (error) {
      if ((error as Error).name !== 'RangeError') throw error;
    }
    return TimeZone.byName.get(name) ?? null;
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
    if (this.starts.size === STARTS_MAX) this.starts.clear();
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

  private offsetAt(time: number): number {
    const [, sign, hours = 0, minutes = 0, seconds = 0] = OFFSET.exec(this.format.format(time))!;
    return (sign === '-' ? -1000 : 1000) * (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds));
  }
}
