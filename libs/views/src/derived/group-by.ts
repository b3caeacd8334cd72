import { LargeMap, readList, readValue, type FrozenState, type Loading, type SortedBytes } from '#maps';
import { GroupInputs, type Accumulator, type Input } from './aggregates.js';
import type { StepFailures } from './dead-rows.js';
import { Expiries } from './expiries.js';
import { Fingerprints, fingerprintOfContribution } from './fingerprints.js';
import { aliasOf } from './foreign-keys.js';
import {
  NO_INPUTS,
  areSameFields,
  fieldsKeyOf,
  groupKeyOf,
  keysOfNamesakes,
  shownFieldsOf,
  type Contribution,
  type Grouping,
  type StoredFields,
} from './grouping.js';
import { KeptContributions, type Addend } from './kept-contributions.js';
import { Operator, type RowTime, type Sink, type TimedRow, type Work } from './operator.js';
import { textBytes } from './rows.js';
import { expiryOf, startText, windowsOf } from './windows.js';

/** Estimates of the heap. */
const GROUP_BYTES = 400;
const ACCUMULATOR_BYTES = 90;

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
  /** Whether it is among the groups that the next flush passes on. */
  isChanged: boolean;
}

/** The contributions to a group that have the same fields. */
interface Variant {
  readonly group: Group;
  readonly fields: StoredFields;
  readonly accumulators: readonly Accumulator[];
  members: number;
  rows: number;
}

export interface GroupByOptions {
  readonly grouping: Grouping;
  readonly failures: StepFailures;
  /** Lists the groups whose results exceed a limit; null if none of the aggregates has one. */
  readonly overflows: StepFailures | null;
  /** Given if the rows are partial aggregates: the source, with the latest log time of its partitions. */
  readonly partials: { readonly time: number } | null;
  /** Selects the groups that this host keeps; null: all. */
  readonly owns: ((key: string) => boolean) | null;
  /** Whether the group `all` has a row even while it is empty, as in SQL. */
  readonly keepsAll: boolean;
  /** The number of the view's partitions. */
  readonly partitions: number;
  /** Gets work that must be done before the next change enters the chain. */
  readonly merges: Work[];
}

/**
 * Aggregates rows or partial aggregates by group and window. A change subtracts what the key's former row has contributed. That is computed
 * again if the input gives former rows, and kept otherwise.
 */
export class GroupBy extends Operator implements Sink {
  wantsFormer = false;
  readonly takesWideRows = true;
  private readonly groups = new LargeMap<Group>();
  private changed: Group[] = [];
  private readonly expiries = new Expiries();
  private readonly groupInputs: readonly GroupInputs[];
  /** The contribution of each row, if the input gives former rows. */
  private readonly prints = new Fingerprints(this);
  private readonly kept: KeptContributions<Variant>;
  private readonly variantBytes: number;
  private groupBytes = 0;
  /** A second output, for joins by key; null if none reads the groups. */
  private aliased: Operator | null = null;

  constructor(
    input: Operator,
    private readonly options: GroupByOptions,
  ) {
    super([input]);
    const { calls } = options.grouping;
    this.groupInputs = calls.map(() => new GroupInputs(options.merges));
    this.kept = new KeptContributions(calls.length);
    this.variantBytes = calls.length * ACCUMULATOR_BYTES;
    const all = options.keepsAll ? this.variantOf({}, null, null) : null;
    // The group begins with a member that stands for no row, and never leaves.
    if (all !== null) this.countIn(all, { variants: all, rows: 0, inputs: calls.map(() => NO_INPUTS) }, 1);
  }

  /** Returns an operator that has the same rows, and also those under aliases (foreign-keys.ts). It is called at most once. */
  withAliases(): Operator {
    const aliased = new Operator([this]);
    this.sinks.push({ put: (key, row, time) => aliased.emit(key, row, time) });
    this.aliased = aliased;
    return aliased;
  }

  override connect(): void {
    this.wantsFormer = this.inputs[0].givesFormer;
  }

  override get rows(): number {
    return Math.max(this.kept.size, this.groups.size);
  }

  override get heapBytes(): number {
    return this.sets.reduce((sum, { heapBytes }) => sum + heapBytes, this.groupBytes + this.kept.bytes);
  }

  override get bufferBytes(): number {
    const parts = [...this.sets, ...this.groupInputs.map(({ load }) => load!)];
    return parts.reduce((sum, { bufferBytes }) => sum + bufferBytes, this.prints.bufferBytes);
  }

  private get sets(): SortedBytes[] {
    return [this.expiries, ...this.groupInputs].map(({ items }) => items);
  }

  override get isDirty(): boolean {
    return this.changed.length > 0 || this.nextExpiry <= this.time;
  }

