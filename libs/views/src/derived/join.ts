import type { StepFailures } from './dead-rows.js';
import { Operator, returned, type Sink, type Work } from './operator.js';
import { MAP_ENTRY_BYTES, heapBytesOf, shown, textBytes } from './rows.js';
import type { JoinStep } from './steps.js';

/** The heap of a row's wrapper and its entry in a map. */
const RIGHT_BYTES = 40 + MAP_ENTRY_BYTES;
const LEFT_BYTES = 88 + MAP_ENTRY_BYTES;

interface RightRow {
  readonly row: unknown;
  readonly bytes: number;
}

/** A row of the left side. Those with one foreign key form a linked list, which a row joins or leaves without a search. */
interface LeftRow {
  readonly key: string;
  /** Undefined from the row's removal until the next flush. */
  row: unknown;
  /** The key of its partner, or null if it has none. */
  foreignKey: string | null;
  bytes: number;
  previous: LeftRow | null;
  next: LeftRow | null;
  isChanged: boolean;
}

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

  readonly left: Sink = {
    put: (key, row) => {
      this.failures.left.clear(key);
      let foreignKey: string | null = null;
      let bytes = 0;
      try {
        if (row !== undefined) {
          foreignKey = foreignKeyOf(this.step.on(row, key));
          bytes = LEFT_BYTES + heapBytesOf(row) + textBytes(foreignKey ?? '');
        }
      } catch (thrown) {
        this.failures.left.add(key, thrown, { row });
        return this.setLeft(key, undefined, null, 0);
      }
      this.setLeft(key, row, foreignKey, bytes);
    },
  };

  readonly right: Sink = {
    put: (key, row) => {
      this.failures.right.clear(key);
      let after: RightRow | undefined;
      try {
        if (row !== undefined) after = { row, bytes: RIGHT_BYTES + heapBytesOf(row) };
      } catch (thrown) {
        this.failures.right.add(key, thrown, { row });
      }
      const before = this.rightRows.get(key);
      if (before === undefined && after === undefined) return;
      if (after === undefined) this.rightRows.delete(key);
      else this.rightRows.set(key, after);
      this.bytes += (after?.bytes ?? 0) - (before?.bytes ?? 0);
      if (this.firstRows.has(key)) this.changedRight.add(key);
    },
  };

  private setLeft(key: string, row: unknown, foreignKey: string | null, bytes: number): void {
    let left = this.leftRows.get(key);
    if (left === undefined) {
      if (row === undefined) return;
      left = { key, row, foreignKey: null, bytes: 0, previous: null, next: null, isChanged: false };
      this.leftRows.set(key, left);
    }
    this.bytes += bytes - left.bytes;
    left.row = row;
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

  private combine({ key, row: left, foreignKey }: LeftRow): void {
    const { kind, combine } = this.step;
    const right = foreignKey === null ? undefined : this.rightRows.get(foreignKey);
    let row: unknown;
    this.failures.combine.clear(key);
    try {
      if (left !== undefined && (right !== undefined || kind === 'leftJoin'))
        row = returned(combine(left, right?.row ?? null, key), kind);
    } catch (thrown) {
      this.failures.combine.add(key, thrown, { row: left });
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
