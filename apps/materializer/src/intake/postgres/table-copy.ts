import { TidelineError, exactJson, exactText, type TableSnapshot } from '#kernel';
import { HashSet, hashOf } from '#views';
import type { RecordInput } from '#wire';
import { BATCH_BYTES, bytesOf } from '../intake-target.js';
import { placeBefore, recordOf, type PostgresTarget } from './postgres-target.js';

/** A completed row has its JSON columns without the source's spaces. */
const isSameRow = (one: string, other: string | null | undefined): boolean =>
  one === other || (typeof other === 'string' && exactText(exactJson(one)) === exactText(exactJson(other)));

/**
 * Makes a topic equal to a snapshot of its table, and appends only the differences. It holds one page of rows. If the topic has entries,
 * it also holds a hash of each row's key, by which it finds the entries to delete.
 */
export class TableCopy {
  rowsRead = 0;
  recordsAppended = 0;

  constructor(
    private readonly target: PostgresTarget,
    private readonly timestamp: number,
  ) {}

  /** @throws (rejects) TidelineError `record-too-large` for a row that no topic takes, and the errors of the snapshot, the view and the log */
  async run(takeSnapshot: () => Promise<TableSnapshot>): Promise<number> {
    const { entries, topic } = this.target;
    const partitions = Array.from({ length: topic.partitions }, (_, partition) => partition);
    const firstKeys = await Promise.all(partitions.map((partition) => entries.keysAfter(partition, null, 1)));
    const keys = firstKeys.flat().length === 0 ? null : new HashSet();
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
    const { target, timestamp } = this;
    for (let rows = await snapshot.next(); rows.length > 0; rows = await snapshot.next()) {
      const records = rows.map((row) => recordOf(row, timestamp));
      for (const record of records) {
        const problem = target.problemOf(record);
        if (problem !== null) throw new TidelineError('record-too-large', problem);
        keys?.add(hashOf(record.key!));
      }
      const stored = keys && (await target.entries.all(rows.map(({ key }) => key)));
      await this.append(
        stored ? records.filter((_, i) => !isSameRow(rows[i].value, stored.get(rows[i].key))) : records,
      );
      this.rowsRead += rows.length;
    }
  }

  private async deleteOthers(partition: number, keys: HashSet): Promise<void> {
    const { target, timestamp } = this;
    let page = await target.entries.keysAfter(partition, null);
    for (; page.length > 0; page = await target.entries.keysAfter(partition, page.at(-1)!))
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
