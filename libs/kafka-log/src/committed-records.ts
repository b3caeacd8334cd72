import { UNCHANGED_HEADER } from '#command-log';
import { openRecords, readBatches, recordsOf, type KafkaBatch, type KafkaRecord, type KafkaRecordCursor } from '#kafka';
import {
  CONTENT_TYPE_HEADER,
  JSON_TYPE,
  asGroupId,
  asLogTime,
  asOffset,
  asTerm,
  partitionOf,
  logTimeNow,
  type Clock,
  type Offset,
} from '#kernel';
import {
  BATCH_HEADER_BYTES,
  USER_HEADER,
  BatchBuilder,
  CLEAR,
  ControlKind,
  encodeControlBatch,
  encodeOp,
  stampBatch,
  storedHeaders,
  type BatchMemory,
  type RecordHeader,
  type RecordInput,
} from '#wire';
import { BRANCHES_HEADER } from './schemas/avro-branches.js';
import { SCHEMA_HEADERS, staysUnchanged, type ReadRecord } from './schemas/documents.js';
import { UNTIMED } from './topic-findings.js';
import type { KafkaTopic } from './topics.js';

/** Kafka's offsets start at 0, and Tideline's at 1, because 0 means "none". */
export const offsetOfKafka = (offset: number): Offset => asOffset(offset + 1);
export const kafkaOffsetOf = (offset: Offset): number => Math.max(0, offset - 1);

/** The end of the year 9999. A later timestamp, such as one in nanoseconds, becomes this one, which every reader can show. */
const TIMESTAMP_MAX = 253_402_300_799_999;
/** Kafka limits only the compressed size of a batch. */
const UNPACKED_BYTES_MAX = 256 * 1024 * 1024;
/** A Kafka batch is split into Tideline batches of about this size. */
const BATCH_BYTES_MAX = 512 * 1024;
const NO_GROUP = asGroupId(0);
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
  /** The leader epoch of the last batch; −1: none. */
  readonly leaderEpoch: number;
  /** Whether compaction has removed records before `nextOffset`. */
  readonly hasGaps: boolean;
}

/** Converts the Kafka batches of one partition, in order, to Tideline batches. A batch's term is its leader epoch plus one. */
export class CommittedRecords {
  private logTime = 0;
  private leaderEpoch = -1;
  /** False once a key was found in another partition than `partitionOf` gives. */
  private checksPlaces: boolean;

  constructor(
    private readonly clock: Clock,
    private readonly topic: Pick<KafkaTopic, 'leaders' | 'findings' | 'documents'> & {
      readonly settings: Pick<KafkaTopic['settings'], 'retentionMs'>;
    },
    private readonly partition: number,
  ) {
    this.checksPlaces = topic.leaders.length > 1;
  }

  /**
   * Converts the committed and the non-transactional records. Offsets without a record become gaps between batches. A trailing gap ends in
   * a control batch, so that a view reaches the end. @throws (rejects) TidelineError `bad-request` for damaged records
   */
  async take(fetched: FetchedRecords, from: Offset): Promise<CommittedBatches> {
    const { logTime, leaderEpoch } = this;
    try {
      return await this.convert(fetched, from);
    } catch (error) {
      // The records are fetched again, and must then get the log times that they have on a node which did not wait for a schema.
      this.logTime = logTime;
      this.leaderEpoch = leaderEpoch;
      throw error;
    }
  }

  private async convert({ records, abortedTransactions }: FetchedRecords, from: Offset): Promise<CommittedBatches> {
    const first = kafkaOffsetOf(from);
    const aborted = [...(abortedTransactions ?? [])].sort((a, b) => a.firstOffset - b.firstOffset);
    const dropped = new Set<number>();
    const made = new BatchRun(records?.length ?? 0);
    let next = first;
    let covered = first;
    let hasGaps = false;
    for (const batch of readBatches(records ?? NO_BYTES)) {
      if (batch.lastOffset < first) continue;
      this.leaderEpoch = batch.leaderEpoch;
      hasGaps ||= batch.baseOffset > next || batch.count <= batch.lastOffset - batch.baseOffset;
      while (aborted.length > 0 && aborted[0].firstOffset <= batch.lastOffset) dropped.add(aborted.shift()!.producerId);
      if (batch.isControl) {
        if (await endsAborted(batch)) dropped.delete(batch.producerId);
      } else if (!(batch.isTransactional && dropped.has(batch.producerId))) {
        covered = (await this.add(await openRecords(batch, UNPACKED_BYTES_MAX), first, made)) ?? covered;
      }
      next = Math.max(next, batch.lastOffset + 1);
    }
    if (next > covered) {
      const end = encodeControlBatch(ControlKind.TimeRecord, NO_BYTES, this.logTime);
      this.stamp(end, next - 1);
      made.append(end);
    }
    return { batches: made.bytes, nextOffset: offsetOfKafka(next), leaderEpoch: this.leaderEpoch, hasGaps };
  }

