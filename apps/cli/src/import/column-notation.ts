import type { Read } from './cell-types.js';

/** A number as it is written with each decimal mark, with or without groups of thousands. */
const WITH_POINT = /^[-+]?(?:\d*|[1-9]\d{0,2}(?:[,'’ \u00a0\u202f]\d{3})+)(?:\.\d*)?(?:e[-+]?\d+)?$/i;
const WITH_COMMA = /^[-+]?(?:\d*|[1-9]\d{0,2}(?:[.'’ \u00a0\u202f]\d{3})+)(?:,\d+)?(?:e[-+]?\d+)?$/i;
const YEAR_FIRST = /^(\d{4})([-/.])(\d\d?)\2(\d\d?)(?:[ T](\d.*))?$/;
const YEAR_LAST = /^(\d\d?)([-/.])(\d\d?)\2(\d{4})(?:[ T](\d.*))?$/;

/** A date with a year of two digits, or a spreadsheet's count of days. A validator that converts texts would misread both. */
export const isVagueDate = (cell: string): boolean =>
  /^(?:\d\d?([-/.])\d\d?\1\d\d(?: .*)?|\d{5}(?:[.,]\d+)?)$/.test(cell.trim());

/** How a column writes numbers and dates. A cell such as 1,234 or 01/02/2026 has two readings, and the column's other cells decide. */
export class ColumnNotation {
  private readonly marks = new Set<'.' | ','>();
  private readonly firsts = new Set<'day' | 'month'>();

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
    if (hasPoint !== WITH_COMMA.test(cell))
      for (const marks of [this.marks, this.marksOfTable]) marks.add(hasPoint ? '.' : ',');
    const [, first, , second] = YEAR_LAST.exec(cell) ?? [];
    if (Number(first) > 12) this.firsts.add('day');
    else if (Number(second) > 12) this.firsts.add('month');
  }

  /** Writes a number with a decimal point, and without groups and leading zeros. Returns null for any other text. */
  plainNumber(given: string, isWhole: boolean): Read | null {
    const cell = given.trim().replace('\u2212', '-');
    let hasPoint = WITH_POINT.test(cell);
    const hasComma = WITH_COMMA.test(cell);
    if (!/^[-+]?[.,]?\d/.test(cell) || !(hasPoint || hasComma)) return null;
    if (hasPoint && hasComma && /[.,]/.test(cell)) {
      const mark = this.decimalMarkOf(cell, isWhole);
      if (mark === null)
        return {
          problem:
            'may have decimals or thousands; save the column without separators of thousands, or with another number of decimals',
        };
      hasPoint = mark === '.';
    }
    const plain = hasPoint ? cell.replace(/[^-+.\de]/gi, '') : cell.replace(/[^-+,\de]/gi, '').replace(',', '.');
    return plain.replace(/^([-+]?)0+(?=\d)/, '$1');
  }

  /** Other columns may be texts such as versions, so they only confirm the mark that is usual with the table's delimiter. */
  private decimalMarkOf(cell: string, isWhole: boolean): string | null {
    const { marks, marksOfTable } = this;
    if (marks.size > 0) return marks.size === 1 ? [...marks][0] : null;
    const usual = this.delimiter === ';' ? ',' : '.';
    // Coordinates such as 51.049 keep their point also among decimal commas.
    if (usual === ',' && cell.includes('.') && !isWhole) return null;
    const isPlain = usual === '.' && cell.includes('.') && (this.delimiter === ',' || !marksOfTable.has(','));
    return isPlain || (marksOfTable.size === 1 && marksOfTable.has(usual)) ? usual : null;
  }

  /** Writes a date as in ISO 8601, with its time as it is. Any other text is returned unchanged. */
  isoDate(cell: string): Read {
    const ordered = YEAR_FIRST.exec(cell.trim());
    if (ordered !== null) return isoText([ordered[1], ordered[3], ordered[4]], ordered[5]);
    const [, first, mark, second, year, time] = YEAR_LAST.exec(cell.trim()) ?? [];
    if (year === undefined) return cell;
    const isClear = Number(first) > 12 || Number(second) > 12 || Number(first) === Number(second);
    if (!isClear && this.firsts.size !== 1 && mark !== '.')
      return { problem: 'may begin with its day or its month; save the column as YYYY-MM-DD' };
    const isDayFirst = isClear ? Number(first) > 12 : !this.firsts.has('month');
    return isoText(isDayFirst ? [year, second, first] : [year, first, second], time);
  }
}

const isoText = (parts: readonly string[], time: string | undefined): string =>
  parts.map((part) => part.padStart(2, '0')).join('-') + (time === undefined ? '' : `T${time.replace(/^\d:/, '0$&')}`);
