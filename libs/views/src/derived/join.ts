import { ownCopy } from '../boundary/copies.js';
import type { StepFailures } from './dead-rows.js';
import { Operator, returned, type RowTime, type Sink, type Work } from './operator.js';
import { MAP_ENTRY_BYTES, heapBytesOf, shown, textBytes } from './rows.js';
import type { JoinStep } from './steps.js';

/** The heap of a row's wrapper and its entry in a map. */
const RIGHT_BYTES = 64 + MAP_ENTRY_BYTES;
const LEFT_BYTES = 112 + MAP_ENTRY_BYTES;

interface RightRow {
  readonly row: unknown;
  readonly time: RowTime;
  readonly bytes: number;
}

/** A row of the left side. Those with one foreign key form a linked list, which a row joins or leaves without a search. */
interface LeftRow {
  readonly key: string;
  /** Undefined from the row's removal until the next flush. */
  row: unknown;
  time: RowTime;
  /** The key of its partner, or null if it has none. */
  foreignKey: string | null;
  bytes: number;
  previous: LeftRow | null;
  next: LeftRow | null;
  isChanged: boolean;
}

const NO_ROW = { foreignKey: null, bytes: 0 };
const rightBytesOf = (row: unknown): number => RIGHT_BYTES + heapBytesOf(row);

/** Joins two tables by a foreign key. It stores both sides, and an index from each foreign key to the left rows that have it. */
export class Join extends Operator {
  private readonly leftRows = new Map<string, LeftRow>();
  private readonly rightRows = new Map<string, RightRow>();
  /** The first left row of each foreign key. */
  private readonly firstRows = new Map<string, LeftRow>();
  private changedLeft: LeftRow[] = [];
  private readonly changedRight = new Set<string>();

  constructor(
    private readonly step: JoinStep,
    private readonly failures: Readonly<Record<'left' | 'right' | 'combine', StepFailures>>,
  ) {
    super();
  }

  override get rows(): number {
    return Math.max(this.leftRows.size, this.rightRows.size);
  }

  override get isDirty(): boolean {
    return this.changedLeft.length > 0 || this.changedRight.size > 0;
  }

  private readonly measureLeft = (row: unknown, key: string): Pick<LeftRow, 'foreignKey' | 'bytes'> => {
    const foreignKey = foreignKeyOf(this.step.on(row, key));
    return { foreignKey, bytes: LEFT_BYTES + heapBytesOf(row) + textBytes(foreignKey ?? '') };
  };

  readonly left: Sink = {
    put: (key, row, time) => {
      const measured = this.failures.left.attempt(key, row, time, this.measureLeft);
      this.setLeft(key, measured && row, time, measured ?? NO_ROW);
    },
  };

  readonly right: Sink = {
    put: (key, row, time) => {
      const bytes = this.failures.right.attempt(key, row, time, rightBytesOf);
      const after = bytes === undefined ? undefined : { row, time, bytes };
      const before = this.rightRows.get(key);
      if (before === undefined && after === undefined) return;
      if (after === undefined) this.rightRows.delete(key);
      else this.rightRows.set(key, after);
      this.bytes += (after?.bytes ?? 0) - (before?.bytes ?? 0);
      if (this.firstRows.has(key)) this.changedRight.add(key);
    },
  };

  private setLeft(
    key: string,
    row: unknown,
    time: RowTime,
    { foreignKey, bytes }: Pick<LeftRow, 'foreignKey' | 'bytes'>,
  ): void {
    let left = this.leftRows.get(key);
    if (left === undefined) {
      if (row === undefined) return;
      left = { key, row, time, foreignKey: null, bytes: 0, previous: null, next: null, isChanged: false };
      this.leftRows.set(key, left);
    }
    this.bytes += bytes - left.bytes;
    left.row = row;
    left.time = time;
    left.bytes = bytes;
    if (!left.isChanged) this.changedLeft.push(left);
    left.isChanged = true;
    if (left.foreignKey === foreignKey) return;
    this.unindex(left);
    left.foreignKey = foreignKey;
    this.index(left);
  }

  private index(left: LeftRow): void {
    if (left.foreignKey === null) return;
    const first = this.firstRows.get(left.foreignKey);
    left.previous = first ?? null;
    left.next = first?.next ?? null;
    if (left.next !== null) left.next.previous = left;
    if (first !== undefined) first.next = left;
    else {
      this.firstRows.set(left.foreignKey, left);
      this.bytes += MAP_ENTRY_BYTES;
    }
  }

  private unindex(left: LeftRow): void {
    const { foreignKey, previous, next } = left;
    if (foreignKey === null) return;
    left.previous = left.next = null;
    if (next !== null) next.previous = previous;
    if (previous !== null) previous.next = next;
    else if (next !== null) this.firstRows.set(foreignKey, next);
    else {
      this.firstRows.delete(foreignKey);
      this.bytes -= MAP_ENTRY_BYTES;
    }
  }

  override *flush(): Work {
    for (const foreignKey of this.changedRight) {
      for (let left = this.firstRows.get(foreignKey) ?? null; left !== null; left = left.next)
        yield left.isChanged ? undefined : this.combine(left);
    }
    for (const left of this.changedLeft) {
      left.isChanged = false;
      if (left.row === undefined) this.leftRows.delete(left.key);
      yield this.combine(left);
    }
    this.changedLeft = [];
    this.changedRight.clear();
  }

  /** Both rows are combined again when the other one changes, so the function gets copies. */
  private combine({ key, row: left, time: leftTime, foreignKey }: LeftRow): void {
    const { kind, combine } = this.step;
    const right = foreignKey === null ? undefined : this.rightRows.get(foreignKey);
    const time = leftTime === null || right?.time === null ? null : Math.max(leftTime, right?.time ?? 0);
    const matched = right !== undefined || kind === 'leftJoin' ? left : undefined;
    const combined = (row: unknown): unknown => returned(combine(ownCopy(row), ownCopy(right?.row ?? null), key), kind);
    this.emit(key, this.failures.combine.attempt(key, matched, time, combined), time);
  }
}

const foreignKeyOf = (given: unknown): string | null => {
  if (given === null || given === undefined) return null;
  if (typeof given !== 'string' && !Number.isFinite(given))
    throw new TypeError(`a join is on a text, a number or null, not ${shown(given)}`);
  return String(given as string | number);
};
