import { openRecords, readBatches, recordsOf, type KafkaBatch, type KafkaRecord, type KafkaRecordCursor } from '#kafka';
import {
  CONTENT_TYPE_HEADER,
  JSON_TYPE,
  asGroupId,
  asLogTime,
  asOffset,
  asTerm,
  partitionOf,
  type Clock,
  type Offset,
} from '#kernel';
import {
  BATCH_HEADER_BYTES,
  USER_HEADER,
  BatchBuilder,
  ControlKind,
  encodeControlBatch,
  stampBatch,
  type BatchMemory,
  type RecordHeader,
  type RecordInput,
} from '#wire';
import { staysUnchanged, type Documents, type KeyAndValue } from './schemas/documents.js';

/** Kafka's offsets start at 0, and Tideline's at 1, because 0 means "none". */
export const offsetOfKafka = (offset: number): Offset => asOffset(offset + 1);
export const kafkaOffsetOf = (offset: Offset): number => Math.max(0, offset - 1);

/** Furthest that a timestamp may move log time ahead of the clock. Log time never decreases, so a far one would expire every entry. */
const AHEAD_MS_MAX = 3_600_000;
/** A Kafka batch is split into Tideline batches of about this size. */
const BATCH_BYTES_MAX = 512 * 1024;
const NO_GROUP = asGroupId(0);
const NO_TERM = asTerm(0);
const NO_BYTES = Buffer.alloc(0);
/** The key of a control record is int16 version, int16 type. */
const CONTROL_TYPE_AT = 2;
const ABORT = 0;

interface AbortedTransaction {
  readonly producerId: number;
  readonly firstOffset: number;
}

/** The answer of a broker for one partition. */
export interface FetchedRecords {
  readonly records: Buffer | null;
  readonly abortedTransactions: readonly AbortedTransaction[] | null;
}

export interface CommittedBatches {
  readonly batches: Buffer;
  readonly nextOffset: Offset;
}

/** Converts the Kafka batches of one partition, in order, to Tideline batches. */
export class CommittedRecords {
  private logTime = 0;
  /** True once a key was found in another partition than `partitionOf` gives. */
  hasMisplacedKeys = false;

  constructor(
    private readonly clock: Clock,
    private readonly documents: Documents,
    private readonly place: { readonly partition: number; readonly partitions: number },
  ) {}

  /**
   * Converts the committed and the non-transactional records. Offsets without a record become gaps between batches. A trailing gap ends in
   * a control batch, so that a view reaches the end. @throws (rejects) TidelineError `bad-request` for damaged records
   */
  async take({ records, abortedTransactions }: FetchedRecords, from: Offset): Promise<CommittedBatches> {
    const first = kafkaOffsetOf(from);
    const aborted = [...(abortedTransactions ?? [])].sort((a, b) => a.firstOffset - b.firstOffset);
    const dropped = new Set<number>();
    const made = new BatchRun(records?.length ?? 0);
    let next = first;
    let covered = first;
    for (const batch of readBatches(records ?? NO_BYTES)) {
      while (aborted.length > 0 && aborted[0].firstOffset <= batch.lastOffset) dropped.add(aborted.shift()!.producerId);
      if (batch.isControl) {
        if (await endsAborted(batch)) dropped.delete(batch.producerId);
      } else if (batch.lastOffset >= first && !(batch.isTransactional && dropped.has(batch.producerId))) {
        if (this.documents.needsSchemas) await this.documents.prepare(await recordsOf(batch));
        covered = this.add(await openRecords(batch), first, made) ?? covered;
      }
      next = Math.max(next, batch.lastOffset + 1);
    }
    if (next > covered) {
      const end = encodeControlBatch(ControlKind.TimeRecord, NO_BYTES, this.logTime);
      this.stamp(end, next - 1);
      made.append(end);
    }
    return { batches: made.bytes, nextOffset: offsetOfKafka(next) };
  }

  /** Returns the offset after the last record; null: there was none to add. */
  private add(cursor: KafkaRecordCursor, first: number, made: BatchRun): number | null {
    let next: number | null = null;
    let begin = 0;
    const builder = new BatchBuilder(() => Math.max(0, cursor.timestamp), BATCH_HEADER_BYTES, made);
    const latest = this.clock.wallMs() + AHEAD_MS_MAX;
    const finish = (): void => {
      if (builder.recordCount > 0) this.stamp(builder.finish(), begin);
    };
    while (cursor.next()) {
      const { offset, timestamp } = cursor;
      if (offset < first) continue;
      if (offset !== next || builder.byteLength > BATCH_BYTES_MAX) {
        finish();
        begin = offset;
      }
      if (timestamp > this.logTime) this.logTime = Math.min(timestamp, latest);
      this.addRecord(cursor, builder);
      next = offset + 1;
    }
    finish();
    return next;
  }

