import {
  HEADER_BYTES_MAX,
  KEY_BYTES_MAX,
  REQUEST_BYTES_MAX,
  recordTooLarge,
  TidelineError,
  asLogTime,
  asOffset,
  type LogTime,
  type Offset,
} from '#kernel';
import {
  BATCH_HEADER_BYTES,
  BatchFlag,
  OUTCOME_HEADER,
  RecordAttribute,
  batchCreateTime,
  batchFirstOffset,
  batchFlags,
  batchIsControl,
  batchLength,
  batchLogTime,
  batchRecordCount,
  forEachBatch,
  type LogRecord,
  type RecordHeader,
  type RecordInput,
  type RecordOutcome,
} from './record-batch-v1.js';

/** log time + TTL must stay a safe integer: 2^52 ms is 142,000 years. */
export const TTL_MS_MAX = 2 ** 52;
/** The shortest record is one length byte and the attributes. */
const RECORD_BYTES_MIN = 2;

const NO_HEADERS: readonly RecordHeader[] = [];

const malformed = (message: string): never => {
  throw new TidelineError('malformed-batch', message);
};

interface ByteRange {
  readonly start: number;
  readonly end: number;
}

/**
 * Walks the records of a batch without allocating per record: fields are positions in `bytes`, −1 where absent.
 * The one parser of records; see record-batch-v1.ts for the grammar. Reusable for any number of batches.
 *
 *     cursor.reset(batch);
 *     while (cursor.next()) table.set(cursor.bytes, cursor.keyStart, cursor.keyEnd, …);
 */
export class RecordCursor {
  bytes: Buffer = Buffer.alloc(0);
  /** Where the batch begins in `bytes`. */
  batchStart = 0;
  /** The index of the current record within its batch, from 0; −1 before the first `next()`. */
  index = -1;
  recordCount = 0;
  logTime: LogTime = asLogTime(0);
  attributes = 0;
  timestamp = 0;
  /** −1 if the record has no TTL. */
  ttlMs = -1;
  /** Bounds of the whole record, without its length prefix. */
  recordStart = 0;
  recordEnd = 0;
  keyStart = -1;
  keyEnd = -1;
  typeStart = -1;
  typeEnd = -1;
  opStart = -1;
  opEnd = -1;
  valueStart = -1;
  valueEnd = -1;
  headerCount = 0;
  headersStart = -1;

  private firstOffset = 0;
  private createTime = 0;
  private position = 0;
  private end = 0;
  /** A view asks for a record's type several times, and comparing it costs less than decoding it. */
  private lastType = '';

  /**
   * 0.2.0 stored timestamps of Kafka's producers that are too large to be read. Readers pass them, and see the log time instead. Views must
   * not, because their hosts have treated the rest of such a batch as malformed.
   */
  constructor(private readonly options: { readonly passesBadTimestamps?: boolean } = {}) {}

  /**
   * Moves before the first record of the batch at `at`; a control batch has none.
   * @throws TidelineError `malformed-batch` | `unsupported-version`
   */
  reset(bytes: Uint8Array, at = 0): this {
    this.bytes = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.batchStart = at;
    this.index = -1;
    this.firstOffset = batchFirstOffset(bytes, at);
    this.logTime = batchLogTime(bytes, at);
    this.createTime = batchCreateTime(bytes, at);
    this.position = at + BATCH_HEADER_BYTES;
    this.end = at + batchLength(bytes, at);
    if (this.end > bytes.length || this.end < this.position) malformed('the batch is cut off');
    if ((batchFlags(bytes, at) & ~BatchFlag.Control) !== 0) {
      throw new TidelineError('unsupported-version', `record batch flags ${batchFlags(bytes, at)}`);
    }
    this.recordCount = batchIsControl(bytes, at) ? 0 : batchRecordCount(bytes, at);
    if (this.recordCount * RECORD_BYTES_MIN > this.end - this.position) malformed('more records than bytes for them');
    if (this.recordCount === 0) this.position = this.end;
    return this;
  }

  /** Where the next record begins. */
  get nextStart(): number {
    return this.position;
  }

  /** Moves to a record of the present batch that was read before. `start` was `nextStart` then. */
  moveTo(index: number, start: number): void {
    this.index = index - 1;
    this.position = start;
    this.next();
  }

