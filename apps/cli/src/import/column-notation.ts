import { shown, type Read } from './cell-types.js';

/** A number as it is written with each decimal mark, with or without groups of thousands. */
const WITH_POINT = /^[-+]?(?:\d*|[1-9]\d{0,2}(?:[,'’ \u00a0\u202f]\d{3})+)(?:\.\d*)?(?:e[-+]?\d+)?$/i;
const WITH_COMMA = /^[-+]?(?:\d*|[1-9]\d{0,2}(?:[.'’ \u00a0\u202f]\d{3})+)(?:,\d+)?(?:e[-+]?\d+)?$/i;
const YEAR_FIRST = /^(\d{4})([-/.])(\d\d?)\2(\d\d?)(?:[ T](\d.*))?$/;
const YEAR_LAST = /^(\d\d?)([-/.])(\d\d?)\2(\d{4})(?:[ T](\d.*))?$/;

/** A date with a year of two digits, or a spreadsheet's count of days. A validator that converts texts would misread both. */
export const isVagueDate = (cell: string): boolean =>
  /^(?:\d\d?([-/.])\d\d?\1\d\d(?: .*)?|\d{5}(?:[.,]\d+)?)$/.test(cell.trim());

type Mark = '.' | ',';
type First = 'day' | 'month';

const VAGUE_NUMBER = 'may have decimals or thousands';
const SAVE_NUMBERS = 'save the column without separators of thousands, or with another number of decimals';
const SAVE_DATES = 'save the column as YYYY-MM-DD';

/** Returns what a date begins with, if one of its numbers can be no month. */
const evidentFirst = (first: string, second: string): First | null => {
  if (Number(first) > 12) return 'day';
  return Number(second) > 12 ? 'month' : null;
};

/** How a column writes numbers and dates. A cell such as 1,234 or 01/02/2026 has two readings, and the column's other cells decide. */
export class ColumnNotation {
  /** Tells the user of the first cell whose reading another cell has decided. */
  note: string | null = null;
  /** The first cell that has shown each decimal mark. */
  private readonly marks = new Map<Mark, string>();
  /** True if a cell with only one reading has a point or comma between its thousands. */
  private hasGroups = false;
  /** The dates that have shown each order, and the first of them. Dates with points are left out, since they begin with their day. */
  private readonly firsts = new Map<First, { count: number; readonly cell: string }>();

  constructor(
    readonly delimiter: string,
    /** The decimal marks that the table's columns have shown. All of them share this set. */
    private readonly marksOfTable: Set<string>,
  ) {}

  /** Takes each cell of the column, before any is converted. */
  survey(given: string): void {
    if (!/\d[-/.,]\d/.test(given)) return;
    const cell = given.trim();
    const hasPoint = WITH_POINT.test(cell);
    if (hasPoint !== WITH_COMMA.test(cell)) {
      const mark = hasPoint ? '.' : ',';
      if (!this.marks.has(mark)) this.marks.set(mark, cell);
      this.marksOfTable.add(mark);
      this.hasGroups ||= cell.includes(hasPoint ? ',' : '.');
    }
    const [, first, separator, second] = YEAR_LAST.exec(cell) ?? [];
    const order = separator === '.' ? null : evidentFirst(first, second);
    if (order === null) return;
    if (!this.firsts.has(order)) this.firsts.set(order, { count: 0, cell });
    this.firsts.get(order)!.count++;
  }

  /** Writes a number with a decimal point, and without groups and leading zeros. Returns null for any other text. */
  plainNumber(given: string, isWhole: boolean): Read | null {
    const cell = given.trim().replace('\u2212', '-');
    let hasPoint = WITH_POINT.test(cell);
    const hasComma = WITH_COMMA.test(cell);
    if (!/^[-+]?[.,]?\d/.test(cell) || !(hasPoint || hasComma)) return null;
    if (hasPoint && hasComma && /[.,]/.test(cell)) {
      const mark = this.decimalMarkOf(cell, isWhole);
      if (typeof mark !== 'string') return mark;
      hasPoint = mark === '.';
    }
    const plain = hasPoint ? cell.replace(/[^-+.\de]/gi, '') : cell.replace(/[^-+,\de]/gi, '').replace(',', '.');
    return plain.replace(/^([-+]?)0+(?=\d)/, '$1');
  }

  /** A single cell with an unusual decimal mark may be mistyped, so it makes no thousands of the others. */
  private decimalMarkOf(cell: string, isWhole: boolean): Read {
    const usual = this.delimiter === ';' ? ',' : '.';
    const [own, other] = this.marks;
    if (own === undefined)
      return this.isConfirmed(usual, cell, isWhole) ? usual : { problem: `${VAGUE_NUMBER}; ${SAVE_NUMBERS}` };
    const [mark, example] = own;
    if (other !== undefined)
      return { problem: `${VAGUE_NUMBER}, since the column has both ${shown(example)} and ${shown(other[1])}` };
    if (this.hasGroups || (mark === usual && cell.includes(mark))) return mark;
    if (mark !== usual && !cell.includes(mark))
      return { problem: `${VAGUE_NUMBER}, since ${shown(example)} has another decimal mark` };
    this.noteReading(cell, cell.replace(/[.,]/, cell.includes(mark) ? '.' : ''), example);
    return mark;
  }

  /** Other columns may be texts such as versions, so they only confirm the mark that is usual with the table's delimiter. */
  private isConfirmed(usual: Mark, cell: string, isWhole: boolean): boolean {
    const { marksOfTable } = this;
    // Coordinates such as 51.049 keep their point also among decimal commas.
    if (usual === ',' && cell.includes('.') && !isWhole) return false;
    const isPlain = usual === '.' && cell.includes('.') && (this.delimiter === ',' || !marksOfTable.has(','));
    return isPlain || (marksOfTable.size === 1 && marksOfTable.has(usual));
  }

  /** Writes a date as in ISO 8601, with its time as it is. Any other text is returned unchanged. */
  isoDate(cell: string): Read {
    const ordered = YEAR_FIRST.exec(cell.trim());
    if (ordered !== null) return isoText([ordered[1], ordered[3], ordered[4]], ordered[5]);
    const [, first, separator, second, year, time] = YEAR_LAST.exec(cell.trim()) ?? [];
    if (year === undefined) return cell;
    const iso = (order: First): string =>
      isoText(order === 'day' ? [year, second, first] : [year, first, second], time);
    const evident = evidentFirst(first, second);
    if (separator === '.' && evident === 'month')
      return { problem: `has points, so it must begin with its day; ${SAVE_DATES}` };
    if (separator === '.' || Number(first) === Number(second)) return iso('day');
    const [commonest] = [...this.firsts].toSorted(([, a], [, b]) => b.count - a.count);
    if (commonest === undefined) return { problem: `may begin with its day or its month; ${SAVE_DATES}` };
    const [order, { cell: example }] = commonest;
    if (evident === null) this.noteReading(cell, iso(order), example);
    else if (evident !== order)
      return { problem: `begins with its ${evident}, unlike ${shown(example)}; ${SAVE_DATES}` };
    return iso(order);
  }

  private noteReading(cell: string, reading: string, example: string): void {
    this.note ??= `${shown(cell)} is read as ${reading}, since the column has ${shown(example)}`;
  }
}

const isoText = (parts: readonly string[], time: string | undefined): string =>
  parts.map((part) => part.padStart(2, '0')).join('-') + (time === undefined ? '' : `T${time.replace(/^\d:/, '0$&')}`);