  private addRecord(cursor: KafkaRecordCursor, builder: BatchBuilder): void {
    const { bytes, keyStart, keyEnd } = cursor;
    if (cursor.headerCount === 0 && staysUnchanged(bytes, keyStart) && staysUnchanged(bytes, cursor.valueStart)) {
      if (keyStart >= 0) this.checkPlace(bytes, keyStart, keyEnd);
      builder.addPlaced(cursor);
      return;
    }
    const { record } = cursor;
    const read = this.documents.read(record);
    // A decoded key is looked up by its text, but was partitioned by its encoded bytes.
    if (read.key !== null) this.checkPlace(read.key, 0, read.key.length);
    builder.add(recordOf(record, read));
  }

  private checkPlace(bytes: Buffer, start: number, end: number): void {
    const { partition, partitions } = this.place;
    if (partitions === 1 || this.hasMisplacedKeys) return;
    this.hasMisplacedKeys = partitionOf(bytes, partitions, start, end) !== partition;
  }

  private stamp(batch: Buffer, firstOffset: number): void {
    const logTime = asLogTime(this.logTime);
    stampBatch(batch, { firstOffset: offsetOfKafka(firstOffset), term: NO_TERM, logTime, group: NO_GROUP });
  }
}

/** Room for a few Tideline batch headers, which are longer than Kafka's. */
const SPARE_BYTES = 1024;

/** Batches that are built one after the other in one buffer, so that they need not be joined. */
class BatchRun implements BatchMemory {
  private memory: Buffer;
  private length = 0;

  /** `bytes` is the expected size. The buffer grows beyond it if needed. */
  constructor(bytes: number) {
    this.memory = Buffer.allocUnsafe(bytes + (bytes >> 5) + SPARE_BYTES);
  }

  get bytes(): Buffer {
    return this.memory.subarray(0, this.length);
  }

  /** Returns all free space, so that a batch is moved only when the buffer must grow. */
  take(bytes: number): Buffer {
    const needed = this.length + bytes;
    if (needed > this.memory.length) {
      const larger = Buffer.allocUnsafe(Math.max(2 * this.memory.length, needed));
      this.memory.copy(larger, 0, 0, this.length);
      this.memory = larger;
    }
    return this.memory.subarray(this.length);
  }

  give(): void {}

  batchIn(memory: Buffer, length: number): Buffer {
    this.length += length;
    return memory.subarray(0, length);
  }

  append(batch: Buffer): void {
    this.batchIn(this.take(batch.length), batch.copy(this.take(batch.length)));
  }
}

const endsAborted = async (batch: KafkaBatch): Promise<boolean> => {
  const [marker] = await recordsOf(batch);
  return marker?.key?.readInt16BE(CONTROL_TYPE_AT) === ABORT;
};

/** The header that carries an event's type, for projections. */
export const TYPE_HEADER = 'tideline-type';

const JSON_HEADER: RecordHeader = { name: CONTENT_TYPE_HEADER, value: Buffer.from(JSON_TYPE) };

const recordOf = ({ headers, timestamp }: KafkaRecord, { key, value, isDocument }: KeyAndValue): RecordInput => {
  const record: RecordInput = timestamp >= 0 ? { key, value, timestamp } : { key, value };
  if (headers.length === 0) return isDocument ? { ...record, headers: [JSON_HEADER] } : record;
  const type = headers.find(({ name }) => name === TYPE_HEADER)?.value?.toString();
  // A record's author is known only in a Tideline cluster, so the user header is dropped.
  const others = headers.filter(({ name }) => name !== TYPE_HEADER && name !== USER_HEADER);
  const shown = others.map(headerOf);
  if (isDocument) shown.push(JSON_HEADER);
  return { ...record, headers: shown, ...(type !== undefined && { type }) };
};

const headerOf = ({ name, value }: { readonly name: string; readonly value: Buffer | null }): RecordHeader => ({
  name,
  value: value ?? NO_BYTES,
});