  /** Returns the offset after the last record; null: there was none to add. */
  private async add(cursor: KafkaRecordCursor, first: number, made: BatchRun): Promise<number | null> {
    let next: number | null = null;
    let begin = 0;
    const builder = new BatchBuilder(() => cursor.timestamp, BATCH_HEADER_BYTES, made);
    // Log time never decreases, so a time ahead of the clock would expire other entries early.
    const latest = Math.max(this.logTime, logTimeNow(this.clock));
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
      if (timestamp < 0) this.meetUntimed(cursor, latest);
      if (timestamp > this.logTime) this.logTime = Math.min(timestamp, latest);
      if (timestamp > latest) this.topic.findings.add('early-times');
      if (timestamp > TIMESTAMP_MAX) cursor.timestamp = TIMESTAMP_MAX;
      const { bytes, keyStart } = cursor;
      if (cursor.headerCount === 0 && staysUnchanged(bytes, keyStart, cursor.valueStart)) {
        if (keyStart >= 0) this.checkPlace(bytes, keyStart, cursor.keyEnd);
        builder.addPlaced(cursor);
      } else {
        const { record } = cursor;
        const loading = this.topic.documents.prepare(record);
        if (loading !== null) await loading;
        builder.add(this.converted(record));
      }
      next = offset + 1;
    }
    finish();
    return next;
  }

  /**
   * Gives a record without a timestamp the timestamp 0, wherever it is in its batch, so that readers can recognise it. Its entry expires as
   * if the record had arrived when this node read it.
   */
  private meetUntimed(cursor: KafkaRecordCursor, nowMs: number): void {
    const { findings, settings } = this.topic;
    cursor.timestamp = 0;
    findings.warn(UNTIMED, { partition: this.partition, offset: offsetOfKafka(cursor.offset) });
    if (settings.retentionMs === null) return;
    // Kafka does not tell when the record arrived. Counted from any time before now, its entry could expire while Kafka still has it.
    this.logTime = nowMs;
    findings.add('early-times');
  }

  private converted(record: KafkaRecord): RecordInput {
    const { documents, findings, leaders } = this.topic;
    const read = documents.read(record);
    // A decoded key is looked up by its text, but was partitioned by its encoded bytes.
    if (read.key !== null) this.checkPlace(read.key, 0, read.key.length);
    const warning = read.isTruncation === true && leaders.length > 1 ? PARTIAL_TRUNCATION : read.warning;
    if (warning !== undefined)
      findings.warn(warning, { partition: this.partition, offset: offsetOfKafka(record.offset) });
    return recordOf(record, read);
  }

  private checkPlace(bytes: Buffer, start: number, end: number): void {
    if (!this.checksPlaces || partitionOf(bytes, this.topic.leaders.length, start, end) === this.partition) return;
    this.checksPlaces = false;
    this.topic.findings.add('misplaced-keys');
  }

  private stamp(batch: Buffer, firstOffset: number): void {
    const logTime = asLogTime(this.logTime);
    const term = asTerm(this.leaderEpoch + 1);
    stampBatch(batch, { firstOffset: offsetOfKafka(firstOffset), term, logTime, group: NO_GROUP });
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

const CLEAR_OP = encodeOp(CLEAR, []);
const PARTIAL_TRUNCATION = {
  kind: 'with --kafka-topics, truncations remove only the rows of their own partition',
  detail: 'a table that is truncated needs a topic of one partition',
};

/** A record's author is known only in a Tideline cluster, so the user header is dropped. */
const NOT_COPIED: readonly string[] = [TYPE_HEADER, USER_HEADER, UNCHANGED_HEADER];
/** The producer's description of a value does not hold for the document. */
const NOT_COPIED_TO_DOCUMENTS: readonly string[] = [
  ...NOT_COPIED,
  CONTENT_TYPE_HEADER,
  BRANCHES_HEADER,
  ...Object.values(SCHEMA_HEADERS),
];

const recordOf = ({ headers, timestamp }: KafkaRecord, read: ReadRecord): RecordInput => {
  const { key, value, isDocument, isTruncation, unchanged, branches } = read;
  const type = headers.find(({ name }) => name === TYPE_HEADER)?.value?.toString();
  const dropped = isDocument ? NOT_COPIED_TO_DOCUMENTS : NOT_COPIED;
  const shown = storedHeaders(headers.filter(({ name }) => !dropped.includes(name)));
  if (isDocument) shown.push(JSON_HEADER);
  if (branches !== undefined) shown.push({ name: BRANCHES_HEADER, value: branches });
  if (unchanged !== undefined) shown.push({ name: UNCHANGED_HEADER, value: Buffer.from(JSON.stringify(unchanged)) });
  return {
    key,
    value,
    headers: shown,
    timestamp,
    ...(type !== undefined && { type }),
    ...(isTruncation === true && { op: CLEAR_OP }),
  };
};
