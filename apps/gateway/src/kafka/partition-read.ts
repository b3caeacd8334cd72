import { asOffset, type Offset } from '#kernel';
import { writeBatch, type KafkaRecord } from '#kafka';
import type { Target } from '#command-log';
import { batchIsControl, decodeRecords, forEachBatch } from '#wire';
import type { User } from '../access/user.js';
import { newLogStart, type RecordReader } from '../service/record-reader.js';
import { KafkaError, errorNumberOf } from './errors.js';
import type { EmptyRanges } from './empty-ranges.js';
import { toKafka } from './records.js';

/** Reads one partition for one request, and holds the records found so far. */
export class PartitionRead {
  errorCode: number = KafkaError.none;
  records: Buffer | null = null;
  /** At the end of the log, this is the offset after the last record, because clients compute their lag from it. */
  highWatermark = -1;
  logStartOffset = -1;
  /** The next offset to read. It skips Raft's own entries. */
  next: Offset;
  private readonly partition: string;

  constructor(
    private readonly user: User,
    readonly target: Target,
    private readonly fetchOffset: number,
    private readonly emptyRanges: EmptyRanges,
  ) {
    this.partition = `${target.id ?? target.topic}/${target.partition}`;
    this.next = emptyRanges.skipFrom(this.partition, asOffset(Math.max(1, fetchOffset)));
  }

  get isDone(): boolean {
    return this.records !== null || this.errorCode !== KafkaError.none;
  }

  get bytes(): number {
    return this.records?.length ?? 0;
  }

  /** Reads the available records without waiting. */
  async run(reader: RecordReader, maxBytes: number): Promise<void> {
    try {
      while (!this.isDone) if (await this.readPage(reader, maxBytes)) return;
    } catch (error) {
      const moved = this.fetchOffset === 0 ? newLogStart(error, this.next) : null;
      if (moved === null) this.errorCode = errorNumberOf(error);
      else {
        this.next = moved;
        await this.run(reader, maxBytes);
      }
    }
  }

  /** Returns whether the end of the log is reached. */
  private async readPage(reader: RecordReader, maxBytes: number): Promise<boolean> {
    const from = this.next;
    const page = await reader.fetch(this.user, this.target, from, { maxBytes, maxWaitMs: 0 });
    const records: KafkaRecord[] = [];
    forEachBatch(page.batches, (at) => {
      if (batchIsControl(page.batches, at)) return;
      for (const record of decodeRecords(page.batches, at)) if (record.offset >= from) records.push(toKafka(record));
    });
    const isAtEnd = page.nextOffset > page.commitOffset || page.nextOffset <= from;
    const last = records.at(-1);
    this.next = asOffset(Math.max(from, page.nextOffset));
    this.logStartOffset = page.logStartOffset;
    if (isAtEnd) this.highWatermark = last === undefined ? this.fetchOffset : last.offset + 1;
    else this.highWatermark = page.commitOffset + 1;
    if (last !== undefined) this.records = writeBatch({ records });
    const quietFrom = last === undefined ? from : asOffset(last.offset + 1);
    if (this.next > quietFrom) this.emptyRanges.add(this.partition, { from: quietFrom, next: this.next });
    return isAtEnd;
  }
}
