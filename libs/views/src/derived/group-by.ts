import type { Accumulator, Input } from './aggregates.js';
import type { StepFailures } from './dead-rows.js';
import { Expiries } from './expiries.js';
import {
  NO_INPUTS,
  areSameFields,
  fieldsKeyOf,
  groupKeyOf,
  keysOfNamesakes,
  type Contribution,
  type Grouping,
} from './grouping.js';
import { Operator, type RowTime, type Sink, type Work } from './operator.js';
import { MAP_ENTRY_BYTES, textBytes } from './rows.js';
import type { GroupFields } from './table.js';
import { expiryOf, startText, windowsOf } from './windows.js';

/** Estimates of the heap. Columns grow by half, so a cell takes more than its 8 bytes. */
const CELL_BYTES = 11;
const ARRAY_BYTES = 56;
const GROUP_BYTES = 400;
const ACCUMULATOR_BYTES = 90;
const RANKED_BYTES = 380;

/** The rows whose fields and window make one key. */
interface Group {
  readonly key: string;
  /** The start of the window; null without windows. */
  readonly start: number | null;
  /** There are several if different fields have the same texts. Each is a row of its own. */
  variants: readonly Variant[];
  /** The number of rows that were last passed on. */
  emitted: number;
  isExpired: boolean;
}

/** The contributions to a group that have the same fields. */
interface Variant {
  readonly group: Group;
  readonly fields: GroupFields;
  readonly accumulators: readonly Accumulator[];
  members: number;
  rows: number;
}

export interface GroupByOptions {
  readonly grouping: Grouping;
  readonly failures: StepFailures;
  /** Given if the rows are partial aggregates: the source, with the latest log time of its partitions. */
  readonly partials: { readonly time: number } | null;
  /** Selects the groups that this host keeps; null: all. */
  readonly owns: ((key: string) => boolean) | null;
  /** The number of the view's partitions. */
  readonly partitions: number;
}

/**
 * Aggregates rows or partial aggregates by group and window. It stores what each row contributed and subtracts exactly that, so the user's
 * functions never run on an old row. Contributions are kept in columns, which take half the heap of an object per row.
 */
export class GroupBy extends Operator implements Sink {
  private readonly groups = new Map<string, Group>();
  private readonly changed = new Set<Group>();
  private readonly expiries = new Expiries();
  /** Each row's index in the columns. */
  private readonly slots = new Map<string, number>();
  private readonly freeSlots: number[] = [];
  /** A row is in several groups if its windows overlap. */
  private readonly variantsColumn: (Variant | Variant[] | null)[] = [];
  private readonly rowsColumn: number[] = [];
  private readonly inputColumns: (Input | readonly Input[])[][];
  private readonly variantBytes: number;

  constructor(private readonly options: GroupByOptions) {
    super();
    const { calls } = options.grouping;
    this.inputColumns = calls.map(() => []);
    const isSmall = ({ kind }: (typeof calls)[number]): boolean => ['count', 'sum', 'avg'].includes(kind);
    this.variantBytes = calls.reduce((sum, call) => sum + (isSmall(call) ? ACCUMULATOR_BYTES : RANKED_BYTES), 0);
  }

  override get rows(): number {
    return Math.max(this.slots.size, this.groups.size);
  }

  override get isDirty(): boolean {
    return this.changed.size > 0 || this.nextExpiry <= this.time;
  }

  /** The log time at which the next window expires. */
  get nextExpiry(): number {
    return this.expiries.next;
  }

  private get time(): number {
    return this.options.partials?.time ?? 0;
  }

  put(key: string, row: unknown, time: RowTime): void {
    const slot = this.slots.get(key);
    if (slot !== undefined) this.count(slot, -1);
    const contribution = this.contributionOf(key, row, time);
    const variants = contribution && this.variantsOf(contribution);
    if (variants !== null) this.add(slot ?? this.newSlot(key), variants, contribution!);
    else if (slot !== undefined) this.freeSlot(key, slot);
  }

  private readonly contribute = (row: unknown, key: string): Contribution =>
    this.options.grouping.contributionOf(row, key);

  private contributionOf(key: string, row: unknown, time: RowTime): Contribution | null {
    const { failures, partials } = this.options;
    return (partials === null ? failures.attempt(key, row, time, this.contribute) : (row as Contribution)) ?? null;
  }

  private newSlot(key: string): number {
    if (this.freeSlots.length === 0) this.bytes += CELL_BYTES * (2 + this.inputColumns.length);
    const slot = this.freeSlots.pop() ?? this.variantsColumn.length;
    this.slots.set(key, slot);
    this.bytes += MAP_ENTRY_BYTES;
    return slot;
  }

  private freeSlot(key: string, slot: number): void {
    this.slots.delete(key);
    this.freeSlots.push(slot);
    this.variantsColumn[slot] = null;
    for (const column of this.inputColumns) column[slot] = 0;
    this.bytes -= MAP_ENTRY_BYTES;
  }

  private add(slot: number, variants: Variant | Variant[], { rows, inputs }: Contribution): void {
    this.variantsColumn[slot] = variants;
    this.rowsColumn[slot] = rows;
    for (let i = 0; i < inputs.length; i++) this.inputColumns[i][slot] = unwrapped(inputs[i]);
    this.count(slot, 1);
  }

