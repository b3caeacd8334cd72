import { parseIsoTime, type TimeZone } from '#kernel';
import { shown, type Read } from './cell-types.js';
import { ColumnNotation, isVagueDate } from './column-notation.js';
import { plainTime } from './row-times.js';
import { NO_ZONE, skippedProblemOf } from './time-zone.js';

/** ISO 8601 without a time. JavaScript reads it as midnight in UTC on every machine. */
const DATE_ALONE = /^\d{4}(?:-\d\d){0,2}$/;
/** A time that names its month and its zone, as in `Mon, 04 Jan 2027 09:30:00 GMT`, or has a year of six digits. */
const SPELLED_OUT =
  /(?:\b(?:jan|feb|ma[ry]|apr|ju[nl]|aug|sep|oct|nov|dec)|^[-+]\d{6}-).*:\d\d(?:\.\d+)? ?(?:Z|UTC?|GMT|[ECMP][SD]T|[-+]\d\d:?\d\d)/i;

/**
 * Makes the texts in date fields mean one instant. A node stores a text as it comes, and each reader parses it. So `2027-01-04 09:30` would
 * be another instant on a node in UTC than in an application in Tokyo.
 */
export class DateFields {
  /** The notes for the user. */
  readonly notes = new Set<string>();

  constructor(
    /** The zone of the times that name none. */
    private readonly zone: TimeZone | undefined,
  ) {}

  /** Returns the text to store. A text that is no date at all stays as it is, and the schema judges it. */
  textOf(given: string, field: string): Read {
    if (isVagueDate(given)) return { problem: 'is no full date; write it as YYYY-MM-DD' };
    // A table's dates have the order of ISO 8601 by now. One in JSON has no column, so it must show its order by itself.
    const notation = new ColumnNotation(',', new Set());
    notation.survey(given);
    const text = notation.isoDate(given);
    if (typeof text !== 'string') return text;
    const time = parseIsoTime(text) ?? parseIsoTime(plainTime(text));
    if (DATE_ALONE.test(text) && (time !== undefined || text.length < 'YYYY-MM-DD'.length)) return text;
    if (time === undefined)
      return SPELLED_OUT.test(given) || Number.isNaN(Date.parse(given))
        ? given
        : { problem: 'is no time such as 2026-03-01T09:30:00Z' };
    if (!time.hasZone) return this.inZone(time.ms, field);
    return Date.parse(text) === time.ms ? text : new Date(time.ms).toISOString();
  }

  private inZone(wallMs: number, field: string): Read {
    const { zone } = this;
    if (zone === undefined) return { problem: NO_ZONE };
    const [first, second] = zone.instantsOf(wallMs);
    if (first === undefined) return { problem: skippedProblemOf(zone) };
    if (second !== undefined)
      this.notes.add(
        `${shown(field)} has times that the clocks of ${zone.name} show twice; each is stored as the earlier one`,
      );
    return new Date(first).toISOString();
  }
}
