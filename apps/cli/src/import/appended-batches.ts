import { randomUUID } from 'node:crypto';
import { isTidelineError, type RecordToAppend, type TidelineClient } from '#client';
import { bytesOfRecord } from '#client/internal';
import { isViolation } from '#kernel';
import { UsageError } from '../exit-code.js';

export const BATCH_BYTES = 1024 * 1024;

/** The position of an import: its id, and the number of appended records. `--resume` takes it as text. */
export class ImportPosition {
  private constructor(
    private readonly id: string,
    public records: number,
  ) {}

  static start(records = 0): ImportPosition {
    return new ImportPosition(randomUUID().slice(0, 8), records);
  }

  /** @throws UsageError */
  static parse(text: string): ImportPosition {
    const [, id, records] = /^([0-9a-f]{8}):(\d{1,15})$/.exec(text) ?? [];
    if (id === undefined) throw new UsageError(`--resume ${text}: what an import that broke off has printed`);
    return new ImportPosition(id, Number(records));
  }

  toString(): string {
    return `${this.id}:${this.records}`;
  }

  /** The key of the batch that begins here. It is the same in every attempt, so a batch whose answer was lost is not appended twice. */
  get idempotencyKey(): string {
    return `import ${this}`;
  }
}

/** Appends records in order, one limited batch at a time, so that only the last batch can be appended in part. */
export class AppendedBatches {
  private waiting: RecordToAppend[] = [];
  private waitingBytes = 0;

  constructor(
    private readonly client: TidelineClient,
    private readonly topic: string,
    private readonly recordsMax: number,
    readonly position: ImportPosition,
  ) {}

  async add(record: RecordToAppend): Promise<void> {
    const bytes = bytesOfRecord(record);
    if (this.waiting.length === this.recordsMax || this.waitingBytes + bytes > BATCH_BYTES) await this.flush();
    this.waiting.push(record);
    this.waitingBytes += bytes;
  }

  /** Says what is stored after a failure, and how to go on. Returns null if nothing is. `isRepeatable` is true for the export of a view. */
  reportOf(error: unknown, total: number, isRepeatable: boolean): string | null {
    const { position, waiting } = this;
    const code = isTidelineError(error) ? error.code : null;
    const isInDoubt = isTidelineError(error) && error.outcome === 'unknown';
    const breaksConstraint = code !== null && isViolation(code);
    // A batch is refused partition by partition, so a part of it may have passed.
    const mayBePartial =
      isInDoubt ||
      breaksConstraint ||
      code === 'invalid-value' ||
      code === 'storage-full' ||
      code === 'request-too-large';
    if (position.records === 0 && !mayBePartial) return null;
    const partly = mayBePartial ? `. Some of the next ${waiting.length} may be stored too` : '';
    const limit = mayBePartial ? ' (within 5 minutes; later some may be there twice)' : '';
    // The schema has changed since the file was checked, or the gateways have different declarations.
    const first = code === 'invalid-value' ? 'once the record below fits its schema, ' : '';
    // The node remembers the refusal of a constraint under the batch's idempotency key, so the next attempt needs other keys.
    const resume = breaksConstraint
      ? `--resume ${ImportPosition.start(position.records)} appends the others, even those that are stored`
      : `--resume ${position} appends the others${limit}`;
    const rest = isRepeatable ? 'importing again is safe' : resume;
    return `the first ${position.records} of ${total} were appended; ${first}${rest}${partly}`;
  }

  async flush(): Promise<void> {
    const { client, topic, waiting, position } = this;
    if (waiting.length === 0) return;
    const { idempotencyKey } = position;
    await client.append(topic, waiting, { idempotencyKey }).catch((error: unknown) => {
      // An external log may not support idempotency keys.
      if (!isTidelineError(error, 'bad-request') || error.details['parameter'] !== 'Idempotency-Key') throw error;
      return client.append(topic, waiting);
    });
    position.records += waiting.length;
    this.waiting = [];
    this.waitingBytes = 0;
  }
}