  override defers(): boolean {
    return true;
  }

  /** The log time at which the next window expires. */
  get nextExpiry(): number {
    return this.expiries.next;
  }

  private get time(): number {
    return this.options.partials?.time ?? 0;
  }

  put(key: string, row: unknown, time: RowTime, former?: TimedRow): void {
    const { failures, partials } = this.options;
    const before = this.wantsFormer ? former && this.recomputed(key, former) : this.kept.take(key);
    if (before !== undefined) this.count(before, -1);
    const given = partials === null ? failures.attempt(key, row, time, this.contribute) : (row as Contribution);
    if (given === undefined) return;
    const addend = this.addendOf(given);
    if (this.wantsFormer) this.prints.add(fingerprintOfContribution(key, given));
    else if (addend !== undefined) this.kept.set(key, addend);
    if (addend !== undefined) this.count(addend, 1);
  }

  private readonly contribute = (row: unknown, key: string): Contribution =>
    this.options.grouping.contributionOf(row, key);

  /** @throws Drift */
  private recomputed(key: string, former: TimedRow): Addend<Variant> | undefined {
    const { failures } = this.options;
    const given = failures.repeat(key, former, this.contribute);
    if (given !== undefined && !this.prints.remove(fingerprintOfContribution(key, given))) throw failures.driftOf(key);
    return given && this.addendOf(given);
  }

  private addendOf(contribution: Contribution): Addend<Variant> | undefined {
    const variants = this.variantsOf(contribution);
    return variants === null ? undefined : { variants, rows: contribution.rows, inputs: contribution.inputs };
  }

  /** Adds a contribution to its groups, or subtracts it. */
  private count(addend: Addend<Variant>, sign: 1 | -1): void {
    const { variants } = addend;
    if (!Array.isArray(variants)) this.countIn(variants, addend, sign);
    else for (const variant of variants) this.countIn(variant, addend, sign);
  }

  private countIn(variant: Variant, { rows, inputs }: Addend<Variant>, sign: 1 | -1): void {
    const { group, accumulators } = variant;
    variant.members += sign;
    variant.rows += sign * rows;
    this.markChanged(group);
    for (let i = 0; i < accumulators.length; i++) {
      const given = inputs[i];
      if (typeof given !== 'object') accumulate(accumulators[i], given, sign);
      else for (const input of given) accumulate(accumulators[i], input, sign);
    }
  }

  private markChanged(group: Group): void {
    if (!group.isChanged) this.changed.push(group);
    group.isChanged = true;
  }

  /** Returns null if the contribution is to no group of this host. */
  private variantsOf({ fields, pane, fieldsKey = fieldsKeyOf(fields) }: Contribution): Variant | Variant[] | null {
    const { window } = this.options.grouping;
    if (window === null || window.everyMs === window.sizeMs) return this.variantOf(fields, fieldsKey, pane);
    const variants = windowsOf(pane!, window).flatMap((start) => this.variantOf(fields, fieldsKey, start) ?? []);
    return variants.length === 0 ? null : variants;
  }

  private variantOf(fields: StoredFields, fieldsKey: string | null, start: number | null): Variant | null {
    const key = groupKeyOf(fieldsKey, start);
    const group = this.groups.get(key) ?? (this.options.owns?.(key) === false ? null : this.newGroup(key, start));
    if (group === null) return null;
    for (const variant of group.variants) if (areSameFields(variant.fields, fields)) return variant;
    const { calls, aggregators } = this.options.grouping;
    const accumulators = calls.map((call, i) => aggregators[i].accumulator(call, this.groupInputs[i]));
    const variant = { group, fields, accumulators, members: 0, rows: 0 };
    this.groupBytes += this.variantBytes;
    group.variants = group.variants.concat(variant);
    return variant;
  }

  private newGroup(key: string, start: number | null): Group {
    const group: Group = { key, start, variants: [], emitted: 0, isExpired: false, isChanged: false };
    this.groups.set(key, group);
    this.groupBytes += GROUP_BYTES + 2 * textBytes(key);
    this.expiries.move(key, Infinity, this.expiryOf(group));
    return group;
  }

  private expiryOf({ start }: Group): number {
    return start === null ? Infinity : expiryOf(start, this.options.grouping.window!);
  }

  /** A window that has expired is hidden at once, although its panes leave one by one, each by the time of its own partition. */
  override *flush(): Work {
    for (const { load } of this.groupInputs) if (load?.isFinished === false) yield* load.finish();
    while (this.nextExpiry <= this.time) {
      const group = this.groups.get(this.expiries.nextKey)!;
      this.expiries.move(group.key, this.expiryOf(group), Infinity);
      group.isExpired = true;
      this.markChanged(group);
      yield;
    }
    for (const group of this.changed) {
      group.isChanged = false;
      this.dropEmptyVariants(group);
      yield this.emitRows(group);
    }
    this.changed = [];
  }

