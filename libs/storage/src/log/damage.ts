import { TidelineError, asOffset, type GroupId, type Offset } from '#kernel';
import type { RecoveryFinding } from './partition-log.js';
import type { DamagedRange } from './recovery.js';

/** The damaged ranges of a log in ascending order, and all findings so far, for reporting. */
export class Damage {
  constructor(
    private readonly group: GroupId,
    readonly findings: RecoveryFinding[],
    public ranges: readonly DamagedRange[],
  ) {}

  has(offset: Offset): boolean {
    return this.ranges.some(({ fromOffset, toOffset }) => fromOffset <= offset && offset < toOffset);
  }

  /** The last offset before the first damage after `from`, or `to` if that is lower. */
  goodUntil(from: Offset, to: Offset): Offset {
    const next = this.ranges.find(({ fromOffset }) => fromOffset > from);
    return next ? asOffset(Math.min(to, next.fromOffset - 1)) : to;
  }

  note(found: Extract<RecoveryFinding, { kind: 'corruption' }>): void {
    const { fromOffset, toOffset } = found;
    if (this.ranges.some((range) => range.fromOffset === fromOffset)) return;
    this.findings.push(found);
    this.ranges = [...this.ranges, { fromOffset, toOffset }].sort((a, b) => a.fromOffset - b.fromOffset);
  }

  /** Drops the damage below `first`, the new start of the log. */
  startAt(first: Offset): void {
    this.ranges = this.ranges
      .filter(({ toOffset }) => toOffset > first)
      .map(({ fromOffset, toOffset }) => ({ fromOffset: asOffset(Math.max(fromOffset, first)), toOffset }));
  }

  cutAfter(offset: Offset): void {
    this.ranges = this.ranges.filter(({ fromOffset }) => fromOffset <= offset);
  }

  replace(range: DamagedRange, remaining: readonly DamagedRange[]): void {
    this.ranges = this.ranges.flatMap((each) => (each === range ? remaining : [each]));
  }

  /** Adds a range that a repair found missing, unless a known range covers it. */
  addMissing(missing: DamagedRange): void {
    const { fromOffset: from, toOffset: end } = missing;
    if (this.ranges.some(({ fromOffset, toOffset }) => fromOffset <= from && end <= toOffset)) return;
    const apart = this.ranges.filter(({ fromOffset, toOffset }) => fromOffset >= end || toOffset <= from);
    this.ranges = [...apart, missing].sort((a, b) => a.fromOffset - b.fromOffset);
  }

  clear(): void {
    this.ranges = [];
  }

  /** `details.nextOffset` is the offset after the damaged range, if that range is known. */
  errorAt(offset: Offset): TidelineError {
    const { group } = this;
    const range = this.ranges.find(({ fromOffset, toOffset }) => fromOffset <= offset && offset < toOffset);
    return new TidelineError('storage-damaged', `group ${group}: offset ${offset} is damaged on this node`, {
      details: { group, offset, ...(range && { nextOffset: range.toOffset }) },
    });
  }
}
