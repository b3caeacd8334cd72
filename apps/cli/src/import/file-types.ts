import { UsageError } from '../exit-code.js';
import { CELL_TYPES, cellJson, isMissing, typeOfCell, type CellType } from './cell-types.js';
import { plainJson } from './extended-json.js';

/** The most columns that a note names, and the most characters of a cell. */
const NAMES_SHOWN = 10;
const CELL_CHARS_SHOWN = 40;
/** Cells that their writer may have meant as numbers, such as 1,5 or $3. */
const NUMBER_LIKE = /^[-+]?\p{Sc}?(?:\p{Nd}[\p{Nd}.,\s]*|inf)[%\p{Sc}]?$/iu;

export interface Cell {
  readonly text: string;
  readonly line: number;
  /** True for an NA without quotes in a table that quotes its texts, which is how R writes a gap among them. */
  readonly isBareNa: boolean;
}

interface ColumnSurvey {
  /** The type that all cells so far have; null while they are all gaps. */
  type: CellType | null;
  /** The first cell that is no number, in a column that looks numeric. */
  odd: Cell | null;
}

const shown = (text: string): string => JSON.stringify(text.slice(0, CELL_CHARS_SHOWN));
const listOf = (names: readonly string[]): string =>
  names.slice(0, NAMES_SHOWN).map(shown).join(', ') + (names.length > NAMES_SHOWN ? ' …' : '');

/** Parses the values of `--column`. @throws UsageError */
export const columnOptions = (given: readonly string[]): Map<string, CellType> =>
  new Map(
    given.map((text) => {
      const at = text.lastIndexOf('=');
      const type = CELL_TYPES.find((each) => each === text.slice(at + 1));
      if (at < 1 || type === undefined)
        throw new UsageError(`--column ${text}: NAME=TYPE, with ${CELL_TYPES.join(', ')}`);
      return [text.slice(0, at), type];
    }),
  );

/**
 * The types of a file's values. A column gets an inferred type only if all its cells have it, so the first reading of the file is a survey,
 * and `settle` ends it.
 */
export class FileTypes {
  private readonly surveys = new Map<string, ColumnSurvey>();
  private readonly remarks = new Set<string>();
  private isSettled = false;

  constructor(
    private readonly stated: ReadonlyMap<string, CellType> = new Map(),
    readonly infers = false,
  ) {}

  /** Takes the names of the table's columns; none if the file is no table of values. @throws UsageError if a stated column is missing */
  expectColumns(names: readonly string[]): void {
    const missing = [...this.stated.keys()].find((name) => !names.includes(name));
    if (missing === undefined) return;
    const known = names.length === 0 ? 'the file is no CSV table of values' : `there are ${listOf(names)}`;
    throw new UsageError(`--column names ${shown(missing)}, but ${known}`);
  }

  /** Adds a note for the user. */
  remark(text: string): void {
    this.remarks.add(text);
  }

  /** Returns the JSON text of a cell. @throws UsageError if it does not have its column's type */
  jsonOfCell(name: string, cell: Cell, delimiter: string): string {
    const { text, line, isBareNa } = cell;
    let type = this.stated.get(name);
    if (type === undefined) {
      if (!this.isSettled) this.survey(name, cell, delimiter);
      if ((text === '' || isBareNa) && (this.infers || this.stated.size > 0)) return 'null';
      if (!this.isSettled || !this.infers) return JSON.stringify(text);
      type = this.surveys.get(name)?.type ?? 'string';
    }
    const json = cellJson(text, type);
    if (typeof json === 'string') return json;
    throw new UsageError(`line ${line}, column ${shown(name)}: ${shown(text)} ${json.problem}`);
  }

  private survey(name: string, cell: Cell, delimiter: string): void {
    let survey = this.surveys.get(name);
    if (survey === undefined) this.surveys.set(name, (survey = { type: null, odd: null }));
    if (survey.type === 'string' || isMissing(cell.text)) return;
    const type = typeOfCell(cell.text, delimiter);
    const looksNumeric = survey.type === 'number' || (survey.type === null && NUMBER_LIKE.test(cell.text));
    survey.type = survey.type === null || survey.type === type ? type : 'string';
    if (survey.type === 'string' && looksNumeric) survey.odd = cell;
  }

  /** Returns a JSON value without spaces as it is to be stored. */
  jsonOfValue(json: string): string {
    if (this.infers) return plainJson(json);
    if (!this.isSettled && plainJson(json) !== json)
      this.remark(
        'its Extended JSON, such as {"$oid": …}, is stored as it is; --infer makes plain strings and numbers of it',
      );
    return json;
  }

  /** Ends the survey, and returns the notes for the user. */
  settle(): string[] {
    this.isSettled = true;
    const surveys = [...this.surveys];
    const namesOf = (type: CellType): string[] => surveys.flatMap(([name, each]) => (each.type === type ? [name] : []));
    if (this.infers) {
      for (const type of ['number', 'boolean', 'json'] as const)
        if (namesOf(type).length > 0) this.remark(`read as ${type}: ${listOf(namesOf(type))}`);
      for (const [name, { odd }] of surveys)
        if (odd !== null)
          this.remark(`column ${shown(name)} keeps its strings, because line ${odd.line} has ${shown(odd.text)}`);
    } else if (namesOf('number').length > 0) {
      const help = '--infer or --column NAME=number stores numbers';
      this.remark(
        `the numbers in ${listOf(namesOf('number'))} are stored as strings, which a view cannot sum; ${help}`,
      );
    }
    return [...this.remarks];
  }
}
