import { randomUUID } from 'node:crypto';
import { bytesOfRecord, isTidelineError, type RecordToAppend, type TidelineClient } from '#client';
import { UsageError } from '../exit-code.js';

const BATCH_BYTES = 1024 * 1024;

/** The position of an import: its id, and the number of appended records. `--resume` takes it as text. */
export class ImportPosition {
  private constructor(
    private readonly id: string,
    public records: number,
  ) {}

  static start(): ImportPosition {
    return new ImportPosition(randomUUID().slice(0, 8), 0);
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

/** Appends records in order, one limited batch at a time, so that the appended records are always a prefix of the file. */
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