  /** Moves to the next record; returns false after the last. @throws TidelineError `malformed-batch` */
  next(): boolean {
    if (this.index + 1 >= this.recordCount) {
      if (this.position !== this.end) malformed(`${this.end - this.position} bytes after the last record`);
      return false;
    }
    this.index++;
    const length = this.varint(this.end);
    const start = this.position;
    const recordEnd = start + length;
    if (length === 0 || recordEnd > this.end) malformed(`record ${this.index} runs past the batch`);
    this.recordStart = start;
    this.recordEnd = recordEnd;
    const attributes = this.bytes[start];
    this.attributes = attributes;
    this.position = start + 1;
    if (attributes & 0x80) malformed(`record ${this.index} has unknown attributes`);
    if (attributes & RecordAttribute.Timestamp) this.readTimestamp(recordEnd);
    else this.timestamp = this.createTime;
    if (attributes & RecordAttribute.Ttl) {
      this.ttlMs = this.varint(recordEnd);
      if (this.ttlMs > TTL_MS_MAX) malformed(`record ${this.index} has a TTL out of range`);
    } else this.ttlMs = -1;
    if (attributes & RecordAttribute.Key) {
      this.keyEnd = this.skipPrefixed(recordEnd);
      this.keyStart = this.fieldStart;
    } else this.keyStart = this.keyEnd = -1;
    if (attributes & RecordAttribute.Type) {
      this.typeEnd = this.skipPrefixed(recordEnd);
      this.typeStart = this.fieldStart;
    } else this.typeStart = this.typeEnd = -1;
    if (attributes & RecordAttribute.Op) {
      this.opEnd = this.skipPrefixed(recordEnd);
      this.opStart = this.fieldStart;
    } else this.opStart = this.opEnd = -1;
    if (attributes & RecordAttribute.Value) {
      this.valueEnd = this.skipPrefixed(recordEnd);
      this.valueStart = this.fieldStart;
    } else this.valueStart = this.valueEnd = -1;
    if (attributes & RecordAttribute.Headers) {
      this.headerCount = this.varint(recordEnd);
      this.headersStart = this.position;
      if (this.headerCount > length) malformed(`record ${this.index} has too many headers`);
      for (let i = this.headerCount * 2; i > 0; i--) this.skipPrefixed(recordEnd);
    } else {
      this.headerCount = 0;
      this.headersStart = -1;
    }
    if (this.position !== recordEnd) malformed(`record ${this.index} does not end where its length says`);
    return true;
  }

  private readTimestamp(recordEnd: number): void {
    const start = this.position;
    try {
      const delta = this.varint(recordEnd);
      this.timestamp = this.createTime + (delta % 2 === 0 ? delta / 2 : -(delta + 1) / 2);
      if (!Number.isSafeInteger(this.timestamp)) malformed(`record ${this.index} has a timestamp out of range`);
    } catch (error) {
      if (this.options.passesBadTimestamps !== true) throw error;
      let last = start;
      while (last < recordEnd && this.bytes[last] >= 0x80) last++;
      this.position = last + 1;
      this.timestamp = this.logTime;
    }
  }

  private fieldStart = 0;

  /** Skips a length-prefixed field. Stores its start in `fieldStart` and returns its end. */
  private skipPrefixed(end: number): number {
    const length = this.varint(end);
    const start = this.position;
    if (length > end - start) malformed(`a field of record ${this.index} runs past the record`);
    this.fieldStart = start;
    this.position = start + length;
    return this.position;
  }

  private varint(end: number): number {
    const at = this.position;
    if (at < end) {
      const byte = this.bytes[at];
      if (byte < 0x80) {
        this.position = at + 1;
        return byte;
      }
    }
    return this.longVarint(end);
  }