  /** Adds the slot's contribution to its groups, or subtracts it. */
  private count(slot: number, sign: 1 | -1): void {
    const variants = this.variantsColumn[slot]!;
    if (!Array.isArray(variants)) return this.countIn(variants, slot, sign);
    this.bytes += sign * (ARRAY_BYTES + CELL_BYTES * variants.length);
    for (const variant of variants) this.countIn(variant, slot, sign);
  }

  private countIn(variant: Variant, slot: number, sign: 1 | -1): void {
    const { group, accumulators } = variant;
    variant.members += sign;
    variant.rows += sign * this.rowsColumn[slot];
    this.changed.add(group);
    for (let i = 0; i < accumulators.length; i++) {
      const inputs = this.inputColumns[i][slot];
      if (typeof inputs !== 'object') this.accumulate(accumulators[i], inputs, sign);
      else if (inputs.length > 0) {
        this.bytes += sign * (ARRAY_BYTES + CELL_BYTES * inputs.length);
        for (const input of inputs) this.accumulate(accumulators[i], input, sign);
      }
    }
  }

  private accumulate(accumulator: Accumulator, input: Input, sign: 1 | -1): void {
    if (sign > 0) accumulator.add(input);
    else accumulator.remove(input);
    if (typeof input === 'string') this.bytes += sign * (MAP_ENTRY_BYTES + CELL_BYTES + textBytes(input));
  }

  /** Returns null if the contribution is to no group of this host. */
  private variantsOf({ fields, pane }: Contribution): Variant | Variant[] | null {
    const { window } = this.options.grouping;
    const fieldsKey = fieldsKeyOf(fields);
    if (window === null || window.everyMs === window.sizeMs) return this.variantOf(fields, fieldsKey, pane);
    const variants = windowsOf(pane!, window).flatMap((start) => this.variantOf(fields, fieldsKey, start) ?? []);
    return variants.length === 0 ? null : variants;
  }

  private variantOf(fields: GroupFields, fieldsKey: string | null, start: number | null): Variant | null {
    const key = groupKeyOf(fieldsKey, start);
    const group = this.groups.get(key) ?? (this.options.owns?.(key) === false ? null : this.newGroup(key, start));
    if (group === null) return null;
    for (const variant of group.variants) if (areSameFields(variant.fields, fields)) return variant;
    const { calls, aggregators } = this.options.grouping;
    const accumulators = calls.map((call, i) => aggregators[i].accumulator(call));
    const variant = { group, fields, accumulators, members: 0, rows: 0 };
    this.bytes += this.variantBytes;
    group.variants = group.variants.concat(variant);
    return variant;
  }

  private newGroup(key: string, start: number | null): Group {
    const group: Group = { key, start, variants: [], emitted: 0, isExpired: false };
    this.groups.set(key, group);
    this.bytes += GROUP_BYTES + 2 * textBytes(key);
    if (this.expiryOf(group) < Infinity) this.expiries.add(key, this.expiryOf(group));
    return group;
  }

  private expiryOf({ start }: Group): number {
    return start === null ? Infinity : expiryOf(start, this.options.grouping.window!);
  }

  /** A window that has expired is hidden at once, although its panes leave one by one, each by the time of its own partition. */
  override *flush(): Work {
    while (this.nextExpiry <= this.time) {
      const group = this.groups.get(this.expiries.nextKey)!;
      this.expiries.remove(group.key, this.expiryOf(group));
      group.isExpired = true;
      this.changed.add(group);
      yield;
    }
    for (const group of this.changed) {
      this.dropEmptyVariants(group);
      this.emitRows(group);
      yield;
    }
    this.changed.clear();
  }

  private dropEmptyVariants(group: Group): void {
    const { variants } = group;
    if (variants.length === 1 && variants[0].members > 0) return;
    group.variants = variants.filter(({ members }) => members > 0).sort(byFields);
    this.bytes -= (variants.length - group.variants.length) * this.variantBytes;
    if (group.variants.length === 0) this.removeGroup(group);
  }

  private emitRows(group: Group): void {
    const shown = group.isExpired ? [] : group.variants;
    const count = Math.max(shown.length, group.emitted);
    group.emitted = shown.length;
    if (count <= 1) return this.emit(group.key, shown[0] && this.rowOf(shown[0]), null);
    for (const [i, key] of keysOfNamesakes(group.key, count, this.options.partitions).entries())
      this.emit(key, shown[i] && this.rowOf(shown[i]), null);
  }

  private removeGroup(group: Group): void {
    this.groups.delete(group.key);
    this.bytes -= GROUP_BYTES + 2 * textBytes(group.key);
    if (!group.isExpired && this.expiryOf(group) < Infinity) this.expiries.remove(group.key, this.expiryOf(group));
  }

  private rowOf({ group, fields, accumulators, rows }: Variant): unknown {
    const { names } = this.options.grouping;
    const row: Record<string, unknown> = Object.assign({}, fields);
    if (group.start !== null) row['windowStart'] = startText(group.start);
    for (let i = 0; i < names.length; i++) row[names[i]] = accumulators[i].result(rows);
    return row;
  }
}

/** An order that does not depend on that of arrival. Numbers, booleans and null come before texts. */
const byFields = (one: Variant, other: Variant): number =>
  JSON.stringify(one.fields) > JSON.stringify(other.fields) ? -1 : 1;

/** Most lists of a partial aggregate have one input or none, and need no array of their own. */
const unwrapped = (inputs: Input | readonly Input[]): Input | readonly Input[] =>
  typeof inputs !== 'object' || inputs.length > 1 ? inputs : (inputs[0] ?? NO_INPUTS);
