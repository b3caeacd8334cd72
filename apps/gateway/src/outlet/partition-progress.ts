import type { SkippedRecord } from '#api';
import type { BatchRefusal } from '#kafka-log';
import { asOffset } from '#kernel';
import { outletBatch, type BatchRules, type OutletBatch, type OutletPage } from './outlet-batches.js';
import type { OutletPace } from './outlet-pace.js';
import type { OutletGap, OutletPosition } from './outlet-states.js';

interface TransactionRules {
  /** The transaction may skip the refused records before this offset. */
  readonly skipsBelow: number;
  /** Whether the registry is asked for the schema after the pages were read. */
  readonly hasLatestSchema: boolean;
}

/**
 * Chooses the batches of one partition during a run, and follows Kafka's answers to them. Only Kafka decides that a record is refused:
 * it names the record, or the batch is halved until the record is alone. The other records are then sent again without it.
 * With `--kafka-avro`, a record that fits none of the registry's schemas counts as refused too.
 */
export class PartitionProgress {
  /** The refused record that the partition has reached and may not skip. */
  gap: OutletGap | null = null;
  /** The records that the open transaction skips. */
  skipped: SkippedRecord[] = [];
  /** The number of the open transaction's records that Kafka will soon delete. */
  expiring = 0;
  /** Whether the partition has stopped at a value that does not fit the remembered schema. A newer version may take it. */
  doubtsSchema = false;
  private pages: readonly OutletPage[] = [];
  private rules: TransactionRules = { skipsBelow: 0, hasLatestSchema: false };
  /** The reasons of the refused records after the position, by their offsets. */
  private readonly refused = new Map<number, string>();

  constructor(
    readonly partition: number,
    /** The position that holds if the open transaction commits. */
    public position: OutletPosition,
    private readonly pace: OutletPace,
  ) {}

  /** Begins a transaction with the records of these pages. */
  begin(pages: readonly OutletPage[], rules: TransactionRules): void {
    [this.pages, this.rules, this.skipped, this.expiring, this.doubtsSchema] = [[...pages], rules, [], 0, false];
  }

  /** Returns null at the end of the pages, at a gap, and where it doubts the schema. */
  nextBatch(rules: BatchRules): OutletBatch | null {
    const { partition, refused } = this;
    const { skipsBelow, hasLatestSchema } = this.rules;
    let below = Infinity;
    for (const offset of refused.keys()) if (offset >= skipsBelow) below = Math.min(below, offset);
    const recordsMax = this.pace.recordsMax.get(partition) ?? Infinity;
    const passesMisfit = (offset: number, reason: string): boolean => {
      if (hasLatestSchema) refused.set(offset, reason);
      else this.doubtsSchema = true;
      if (hasLatestSchema && offset < skipsBelow) return true;
      below = offset;
      return false;
    };
    const choice = {
      from: this.position.next,
      below,
      except: refused,
      recordsMax,
      alone: this.pace.suspectsIn(partition),
      passesMisfit,
    };
    const batch = outletBatch(this.pages, choice, rules);
    this.skipBefore(batch?.offsets[0] ?? below);
    if (batch === null && refused.has(below)) {
      const reason = `Kafka refuses the record at offset ${below} of partition ${partition}: ${refused.get(below)}`;
      this.gap = { reason, remedy: { partition, next: asOffset(below + 1) } };
      // Each later run asks Kafka again, for which the one record is enough.
      this.pace.recordsMax.set(partition, 1);
    }
    return batch;
  }

  /** Notes Kafka's offset after the last record that its partition of this number has taken. */
  noteEnd(end: number): void {
    this.position = { ...this.position, end };
  }

  /** `refusal` is null if Kafka has taken the batch. */
  noteAnswer({ offsets, expiring }: OutletBatch, refusal: BatchRefusal | null): void {
    const [{ partition, refused }, { recordsMax }, { length }] = [this, this.pace, offsets];
    recordsMax.set(partition, 2 * (recordsMax.get(partition) ?? Infinity));
    if (refusal === null) {
      const next = asOffset(offsets[length - 1] + 1);
      this.skipBefore(next);
      this.position = { ...this.position, next, count: this.position.count + length };
      this.expiring += expiring;
    } else if (length === 1) refused.set(offsets[0], refusal.refusal);
    else {
      const culprits = [...refusal.culprits].filter(([index]) => index in offsets);
      for (const [index, reason] of culprits) refused.set(offsets[index], reason);
      if (culprits.length === 0) recordsMax.set(partition, Math.ceil(length / 2));
    }
  }

  private skipBefore(end: number): void {
    for (const [offset, reason] of [...this.refused].filter(([each]) => each < end).sort(([a], [b]) => a - b)) {
      this.refused.delete(offset);
      this.skipped.push({ partition: this.partition, offset, reason });
      this.position = { ...this.position, next: asOffset(offset + 1), count: this.position.count + 1 };
    }
  }
}