  private longVarint(end: number): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 8; i++) {
      if (this.position >= end) malformed(`record ${this.index} is cut off`);
      const byte = this.bytes[this.position++];
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (!Number.isSafeInteger(value)) malformed(`record ${this.index} has a number out of range`);
        return value;
      }
      scale *= 128;
    }
    return malformed(`record ${this.index} has a number that does not end`);
  }

  get offset(): Offset {
    return asOffset(this.firstOffset + this.index);
  }

  /** `key`, `value` and `op` create a view into the batch on each call. */
  get key(): Buffer | null {
    return this.keyStart < 0 ? null : this.bytes.subarray(this.keyStart, this.keyEnd);
  }

  get value(): Buffer | null {
    return this.valueStart < 0 ? null : this.bytes.subarray(this.valueStart, this.valueEnd);
  }

  get op(): Buffer | undefined {
    return this.opStart < 0 ? undefined : this.bytes.subarray(this.opStart, this.opEnd);
  }

  get type(): string | undefined {
    const { bytes, typeStart, typeEnd, lastType } = this;
    if (typeStart < 0) return undefined;
    let isSame = typeEnd - typeStart === lastType.length;
    for (let at = typeStart; isSame && at < typeEnd; at++)
      isSame = bytes[at] < 0x80 && bytes[at] === lastType.charCodeAt(at - typeStart);
    return isSame ? lastType : (this.lastType = bytes.toString('utf8', typeStart, typeEnd));
  }

  countHeaders(name: Uint8Array): number {
    let count = 0;
    this.position = this.headersStart;
    for (let i = 0; i < this.headerCount; i++) {
      const end = this.skipPrefixed(this.recordEnd);
      const start = this.fieldStart;
      if (end - start === name.length && this.bytes.compare(name, 0, name.length, start, end) === 0) count++;
      this.skipPrefixed(this.recordEnd);
    }
    return count; // The walk ends at recordEnd, where `next()` continues.
  }

  /** Calls `visit` with the byte ranges of each header's name and value. */
  visitHeaders(visit: (name: ByteRange, value: ByteRange) => void): void {
    this.position = this.headersStart;
    for (let i = 0; i < this.headerCount; i++) {
      const nameEnd = this.skipPrefixed(this.recordEnd);
      const name = { start: this.fieldStart, end: nameEnd };
      const valueEnd = this.skipPrefixed(this.recordEnd);
      visit(name, { start: this.fieldStart, end: valueEnd });
    } // The walk ends at recordEnd, where `next()` continues.
  }

  /** Stores four numbers for each header in `ranges`: the start and end of its name, and of its value. */
  placeHeaders(ranges: number[]): void {
    this.position = this.headersStart;
    for (let i = 0; i < 4 * this.headerCount; i += 2) {
      const end = this.skipPrefixed(this.recordEnd);
      ranges[i] = this.fieldStart;
      ranges[i + 1] = end;
    } // The walk ends at recordEnd, where `next()` continues.
  }

  get headers(): readonly RecordHeader[] {
    if (this.headerCount === 0) return NO_HEADERS;
    const list: RecordHeader[] = [];
    this.position = this.headersStart;
    for (let i = 0; i < this.headerCount; i++) {
      const nameEnd = this.skipPrefixed(this.recordEnd);
      const name = this.bytes.toString('utf8', this.fieldStart, nameEnd);
      const valueEnd = this.skipPrefixed(this.recordEnd);
      list.push({ name, value: this.bytes.subarray(this.fieldStart, valueEnd) });
    }
    return list; // The walk ends at recordEnd, where `next()` continues.
  }

  /** Returns the record as its producer gave it: in a batch with the same create time, it encodes to the same bytes. */
  toInput(): RecordInput & Partial<Pick<LogRecord, 'op' | 'value'>> {
    const { key, value, headers, ttlMs, type, op, timestamp } = this;
    const hasTimestamp = (this.attributes & RecordAttribute.Timestamp) !== 0;
    return { key, value, headers, type, op, ...(ttlMs >= 0 && { ttlMs }), ...(hasTimestamp && { timestamp }) };
  }

  /** Returns the record as a consumer sees it. */
  toRecord(): LogRecord {
    const { headers } = this;
    const record = {
      offset: this.offset,
      timestamp: this.timestamp,
      logTime: this.logTime,
      key: this.key,
      value: this.value,
      headers,
      ttlMs: this.ttlMs < 0 ? undefined : this.ttlMs,
      type: this.type,
      op: this.op,
    };
    const outcome = headers.length === 0 ? undefined : outcomeOf(headers[headers.length - 1]);
    return outcome === undefined ? record : { ...record, outcome };
  }
}

const OUTCOMES: readonly RecordOutcome[] = ['applied', 'rejected', 'unknown'];

