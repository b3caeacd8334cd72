import type { StepFailures } from './dead-rows.js';
import { Operator, returned, type Sink, type Work } from './operator.js';
import { MAP_ENTRY_BYTES, heapBytesOf, shown, textBytes } from './rows.js';
import type { JoinStep } from './steps.js';

/** A row's wrapper and its entries in two maps. */
const ROW_BYTES = 48 + 2 * MAP_ENTRY_BYTES;
const SET_BYTES = 200;

interface StoredRow {
  readonly row: unknown;
  /** The key of its partner; null for a row that has none, and for the rows of the right side. */
  readonly foreignKey: string | null;
  readonly bytes: number;
}

/** Joins two tables by a foreign key. It stores both sides, and an index from each foreign key to the left keys that have it. */
export class Join extends Operator {
  private readonly leftRows = new Map<string, StoredRow>();
  private readonly rightRows = new Map<string, StoredRow>();
  /** A single key has no set of its own, since a join by key would else need one for every row. */
  private readonly leftKeys = new Map<string, string | Set<string>>();
  private readonly changedLeft = new Set<string>();
  private readonly changedRight = new Set<string>();

  constructor(
    private readonly step: JoinStep,
    private readonly failures: Readonly<Record<'left' | 'right' | 'combine', StepFailures>>,
  ) {
    super();
  }

  override get rows(): number {
    return Math.max(this.leftRows.size, this.rightRows.size, this.changedLeft.size);
  }

  override get isDirty(): boolean {
    return this.changedLeft.size > 0 || this.changedRight.size > 0;
  }

  readonly left: Sink = {
    put: (key, row) => {
      const before = this.leftRows.get(key);
      const after = this.stored('left', key, row);
      if (before === undefined && after === undefined) return;
      this.replace(this.leftRows, key, before, after);
      this.changedLeft.add(key);
      if (before?.foreignKey === after?.foreignKey) return;
      if (typeof before?.foreignKey === 'string') this.unindex(before.foreignKey, key);
      if (typeof after?.foreignKey === 'string') this.index(after.foreignKey, key);
    },
  };

  readonly right: Sink = {
    put: (key, row) => {
      const before = this.rightRows.get(key);
      const after = this.stored('right', key, row);
      if (before === undefined && after === undefined) return;
      this.replace(this.rightRows, key, before, after);
      if (this.leftKeys.has(key)) this.changedRight.add(key);
    },
  };

  private stored(side: 'left' | 'right', key: string, row: unknown): StoredRow | undefined {
    this.failures[side].clear(key);
    if (row === undefined) return undefined;
    try {
      const foreignKey = side === 'left' ? foreignKeyOf(this.step.on(row, key)) : null;
      return { row, foreignKey, bytes: ROW_BYTES + heapBytesOf(row) + textBytes(foreignKey ?? '') };
    } catch (thrown) {
      this.failures[side].add(key, thrown, { row });
      return undefined;
    }
  }

  private replace(rows: Map<string, StoredRow>, key: string, before?: StoredRow, after?: StoredRow): void {
    if (after === undefined) rows.delete(key);
    else rows.set(key, after);
    this.bytes += (after?.bytes ?? 0) - (before?.bytes ?? 0);
  }

  private index(foreignKey: string, key: string): void {
    const keys = this.leftKeys.get(foreignKey);
    if (typeof keys === 'object') keys.add(key);
    else this.leftKeys.set(foreignKey, keys === undefined ? key : new Set([keys, key]));
    if (typeof keys === 'string') this.bytes += SET_BYTES;
  }

  private unindex(foreignKey: string, key: string): void {
    const keys = this.leftKeys.get(foreignKey)!;
    if (typeof keys === 'object' && keys.size > 1) keys.delete(key);
    else {
      this.leftKeys.delete(foreignKey);
      if (typeof keys === 'object') this.bytes -= SET_BYTES;
    }
  }

  override *flush(): Work {
    const { changedLeft, changedRight } = this;
    for (const key of changedLeft) yield this.combine(key);
    for (const foreignKey of changedRight) {
      const keys = this.leftKeys.get(foreignKey) ?? [];
      for (const key of typeof keys === 'string' ? [keys] : keys) if (!changedLeft.has(key)) yield this.combine(key);
    }
    changedLeft.clear();
    changedRight.clear();
  }

  private combine(key: string): void {
    const { kind, combine } = this.step;
    const left = this.leftRows.get(key);
    const right = typeof left?.foreignKey === 'string' ? this.rightRows.get(left.foreignKey) : undefined;
    let row: unknown;
    this.failures.combine.clear(key);
    try {
      if (left !== undefined && (right !== undefined || kind === 'leftJoin'))
        row = returned(combine(left.row, right?.row ?? null, key), kind);
    } catch (thrown) {
      this.failures.combine.add(key, thrown, { row: left!.row });
    }
    this.emit(key, row);
  }
}

const foreignKeyOf = (given: unknown): string | null => {
  if (given === null || given === undefined) return null;
  if (typeof given !== 'string' && !Number.isFinite(given))
    throw new TypeError(`a join is on a text, a number or null, not ${shown(given)}`);
  return String(given as string | number);
};
