import { asOffset, type ByteReader, type ByteWriter, type Offset } from '#kernel';

/**
 * Which records one partition of a projection has applied. Under the *old rule* of 0.1.0 and 0.2.0, a projection applies rejected
 * transactions and misses conditional puts. Under the *new rule* it applies exactly the accepted writes.
 *
 * All hosts must change rules at the same offset, whatever snapshot they began at. So the log fixes it: once the cluster has
 * LEVEL_OF.outcomes, a host whose states may come from the old rule appends a `rule-change` record with the projection's name and version.
 * The first such record counts. A version without one has the new rule for its whole history.
 */
export class OutcomeRule {
  /** Whether states here or in one of this host's snapshots may come from the old rule. */
  mayBeOld = false;
  /** The offset of the `rule-change` record; 0: none is known. */
  changeOffset: Offset = asOffset(0);
  /** The first offset to which the new rule was applied while no `rule-change` was known; 0: none. */
  private newFrom: Offset = asOffset(0);

  /** Whether the rule still depends on `rule-change` records that may lie ahead in the log. */
  get isUndecided(): boolean {
    return !this.mayBeOld && this.changeOffset === 0 && this.newFrom === 0;
  }

  /** The offset from which the new rule was applied although the log says otherwise, or null. The states must then be built anew. */
  get wrongFrom(): Offset | null {
    return this.newFrom > 0 && this.newFrom < this.changeOffset ? this.newFrom : null;
  }

  /** Returns the offset after which the new rule holds, for conditional records from `from` on. */
  newAfter(from: Offset, clusterHasLevel: boolean): number {
    if (this.changeOffset > 0) return this.changeOffset;
    if (this.newFrom > 0) return 0;
    this.mayBeOld ||= !clusterHasLevel;
    if (this.mayBeOld) return Infinity;
    this.newFrom = from;
    return 0;
  }

  /** Returns the body of its section in a snapshot at this offset (snapshot-v3.ts). Decisions run ahead of what is applied. */
  freeze(offset: Offset): (out: ByteWriter) => void {
    const { mayBeOld, changeOffset } = this;
    const newFrom = this.newFrom <= offset ? this.newFrom : 0;
    return (out) => out.bool(mayBeOld).u64(changeOffset).u64(newFrom);
  }

  read(reader: ByteReader): void {
    this.mayBeOld = reader.bool();
    this.changeOffset = reader.offset();
    this.newFrom = reader.offset();
  }
}