const outcomeOf = ({ name, value }: RecordHeader): RecordOutcome | undefined =>
  name === OUTCOME_HEADER ? OUTCOMES.find((outcome) => outcome === value.toString()) : undefined;

/**
 * The records of one batch that starts at `at`; none for a control batch. Does not check the checksums.
 * @throws TidelineError `malformed-batch` | `unsupported-version`
 */
export const decodeRecords = (bytes: Uint8Array, at = 0): LogRecord[] => {
  const cursor = new RecordCursor({ passesBadTimestamps: true }).reset(bytes, at);
  const records: LogRecord[] = [];
  while (cursor.next()) records.push(cursor.toRecord());
  return records;
};

/** Lazily decodes whole batches, and yields each batch's records from offset `from` on, with the fields of `added`. */
export function* decodeFrom<Added>(
  batches: Uint8Array,
  from: number,
  added: Added,
): Generator<(LogRecord & Added)[], void, undefined> {
  const starts: number[] = [];
  forEachBatch(batches, (at) => starts.push(at));
  for (const at of starts) {
    const records = decodeRecords(batches, at).filter(({ offset }) => offset >= from);
    yield records.map((record) => Object.assign(record, added));
  }
}

export interface RecordLimits {
  readonly keyBytesMax: number;
  readonly recordBytesMax: number;
  /** The most bytes that the names and values of one record's headers have together. */
  readonly headerBytesMax: number;
}

/** The limits where no option is known. A record then has the highest limit that `--record-bytes-max` can have. */
export const RECORD_LIMITS: RecordLimits = {
  keyBytesMax: KEY_BYTES_MAX,
  recordBytesMax: REQUEST_BYTES_MAX,
  headerBytesMax: HEADER_BYTES_MAX,
};

/**
 * Checks that a batch from a client may be appended: it is not a control batch, and its records parse to the last byte and keep the limits.
 * It allocates nothing per record. `check` adds checks per record. `details.index` of an error is the record's index.
 * @throws TidelineError `malformed-batch` | `unsupported-version` | `key-too-large` | `record-too-large`
 */
export const validateRecords = (
  batch: Uint8Array,
  limits: RecordLimits = RECORD_LIMITS,
  check?: (cursor: RecordCursor) => void,
): void => {
  if (batch.length < BATCH_HEADER_BYTES) malformed(`${batch.length} bytes are too few for a batch header`);
  if (batchIsControl(batch)) malformed('a control batch cannot be appended');
  if (!Number.isSafeInteger(batchCreateTime(batch))) malformed('create time out of range');
  const cursor = new RecordCursor().reset(batch);
  if (cursor.recordCount === 0) malformed('no records');
  while (cursor.next()) {
    if (cursor.keyEnd - cursor.keyStart > limits.keyBytesMax) tooLarge(cursor, 'key-too-large', limits.keyBytesMax);
    const bytes = contentBytes(cursor);
    if (bytes > limits.recordBytesMax)
      throw recordTooLarge('the record', bytes, limits.recordBytesMax, { index: cursor.index });
    if (cursor.headersStart >= 0 && cursor.recordEnd - cursor.headersStart > limits.headerBytesMax) {
      tooLarge(cursor, 'record-too-large', limits.headerBytesMax);
    }
    check?.(cursor);
  }
};

/** Returns the bytes of the current record that count towards its limit. */
const contentBytes = (cursor: RecordCursor): number =>
  cursor.keyEnd -
  cursor.keyStart +
  (cursor.valueEnd - cursor.valueStart) +
  (cursor.opEnd - cursor.opStart) +
  (cursor.headersStart < 0 ? 0 : cursor.recordEnd - cursor.headersStart);

const tooLarge = (cursor: RecordCursor, code: 'key-too-large' | 'record-too-large', limit: number): never => {
  const what = code === 'key-too-large' ? 'key' : 'headers';
  throw new TidelineError(code, `the ${what} of record ${cursor.index} may have ${limit} bytes`, {
    details: { index: cursor.index, limit },
  });
};

/** Returns the records of a batch as a producer gives them. @throws TidelineError `malformed-batch` */
export const recordInputsOf = (batch: Uint8Array): RecordInput[] => {
  const records: RecordInput[] = [];
  for (const cursor = new RecordCursor().reset(batch); cursor.next();) records.push(cursor.toInput());
  return records;
};
