import { TypedValue, type RecordToAppend } from '#client';
import { parseIsoTime, type TimeZone } from '#kernel';
import { UsageError } from '../exit-code.js';
import { isMissing, listOf, shown } from './cell-types.js';
import type { ColumnNotation } from './column-notation.js';
import { plainJson } from './extended-json.js';
import type { Row } from './json-values.js';
import { memberPath } from './member-path.js';
import { isObject } from './odd-rows.js';
import { NO_ZONE, skippedProblemOf } from './time-zone.js';

/** The units of `--timestamp-unit`, each with the places by which its decimal point moves to give ms. */
export const TIME_UNITS = { s: 3, ms: 0, us: -3, ns: -6 } as const;

/** A time that is further ahead is a mistake, and not the difference of two clocks. */
const AHEAD_MS_MAX = 5 * 60_000;
/** A smaller number is before March 1973 as ms, so it more probably counts seconds or days. */
const EVIDENT_MS_MIN = 1e11;
/** A date and time without separators, such as 202603010930, which is in 1976 as ms. */
const PACKED_TIME = /^(?:19|20)\d\d(?:0\d|1[0-2])[0-3]\d[0-2]\d[0-5]\d$/;

const NUMBER = /^(\d+)(?:[.,](\d+))?$/;
/** A spreadsheet shows and saves a long number in this way. */
const SHORTENED_NUMBER = /^\d(?:[.,]\d+)?e\+?\d+$/i;
const TWELVE_HOURS = /(\d\d?)(:\d\d(?::\d\d(?:\.\d+)?)?)\s*([ap])m\b/i;

const FORMS = 'is neither a time such as 2026-03-01T09:30:00Z nor a number of ms since 1970';

export interface TimeOptions {
  /** The member or column that has the time. */
  readonly field: string;
  readonly unit?: keyof typeof TIME_UNITS | undefined;
  /** The zone of the times that name none. */
  readonly zone?: TimeZone | undefined;
  readonly nowMs: number;
}

/** A time as the file has it. Only the cell of a table has a notation. */
interface Written {
  readonly text: string;
  readonly notation?: ColumnNotation;
}

/** Rewrites what databases and spreadsheets add to ISO 8601: AM and PM, a decimal comma, and a space before the zone. */
export const plainTime = (text: string): string =>
  text
    .replace(TWELVE_HOURS, (whole, hour: string, rest: string, half: string) => {
      const hours = (Number(hour) % 12) + (half.toLowerCase() === 'p' ? 12 : 0);
      return Number(hour) > 12 ? whole : String(hours).padStart(2, '0') + rest;
    })
    .replace(/(:\d\d),(?=\d)/, '$1.')
    .replace(/ ?(?:UTC|GMT)$/, 'Z')
    .replace(/ (?=[-+]\d\d(?::?\d\d)?$)/, '');

/** Returns undefined for a record whose value is no JSON. */
export const jsonValueOf = ({ value }: RecordToAppend): unknown => {
  const bytes = value instanceof TypedValue ? value.bytes : value;
  try {
    return JSON.parse(bytes instanceof Uint8Array ? Buffer.from(bytes).toString() : String(bytes));
  } catch {
    return undefined;
  }
};

/** Takes the timestamps from the rows of one reading of a file, and checks their order. */
export class RowTimes {
  private last: { readonly ms: number; readonly text: string; readonly line: number } | null = null;
  private rows = 0;
  /** Whether the field of an exported record is in its value. The first record decides that for all. */
  private isInValue: boolean | null = null;

  constructor(
    private readonly options: TimeOptions,
    private readonly remark: (text: string) => void,
  ) {}

