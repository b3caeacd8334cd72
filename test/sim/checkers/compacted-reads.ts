import {
  ControlKind,
  batchControlKind,
  batchControlPayload,
  batchIsControl,
  decodeFrom,
  decodeOp,
  decodeRecords,
  type FetchResult,
} from '#wire';
import { readU64 } from '#kernel';
import type { GroupRecord } from '../observer.js';
import { must } from '../violation.js';

/** Returns the batches that were committed since the last call. */
const followerOf = (record: GroupRecord): (() => { readonly batch: Buffer; readonly lastOffset: number }[]) => {
  let seen = 0;
  return () =>
    record.committed
      .slice(seen, (seen = record.committed.length))
      .map(({ bytes, lastOffset }) => ({ batch: Buffer.from(bytes!), lastOffset }));
};

/** One reader's way through a compacted log. */
export class ReaderTable {
  readonly values = new Map<string, string | null>();
  next = 1;
}

/**
 * 50: a reader of a compacted topic holds the latest value of every key whose last change it has passed, and no deleted key.
 * 51: its offsets rise, and each record has the value that its offset produced.
 */
export class CompactedReadsChecker {
  /** The records that readers got. */
  shown = 0;
  /** The key and the value that each offset produced; null: a deletion. */
  private readonly produced = new Map<number, string>();
  private readonly latest = new Map<string, { readonly offset: number; readonly value: string | null }>();
  private readonly committed: ReturnType<typeof followerOf>;

  constructor(record: GroupRecord) {
    this.committed = followerOf(record);
  }

  /** The offset of the last committed change. */
  get lastChange(): number {
    this.follow();
    return Math.max(0, ...[...this.latest.values()].map(({ offset }) => offset));
  }

  private follow(): void {
    for (const { key, value: given, op, offset } of this.committed().flatMap(({ batch }) => decodeRecords(batch))) {
      const before = this.latest.get(String(key))?.value ?? null;
      const command = op && decodeOp(op).name;
      const value = command === 'incrby' ? String(Number(before) + 1) : given && String(given);
      this.produced.set(offset, `${String(key)}=${value}`);
      if (command !== 'del' || before !== null) this.latest.set(String(key), { offset, value });
    }
  }

  page(reader: ReaderTable, { batches, nextOffset }: FetchResult): void {
    this.follow();
    for (const { key, value, offset } of [...decodeFrom(batches, reader.next, {})].flat()) {
      const [shown, produced] = [`${String(key)}=${String(value)}`, this.produced.get(offset)];
      must(offset >= reader.next, 51, () => `a reader gets offset ${offset} after ${reader.next - 1}`);
      must(shown === produced, 51, () => `a reader gets ${shown} at offset ${offset}, which produced ${produced}`);
      reader.values.set(String(key), value && String(value));
      reader.next = offset + 1;
      this.shown++;
    }
    reader.next = Math.max(reader.next, nextOffset);
    for (const [key, { offset, value }] of this.latest) {
      const held = reader.values.get(key) ?? null;
      must(
        offset >= reader.next || held === value,
        50,
        () => `a reader before offset ${reader.next} holds ${key}=${held}, and offset ${offset} made it ${value}`,
      );
    }
  }
}

/** 52: a replica that has committed a deletion of records gives none of them to a reader, and no other record is ever refused. */
export class DeletedRecordsChecker {
  /** The committed deletions: the offset of each, and the offset below which it deletes. */
  readonly deletions: { readonly offset: number; readonly before: number }[] = [];
  private readonly records: number[] = [];
  private readonly committed: ReturnType<typeof followerOf>;

  constructor(record: GroupRecord) {
    this.committed = followerOf(record);
  }

  private deletedBefore(commitOffset: number): number {
    for (const { batch, lastOffset } of this.committed()) {
      this.records.push(...decodeRecords(batch).map(({ offset }) => offset));
      if (batchIsControl(batch) && batchControlKind(batch) === ControlKind.DeleteBefore)
        this.deletions.push({ offset: lastOffset, before: readU64(batchControlPayload(batch), 0) });
    }
    return Math.max(0, ...this.deletions.map(({ offset, before }) => (offset <= commitOffset ? before : 0)));
  }

  /** `commitOffset` was known to the replica when the read began. */
  page(commitOffset: number, { batches }: FetchResult): void {
    const before = this.deletedBefore(commitOffset);
    const [first] = [...decodeFrom(batches, 0, {})].flat();
    must(
      first === undefined || first.offset >= before,
      52,
      () => `a reader gets offset ${first.offset}, below the deletion up to ${before}`,
    );
  }

  /** A reader at `from` was told that the log starts at `start`. */
  refused(from: number, start: number): void {
    const kept = Math.max(from, this.deletedBefore(Infinity));
    const lost = this.records.find((offset) => offset >= kept && offset < start);
    must(lost === undefined, 52, () => `the log starts at ${start}, and offset ${lost} was never deleted`);
  }
}
