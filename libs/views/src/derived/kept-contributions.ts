import { LargeMap } from '#maps';
import type { Input } from './aggregates.js';
import { NO_INPUTS, type Contribution } from './grouping.js';
import { MAP_ENTRY_BYTES, textBytes } from './rows.js';

/** Estimates of the heap. Columns grow by half, so a cell takes more than its 8 bytes. */
const CELL_BYTES = 11;
const ARRAY_BYTES = 56;

type Inputs = Input | readonly Input[];

/** A contribution whose groups have been found. A row is in several groups if its windows overlap. */
export interface Addend<Variant> extends Pick<Contribution, 'rows' | 'inputs'> {
  readonly variants: Variant | Variant[];
}

/** The contribution of each row, for a grouping whose input gives no former rows. Columns take half the heap of an object per row. */
export class KeptContributions<Variant> {
  /** An estimate of the heap. */
  bytes = 0;
  /** Each row's index in the columns. */
  private readonly slots = new LargeMap<number>();
  private readonly freeSlots: number[] = [];
  private readonly variantsColumn: (Variant | Variant[] | null)[] = [];
  private readonly rowsColumn: number[] = [];
  private readonly inputColumns: Inputs[][];

  constructor(aggregates: number) {
    this.inputColumns = Array.from({ length: aggregates }, () => []);
  }

  get size(): number {
    return this.slots.size;
  }

  /** Returns the key's contribution, and forgets it. */
  take(key: string): Addend<Variant> | undefined {
    const slot = this.slots.get(key);
    if (slot === undefined) return undefined;
    const addend = this.addendAt(slot);
    this.bytes -= this.bytesAt(slot);
    this.slots.delete(key);
    this.freeSlots.push(slot);
    this.variantsColumn[slot] = null;
    for (const column of this.inputColumns) column[slot] = 0;
    return addend;
  }

  /** The key must have no contribution. */
  set(key: string, { variants, rows, inputs }: Addend<Variant>): void {
    if (this.freeSlots.length === 0) this.bytes += CELL_BYTES * (2 + this.inputColumns.length);
    const slot = this.freeSlots.pop() ?? this.variantsColumn.length;
    this.slots.set(key, slot);
    this.variantsColumn[slot] = variants;
    this.rowsColumn[slot] = rows;
    for (let i = 0; i < inputs.length; i++) this.inputColumns[i][slot] = unwrapped(inputs[i]);
    this.bytes += this.bytesAt(slot);
  }

  *entries(): Generator<[string, Addend<Variant>], void, undefined> {
    for (const [key, slot] of this.slots) yield [key, this.addendAt(slot)];
  }

  private addendAt(slot: number): Addend<Variant> {
    const inputs = this.inputColumns.map((column) => column[slot]);
    return { variants: this.variantsColumn[slot]!, rows: this.rowsColumn[slot], inputs };
  }

  private bytesAt(slot: number): number {
    const variants = this.variantsColumn[slot];
    const bytes = MAP_ENTRY_BYTES + (Array.isArray(variants) ? ARRAY_BYTES + CELL_BYTES * variants.length : 0);
    return this.inputColumns.reduce((sum, column) => sum + bytesOf(column[slot]), bytes);
  }
}

const bytesOf = (inputs: Inputs): number => {
  if (typeof inputs !== 'object') return typeof inputs === 'string' ? textBytes(inputs) : 0;
  return inputs.length === 0
    ? 0
    : inputs.reduce<number>((sum, input) => sum + CELL_BYTES + bytesOf(input), ARRAY_BYTES);
};

/** Most lists of a partial aggregate have one input or none, and need no array of their own. */
const unwrapped = (inputs: Inputs): Inputs =>
  typeof inputs !== 'object' || inputs.length > 1 ? inputs : (inputs[0] ?? NO_INPUTS);
