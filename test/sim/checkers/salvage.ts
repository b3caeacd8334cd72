import type { Entry } from '#maps';
import { must } from '../violation.js';

/** An acknowledged write. Its value is unique in the run. */
export interface AcknowledgedWrite {
  readonly partition: number;
  readonly offset: number;
  readonly key: string;
  readonly value: string;
  /** Whether the salvaged cluster has acknowledged it. */
  readonly isNew: boolean;
}

/**
 * 54: a salvaged cluster has every write that the disk had or that it acknowledged itself, and none that the old cluster took afterwards.
 * 55: the two clusters never acknowledge the same offset.
 */
export class SalvageChecker {
  private readonly byPlace = new Map<string, AcknowledgedWrite>();
  /** The offset up to which the disk had each partition's committed log. */
  private readonly kept = new Map<number, number>();
  /** The values that the old cluster was sent after the disk had left it. */
  private readonly late = new Set<string>();

  get count(): number {
    return this.byPlace.size;
  }

  acknowledged(write: AcknowledgedWrite): void {
    const place = `offset ${write.offset} of partition ${write.partition}`;
    const other = this.byPlace.get(place) ?? write;
    must(other.value === write.value, 55, () => `${place} is acknowledged for ${other.value} and for ${write.value}`);
    this.byPlace.set(place, write);
  }

  diskHas(partition: number, offset: number): void {
    this.kept.set(partition, offset);
  }

  sentLate(value: string): void {
    this.late.add(value);
  }

  hasNewWrite(partition: number): boolean {
    return [...this.byPlace.values()].some((write) => write.isNew && write.partition === partition);
  }

  /** Checks the entries of a view that has applied the whole log of the salvaged cluster. */
  view(node: string, partition: number, entries: readonly Entry[]): void {
    const byKey = new Map(entries.map((entry) => [entry.key.toString(), entry]));
    for (const { value } of entries)
      must(!this.late.has(value.toString()), 54, () => `${node} has ${value.toString()} of the old cluster`);
    for (const write of this.byPlace.values()) {
      if (write.partition !== partition || (!write.isNew && write.offset > (this.kept.get(partition) ?? 0))) continue;
      const entry = byKey.get(write.key);
      const isKept = entry !== undefined && (entry.offset > write.offset || entry.value.toString() === write.value);
      must(isKept, 54, () => `${node} lacks ${write.value} at offset ${write.offset} of partition ${partition}`);
    }
  }
}