  override *freeze(state: FrozenState): Work {
    this.prints.freeze(state);
    yield* state.list(this.groups.values(), ({ start, variants }, values) => {
      for (const { fields, members, rows, accumulators } of variants) {
        values.push(fields, start, members, rows);
        for (const accumulator of accumulators) accumulator.save(values);
      }
    });
    yield* state.list(this.kept.entries(), ([key, { variants, rows, inputs }], values) => {
      const all = Array.isArray(variants) ? variants : [variants];
      values.push(key, rows, inputs, all.length);
      for (const { fields, group } of all) values.push(fields, group.start);
    });
    for (const { groups, items } of this.groupInputs) {
      state.value(groups);
      yield items.freeze(state);
    }
  }

  override *restore(): Loading {
    const variantOf = (fields: StoredFields, start: number | null): Variant =>
      this.variantOf(fields, fieldsKeyOf(fields), start)!;
    for (const group of this.changed.splice(0)) group.isChanged = false;
    yield* this.prints.restore();
    yield* readList((next) => {
      const variant = variantOf(next(), next());
      variant.members = next();
      variant.rows = next();
      variant.group.emitted++;
      for (const accumulator of variant.accumulators) accumulator.restore(next);
    });
    yield* readList((next) => {
      const [key, rows, inputs] = [next<string>(), next<number>(), next<Contribution['inputs']>()];
      const variants = Array.from({ length: next<number>() }, () => variantOf(next(), next()));
      this.kept.set(key, { variants: variants.length === 1 ? variants[0] : variants, rows, inputs });
    });
    for (const inputs of this.groupInputs) {
      inputs.groups = yield* readValue<number>();
      inputs.load!.isFinished = true;
      yield* inputs.items.restore();
    }
  }

  private dropEmptyVariants(group: Group): void {
    const { variants } = group;
    if (variants.length === 1 && variants[0].members > 0) return;
    group.variants = variants.filter(({ members }) => members > 0).sort(byFields);
    this.groupBytes -= (variants.length - group.variants.length) * this.variantBytes;
    if (group.variants.length === 0) this.removeGroup(group);
  }

  private emitRows(group: Group): void {
    const shown = group.isExpired ? [] : group.variants;
    const count = Math.max(shown.length, group.emitted);
    group.emitted = shown.length;
    if (this.aliased !== null) this.emitAlias(this.aliased, group);
    if (count <= 1) return this.emit(group.key, this.checkedRowOf(group.key, shown[0]), null);
    for (const [i, key] of keysOfNamesakes(group.key, count, this.options.partitions).entries())
      this.emit(key, this.checkedRowOf(key, shown[i]), null);
  }

  private emitAlias(aliased: Operator, { key, variants }: Group): void {
    const text = key === groupKeyOf('', null) ? '' : key;
    const alias = aliasOf(text);
    if (alias === null) return;
    const variant = variants.find(({ fields }) => Object.values(fields)[0] === text);
    aliased.emit(alias, this.checkedRowOf(alias, variant), null);
  }

  /** A group with a result beyond its limit is listed, and has no row. */
  private checkedRowOf(key: string, variant: Variant | undefined): unknown {
    const { overflows } = this.options;
    if (overflows === null) return variant && this.rowOf(variant);
    overflows.clear(key);
    try {
      return variant && this.rowOf(variant);
    } catch (thrown) {
      overflows.add(key, thrown, { row: shownFieldsOf(variant!.fields) });
      return undefined;
    }
  }

  private removeGroup(group: Group): void {
    this.groups.delete(group.key);
    this.groupBytes -= GROUP_BYTES + 2 * textBytes(group.key);
    if (!group.isExpired) this.expiries.move(group.key, this.expiryOf(group), Infinity);
  }

  private rowOf({ group, fields, accumulators, rows }: Variant): unknown {
    const { names } = this.options.grouping;
    const row = shownFieldsOf(fields);
    if (group.start !== null) row['windowStart'] = startText(group.start);
    for (let i = 0; i < names.length; i++) row[names[i]] = accumulators[i].result(rows);
    return row;
  }
}

/** An order that does not depend on that of arrival. Numbers, booleans and null come before texts. */
const byFields = (one: Variant, other: Variant): number =>
  JSON.stringify(one.fields) > JSON.stringify(other.fields) ? -1 : 1;

const accumulate = (accumulator: Accumulator, input: Input, sign: 1 | -1): void =>
  sign > 0 ? accumulator.add(input) : accumulator.remove(input);
