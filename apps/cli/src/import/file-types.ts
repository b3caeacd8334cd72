import { UsageError } from '../exit-code.js';
import { CELL_TYPES, cellJson, isMissing, listOf, shown, typeOfCell, type CellType } from './cell-types.js';
import { ColumnNotation } from './column-notation.js';
import type { NamedCell } from './declared-cells.js';
import type { DeclaredRows } from './declared-rows.js';
import { plainJson } from './extended-json.js';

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
  /** The schema that the rows follow after the survey; null if the topic has none. */
  declared: DeclaredRows | null = null;
  /** Whether the survey has ended. */
  isSettled = false;
  /** The types of `--column`, by the table's own names. */
  private readonly stated = new Map<string, CellType>();
  private readonly notations = new Map<string, ColumnNotation>();
  private readonly decimalMarks = new Set<string>();
  private readonly surveys = new Map<string, ColumnSurvey>();
  private readonly remarks = new Set<string>();

  constructor(
    private readonly columns: ReadonlyMap<string, CellType> = new Map(),
    readonly infers = false,
  ) {}

  /** Takes the names of the table's columns; none if the file is no table of values. @throws UsageError if a stated column is missing */
  expectColumns(names: readonly string[]): void {
    for (const [given, type] of this.columns) {
      const like = names.includes(given) ? [given] : names.filter((name) => name.toLowerCase() === given.toLowerCase());
      if (like.length !== 1) {
        const known = names.length === 0 ? 'the file is no CSV table of values' : `there are ${listOf(names)}`;
        throw new UsageError(`--column names ${shown(given)}, but ${known}`);
      }
      this.stated.set(like[0], type);
    }
  }

  /** Adds a note for the user. */
  remark(text: string): void {
    this.remarks.add(text);
  }

  /** Reads a cell of this column. @throws UsageError if it does not have its column's type */
  cellOf(name: string, cell: Cell, delimiter: string): NamedCell {
    const { text, isBareNa } = cell;
    let notation = this.notations.get(name);
    if (notation === undefined) this.notations.set(name, (notation = new ColumnNotation(delimiter, this.decimalMarks)));
    if (!this.isSettled) notation.survey(text);
    return {
      name,
      text,
      isBareNa,
      json: this.jsonOfCell(name, cell, delimiter),
      stated: this.stated.get(name),
      notation,
    };
  }

  private jsonOfCell(name: string, cell: Cell, delimiter: string): string {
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

  /** Ends the survey. */
  settle(declared: DeclaredRows | null = null): void {
    this.isSettled = true;
    this.declared = declared;
  }

  /** Returns the notes for the user, once the file has been read with its settled types. */
  notes(): string[] {
    const surveys = [...this.surveys].filter(([name]) => this.declared?.isUntyped(name) ?? true);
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
    for (const [name, { note }] of this.notations) if (note !== null) this.remark(`column ${shown(name)}: ${note}`);
    return [...this.remarks, ...(this.declared?.notes ?? [])];
  }
}
