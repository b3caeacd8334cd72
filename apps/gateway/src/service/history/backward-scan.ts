import { asOffset, type Offset } from '#kernel';
import {
  CLEAR,
  RecordCursor,
  batchFirstOffset,
  batchIsControl,
  batchLastOffset,
  batchLogTime,
  encodeOp,
  forEachBatch,
  type LogRecord,
  type RecordForm,
} from '#wire';
import type { Target } from '#command-log';
import type { OutcomeLog, RawOption } from '../records/outcome-log.js';
import { newLogStart } from '../records/record-reader.js';

const CLEAR_OP = encodeOp(CLEAR, []);

export interface RecordFilter extends RawOption {
  /** Bytes that every matching record contains, used to skip other records quickly; null if none are known. */
  readonly bytes: Buffer | null;
  wants(record: RecordCursor): boolean;
  /** Records that clear a view match, too, although they have no key. */
  readonly clears?: true;
  /** Takes precedence over `raw`. */
  readonly form?: RecordForm;
}

const FETCH_BYTES = 256 * 1024;
/** The size of the first window, in offsets. */
const WINDOW_MIN = 16;
const WINDOW_MAX = 1024 * 1024;
/** A window of fewer bytes is followed by a larger one. */
const WINDOW_BYTES_WANTED = 512 * 1024;
/** A window of more bytes is abandoned and retried with a smaller size. */
const WINDOW_BYTES_MAX = 4 * 1024 * 1024;

/** Reads the records of one partition, newest first. A log can only be read forwards, so the scan steps back in windows of offsets. */
export class BackwardScan {
  private window = WINDOW_MIN;
  /** Log time of the oldest batch read so far. No unread record is newer. */
  time = Number.POSITIVE_INFINITY;
  /** The log's first offset at the last read; 0 before the first read. */
  logStartOffset = asOffset(0);

  /** The scan covers `first` (inclusive) to `before` (exclusive). `before` decreases as the scan proceeds. */
  constructor(
    private readonly log: Pick<OutcomeLog, 'fetch'>,
    private readonly target: Target,
    public first: Offset,
    public before: Offset,
  ) {}

  get done(): boolean {
    return this.before <= this.first;
  }

  /** Returns copies of at most `max` matching records of the next window, newest first. The result may be empty. */
  async next(filter: RecordFilter, max: number): Promise<LogRecord[]> {
    while (!this.done) {
      const found = await this.readWindow(filter, max);
      if (found !== null) return found.reverse();
    }
    return [];
  }

  /** Returns null if the window must be retried, because it was too large or the log was trimmed meanwhile. */
  private async readWindow(filter: RecordFilter, max: number): Promise<LogRecord[] | null> {
    const { before } = this;
    const start = asOffset(Math.max(this.first, before - this.window));
    let found: LogRecord[] = [];
    let firstRead = start;
    let time = this.time;
    let bytes = 0;
    for (let from = start; from < before;) {
      let batches: Buffer;
      let next: Offset;
      try {
        const page = await this.log.fetch(this.target, from, {
          maxBytes: FETCH_BYTES,
          maxWaitMs: 0,
          isCommitted: true,
          raw: filter.raw,
          form: filter.form,
        });
        ({ batches, nextOffset: next } = page);
        this.logStartOffset = page.logStartOffset;
      } catch (error) {
        const moved = newLogStart(error, from);
        if (moved === null) throw error;
        this.first = this.logStartOffset = moved;
        return null;
      }
      if (next <= from) break;
      bytes += batches.length;
      if (bytes > WINDOW_BYTES_MAX && this.window > 1) {
        this.window = Math.max(1, Math.floor(this.window / 16));
        return null;
      }
      if (from === start && batches.length > 0) {
        // The first batch may begin before the window. It is already fetched, so all of it is scanned.
        firstRead = asOffset(Math.max(this.first, Math.min(start, batchFirstOffset(batches))));
        time = batchLogTime(batches);
      }
      collect(batches, { first: firstRead, before, filter }, found);
      if (found.length > 2 * max) found = found.slice(-max);
      from = next;
    }
    if (bytes < WINDOW_BYTES_WANTED) this.window = Math.min(WINDOW_MAX, this.window * 4);
    const kept = found.slice(-max);
    // Matches beyond `max` are scanned again by the next call.
    const [last] = found.length < max ? [] : kept;
    this.before = last?.offset ?? firstRead;
    this.time = last?.logTime ?? time;
    return kept;
  }
}

const collect = (
  batches: Buffer,
  { first, before, filter }: { readonly first: Offset; readonly before: Offset; readonly filter: RecordFilter },
  found: LogRecord[],
): void => {
  const cursor = new RecordCursor({ passesBadTimestamps: true });
  const { bytes } = filter;
  /** The position of the next occurrence of `bytes`. */
  let hit = bytes === null ? 0 : batches.indexOf(bytes);
  let clear = filter.clears ? batches.indexOf(CLEAR_OP) : -1;
  forEachBatch(batches, (at, length) => {
    const mayClear = clear >= 0 && clear < at + length;
    if (mayClear) clear = batches.indexOf(CLEAR_OP, at + length);
    if (!mayClear && (hit < 0 || (bytes !== null && hit >= at + length))) return;
    if (batchIsControl(batches, at) || batchLastOffset(batches, at) < first) return;
    cursor.reset(batches, at);
    while (cursor.next()) {
      const { offset } = cursor;
      if (offset < first || offset >= before) continue;
      if (mayClear && cursor.keyStart < 0 && cursor.op?.equals(CLEAR_OP)) {
        found.push(copyOf(cursor));
        continue;
      }
      if (bytes !== null) {
        if (hit >= 0 && hit < cursor.recordStart) hit = batches.indexOf(bytes, cursor.recordStart);
        if (hit < 0 || hit >= cursor.recordEnd) continue;
      }
      if (filter.wants(cursor)) found.push(copyOf(cursor));
    }
  });
};

/** Copies a record, since the fetched bytes around it would be kept with it. */
const copyOf = (cursor: RecordCursor): LogRecord => {
  const record = cursor.toRecord();
  const { key, value, headers, op } = record;
  return {
    ...record,
    key: key && Buffer.from(key),
    value: value && Buffer.from(value),
    headers: headers.map((header) => ({ name: header.name, value: Buffer.from(header.value) })),
    op: op && Buffer.from(op),
  };
};