  /** `exported` is the row's record, if the row is a whole record and not only a value. @throws UsageError */
  timeOf(row: Row, exported: RecordToAppend | null): number {
    const { last, options } = this;
    const written = this.writtenIn(row, exported);
    const { text } = written;
    const ms = NUMBER.test(text) ? this.msOfNumber(text) : this.msOfText(written);
    this.rows++;
    if (ms > options.nowMs + AHEAD_MS_MAX)
      throw this.wrong(text, `is in the future${NUMBER.test(text) ? '; --timestamp-unit says what it counts' : ''}`);
    if (ms < 0) throw this.wrong(text, 'is before 1970');
    if (last !== null && ms < last.ms) {
      const other = last.line === row.line ? `, which row ${this.rows} follows` : ` in line ${last.line}`;
      throw this.wrong(text, `is earlier than ${shown(last.text)}${other}; sort the file by it, oldest first`);
    }
    this.last = { ms, text, line: row.line };
    return ms;
  }

  private writtenIn(row: Row, exported: RecordToAppend | null): Written {
    const { field } = this.options;
    const value = exported === null || this.isInValue === false ? undefined : jsonValueOf(exported);
    this.isInValue ??= memberPath(value, field) !== null;
    const holder = this.isInValue ? value : row.value;
    const path = memberPath(holder, field);
    if (path === null) {
      const names = [value, holder].flatMap((each) => (isObject(each) ? Object.keys(each) : []));
      const others = names.length === 0 ? '' : `; it has ${listOf([...new Set(names)])}`;
      throw new UsageError(`it has no member ${shown(field)} for --timestamp${others}`);
    }
    const cell = path.length === 1 ? row.cells?.find(({ name }) => name === path[0]) : undefined;
    if (cell !== undefined) return { text: cell.text.trim(), notation: cell.notation };
    const member = path.reduce((parent, step) => (parent as Record<string, unknown>)[step], holder);
    const plain: unknown = isObject(member) ? JSON.parse(plainJson(JSON.stringify(member))) : member;
    return { text: typeof plain === 'string' ? plain.trim() : JSON.stringify(plain) };
  }

  /** The decimal point is moved in the text, since a product of doubles may be a little too small. */
  private msOfNumber(text: string): number {
    const { unit } = this.options;
    const [, whole, fraction = ''] = NUMBER.exec(text)!;
    const digits = Math.max(0, whole.length + TIME_UNITS[unit ?? 'ms']);
    const ms = Number((whole + fraction).padEnd(digits, '0').slice(0, digits));
    if (unit !== undefined || (ms >= EVIDENT_MS_MIN && !PACKED_TIME.test(text))) return ms;
    const help = 'say --timestamp-unit s or ms if it counts from 1970, or else write it as 2026-03-01T09:30:00Z';
    throw this.wrong(text, `would be in ${new Date(ms).getUTCFullYear()} as ms; ${help}`);
  }

  private msOfText({ text, notation }: Written): number {
    if (isMissing(text) || text === 'null')
      throw new UsageError(`${shown(this.options.field)} is empty, and --timestamp needs a time in every row`);
    if (SHORTENED_NUMBER.test(text))
      throw this.wrong(text, 'has lost its digits; give the column the format of a whole number, and save it again');
    const iso = notation?.isoDate(text) ?? text;
    if (typeof iso !== 'string') throw this.wrong(text, iso.problem);
    const time = parseIsoTime(iso) ?? parseIsoTime(plainTime(iso));
    if (time === undefined) throw this.wrong(text, FORMS);
    return time.hasZone ? time.ms : this.inZone(time.ms, text);
  }

  private inZone(wallMs: number, text: string): number {
    const { zone, field } = this.options;
    if (zone === undefined) throw this.wrong(text, NO_ZONE);
    const [first, second] = zone.instantsOf(wallMs);
    if (first === undefined) throw this.wrong(text, skippedProblemOf(zone));
    if (second === undefined) return first;
    this.remark(
      `${shown(field)} has times that the clocks of ${zone.name} show twice; each is read as the earlier one, unless the row before it is later`,
    );
    return first >= (this.last?.ms ?? 0) ? first : second;
  }

  private wrong(text: string, problem: string): UsageError {
    return new UsageError(`${shown(this.options.field)}: ${shown(text)} ${problem}`);
  }
}
