import { settled } from '../boundary/json-changes.js';
import type { StepFailures } from './dead-rows.js';
import type { DroppedChanges } from './dropped-changes.js';
import { areSameIn, canNarrow, narrowed, type Fields } from './narrow-rows.js';
import { MapRows, type Operator } from './operator.js';

export interface FilterOptions {
  readonly keeps: (row: unknown, key: string) => unknown;
  /** The fields that later steps read. */
  readonly fields: Fields;
  readonly failures: StepFailures;
  readonly dropped: DroppedChanges;
}

/**
 * Passes on the rows that a function keeps. A table's rows lose the fields that only this function reads. So an order that goes from paid
 * to shipped ends at the filter for paid orders, unless a later step reads the status too.
 */
export class FilterRows extends MapRows {
  constructor(
    input: Operator,
    private readonly options: FilterOptions,
  ) {
    const { keeps, fields, failures } = options;
    const keptRowOf = (row: unknown, key: string): unknown => {
      if (!settled(keeps(row, key), 'filter')) return undefined;
      return input.hasTableRows && fields !== null && canNarrow(row, fields) ? narrowed(row, fields) : row;
    };
    super(input, keptRowOf, failures);
  }

  override connect(): void {
    super.connect();
    this.hasTableRows = this.input.hasTableRows;
  }

  override wholeRowOf(key: string): unknown {
    return this.input.wholeRowOf(key);
  }

  protected override drops(before: unknown, next: unknown): boolean {
    const { fields, dropped } = this.options;
    return this.hasTableRows && fields !== null && areSameIn(null, before, next) && dropped.drops();
  }
}
