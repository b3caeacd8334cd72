import { wordsOf, type Offset } from '#kernel';
import { BatchWriter, type RangeSource } from '#kafka';
import { RecordCursor, batchIsControl, forEachBatch } from '#wire';
import { ShownHeaders, addShown } from './records.js';

/** The size of keys and values at which a batch for consumers ends. It is that of Java's producers, which consumers' limits allow for. */
const BATCH_BYTES = 16 * 1024;

/** One of Kafka's record batches. */
export interface FetchedBatch {
  readonly bytes: Buffer;
  readonly firstOffset: number;
  readonly lastOffset: number;
}

/** Converts the records of a page of the log, from an offset on, to Kafka's batches. A plain record is copied without an object. */
export const fetchedBatches = (
  page: Buffer,
  from: Offset,
  { isAppendTime }: { readonly isAppendTime: boolean },
): FetchedBatch[] => {
  let converter: PageConverter | undefined;
  forEachBatch(page, (at) => {
    if (!batchIsControl(page, at)) (converter ??= new PageConverter(page, isAppendTime)).addBatch(at, from);
  });
  return converter?.finish() ?? [];
};

class PageConverter implements RangeSource {
  readonly words: DataView;
  private readonly batches: FetchedBatch[] = [];
  private readonly cursor = new RecordCursor({ passesBadTimestamps: true });
  private readonly headers = new ShownHeaders();
  private readonly writer: BatchWriter;
  /** The size of the keys and values in the unfinished batch. */
  private batchBytes = 0;

  constructor(
    readonly bytes: Buffer,
    private readonly isAppendTime: boolean,
  ) {
    this.words = wordsOf(bytes);
    // Kafka's form of a record is about five bytes longer.
    this.writer = new BatchWriter(bytes.length + (bytes.length >> 4));
  }

  addBatch(at: number, from: Offset): void {
    const { cursor, writer, headers, isAppendTime } = this;
    for (cursor.reset(this.bytes, at); cursor.next();) {
      if (cursor.offset < from) continue;
      const size = cursor.keyEnd - cursor.keyStart + cursor.valueEnd - cursor.valueStart + 1;
      if (this.batchBytes + size > BATCH_BYTES) this.finish();
      this.batchBytes += size;
      if (isAppendTime) cursor.timestamp = cursor.logTime;
      addShown(writer, this, cursor, headers);
    }
    // A batch has one append time.
    if (isAppendTime) this.finish();
  }

  /** Ends the unfinished batch, and returns all batches so far. */
  finish(): FetchedBatch[] {
    const { writer, batches, isAppendTime } = this;
    const { firstOffset, lastOffset } = writer;
    if (writer.count > 0) batches.push({ bytes: writer.finish({ isAppendTime }), firstOffset, lastOffset });
    this.batchBytes = 0;
    return batches;
  }
}
