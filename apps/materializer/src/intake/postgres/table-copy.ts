import { exactJson, exactText, type SourceRow, type TableSnapshot } from '#kernel';
import { HashSet, hashOf } from '#views';
import type { RecordInput } from '#wire';
import { BATCH_BYTES, bytesOf } from '../intake-target.js';
import { placeBefore, type PostgresTarget } from './postgres-target.js';

/** A completed row has its JSON columns without the source's spaces. */
const isSameRow = (one: string, other: string | null | undefined): boolean => {
  try {
    return one === other || (typeof other === 'string' && exactText(exactJson(one)) === exactText(exactJson(other)));
  } catch {
    // A JSON column can be nested too deeply to be written again.
    return false;
  }
};

/**
 * Makes a topic equal to a snapshot of its table, and appends only the differences. It holds one page of rows. If the topic has entries,
 * it also holds a hash of each row's key, by which it finds the entries to delete.
 */
export class TableCopy {
  rowsRead = 0;
  rowsKept = 0;
  recordsAppended = 0;

  constructor(
    private readonly target: PostgresTarget,
    private readonly timestamp: number,
    /** Returns a row's record. The topic has an entry only for a record with a value. */
    private readonly recordOf: (row: SourceRow) => RecordInput | null,
  ) {}

  /** @throws (rejects) the errors of `recordOf`, the snapshot, the view and the log */
  async run(takeSnapshot: () => Promise<TableSnapshot>): Promise<number> {
    const { entries, partitions } = this.target;
    const areEmpty = await Promise.all(partitions.map((partition) => entries.isEmpty(partition)));
    const keys = areEmpty.every(Boolean) ? null : new HashSet();
    const snapshot = await takeSnapshot();
    try {
      await this.putRows(snapshot, keys);
    } finally {
      snapshot.close();
    }
    if (keys !== null) for (const partition of partitions) await this.deleteOthers(partition, keys);
    await this.target.skip(placeBefore(snapshot.position, this.timestamp));
    return snapshot.position;
  }

  private async putRows(snapshot: TableSnapshot, keys: HashSet | null): Promise<void> {
    for (let page = await snapshot.next(); page.length > 0; page = await snapshot.next()) {
      const all = page.map((row) => this.recordOf(row));
      const rows = page.filter((_, i) => all[i]?.value);
      const records = all.filter((record): record is RecordInput => Boolean(record?.value));
      if (keys !== null) for (const { key } of records) keys.add(hashOf(key!));
      const stored = keys && (await this.target.entries.all(rows.map(({ key }) => key)));
      await this.append(
        stored ? records.filter((_, i) => !isSameRow(rows[i].value as string, stored.get(rows[i].key))) : records,
      );
      this.rowsRead += page.length;
      this.rowsKept += rows.length;
    }
  }

  private async deleteOthers(partition: number, keys: HashSet): Promise<void> {
    const { target, timestamp } = this;
    for await (const page of target.entries.keyPages(partition))
      await this.append(page.filter((key) => !keys.has(hashOf(key))).map((key) => ({ key, value: null, timestamp })));
  }

  private async append(records: readonly RecordInput[]): Promise<void> {
    const { target } = this;
    for (let i = 0; i < records.length;) {
      const batches: RecordInput[][] = [];
      for (let bytes = 0; i < records.length && (bytes === 0 || bytes + bytesOf(records[i]) <= BATCH_BYTES); i++) {
        bytes += bytesOf(records[i]);
        (batches[target.partitionOf(records[i].key)] ??= []).push(records[i]);
      }
      await Promise.all(batches.flatMap((batch, partition) => target.append(partition, batch)));
    }
    this.recordsAppended += records.length;
  }
}
