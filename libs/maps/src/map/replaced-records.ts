import type { Effect } from '#wire';

/** The most bytes of replaced records in one partition. The oldest go first. */
export const REPLACED_BYTES_MAX = 16 * 1024 * 1024;
/** About what a record takes besides its key, value and details. */
const RECORD_FIXED_BYTES = 400;

/** An entry or tombstone, with what is known of the record that made it. */
export interface KeptRecord extends Effect {
  readonly offset: number;
  readonly logTime: number;
  readonly key: Buffer;
  /** Log time at which the entry's own TTL ends; Infinity: it has none. */
  readonly ttlEnd: number;
  /** See record-details.ts. */
  readonly details: Buffer | null;
}

const bytesOf = ({ key, value, details }: KeptRecord): number =>
  RECORD_FIXED_BYTES + key.length + (value?.length ?? 0) + (details?.length ?? 0);

/** Returns a record that does not refer to the view's memory. */
export const copyOfRecord = (record: KeptRecord): KeptRecord => {
  const [key, value, details] = [record.key, record.value, record.details].map((bytes) => bytes && Buffer.from(bytes));
  return { ...record, key: key!, value, details };
};

/** Copies of the entries and tombstones that were overwritten lately, for readers that have not reached their successors yet. */
export class ReplacedRecords {
  /** The records by offset, in the order of their replacement. */
  private readonly records = new Map<number, KeptRecord & { readonly replacedMs: number }>();
  /** The records in the same order; those before `dropped` are gone. Taking the first of a Map again and again is slow. */
  private queue: number[] = [];
  private dropped = 0;
  bytes = 0;

  add(record: KeptRecord, nowMs: number): void {
    this.records.set(record.offset, { ...copyOfRecord(record), replacedMs: nowMs });
    this.queue.push(record.offset);
    this.bytes += bytesOf(record);
    this.dropBefore(-Infinity);
  }

  at(offset: number): KeptRecord | null {
    return this.records.get(offset) ?? null;
  }

  /** Returns the records from `from` up to `below`, the highest offset first. */
  between(from: number, below: number): KeptRecord[] {
    const found: KeptRecord[] = [];
    for (const record of this.records.values()) if (record.offset >= from && record.offset < below) found.push(record);
    return found.sort((a, b) => b.offset - a.offset);
  }

  /** Drops the records that were replaced before this time, and those beyond the limit. */
  dropBefore(ms: number): void {
    for (; this.dropped < this.queue.length; this.dropped++) {
      const oldest = this.records.get(this.queue[this.dropped])!;
      if (oldest.replacedMs >= ms && this.bytes <= REPLACED_BYTES_MAX) break;
      this.records.delete(oldest.offset);
      this.bytes -= bytesOf(oldest);
    }
    if (this.dropped * 2 <= this.queue.length) return;
    this.queue = this.queue.slice(this.dropped);
    this.dropped = 0;
  }
}
