import { randomUUID } from 'node:crypto';
import {
  ReturningCallers,
  TidelineError,
  assert,
  isRegionUnreachable,
  toTidelineError,
  logTimeNow,
  type Clock,
  type Scheduler,
} from '#kernel';
import { hasLongResult } from '#maps';
import {
  BATCH_HEADER_BYTES,
  BatchBuilder,
  batchCreateTime,
  encodeBatch,
  idempotencySession,
  recordInputsOf,
  setBatchSession,
  type BatchMemory,
  type RecordInput,
} from '#wire';
import { errorsOfRecords } from '#views';
import type { AppendPort, AppendReceipt, AppendTarget, BatchAcks } from './append-port.js';

/** Called once, never before `send` has returned. `index` is the position of the caller's first record in the batch. */
export interface AppendCompletion<Receipt> {
  (error: TidelineError | null, receipt: Receipt | null, index: number): void;
  /**
   * Called in place of the completion if a split has left the records in several partitions. It must queue them again before it returns.
   * If it is absent, such records fail with `cross-partition`.
   */
  readonly scatter?: ((partOf: readonly number[], records: readonly RecordInput[]) => void) | undefined;
}

/** The records of one call that wait for a split, and that no log has. */
export interface StrandedRecords<Receipt> {
  readonly partition: number;
  readonly records: readonly RecordInput[];
  readonly acks: BatchAcks;
  readonly done: AppendCompletion<Receipt>;
}

/** Sessions in which a batch is tried before it fails. */
const SESSIONS_TRIED_MAX = 3;
const REOPEN_PAUSE_MS = 50;
/** Commands with long results in one batch. If their results do not fit in one frame, the gateway refuses the batch, which is then halved. */
const LONG_RESULTS_MAX = 12;
/** Initial capacity of a lane's first batch. */
const FIRST_BATCH_BYTES = 4096;
/** A batch that took this long in a cluster of several regions has crossed between them. */
const FAR_MS = 20;

export interface LaneOptions {
  readonly batchBytesMax: number;
  readonly batchRecordsMax: number;
  readonly inflightBatchesMax: number;
  readonly pipelineBytesMin: number;
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly awaitsCallers: boolean;
  readonly memory: BatchMemory | undefined;
  /** Called with the size of each batch that has succeeded or failed. */
  readonly ended: (records: number, bytes: number) => void;
  /** Called when a batch is refused as `repartitioned`, and when the lane may have come to rest. */
  readonly changed: () => void;
}

interface Session {
  readonly id: number;
  lastSequence: number;
  /** True once a batch of the session has failed. A retired session gets no more batches. */
  retired: boolean;
  /** True if a batch was refused for invalid records. The batches behind it are not to blame, and may try again however often. */
  hasInvalid?: boolean;
}

interface Batch<Receipt> {
  /** Position in the order of sending, which batches keep when they move to a new session. */
  order: number;
  bytes: Buffer;
  readonly acks: BatchAcks;
  readonly queuedAtMs: number;
  readonly records: number;
  readonly completions: AppendCompletion<Receipt>[];
  readonly indexes: number[];
  sessionsTried: number;
  /** True once the port no longer refers to `bytes`. */
  released: boolean;
}

/**
 * The records on their way to one partition, in order.
 *
 *     add ─► gathering ─(full)─► sealed ─┐
 *               └──(slot free)───────────┴─► in flight ─► done
 *                                   ▲            │
 *                                   └─ resend ◄──┘ session expired, or the batch before it failed; nothing in doubt
 *
 * Group commit: records that arrive while a batch is in flight join the next one. A second batch is sent early only when
 * pipelineBytesMin have gathered, so small commands gather and large ones stream. Nothing waits for a clock: an idle lane sends at
 * the end of the turn. Only with `awaitsCallers` does it wait briefly for the callers that were just answered (`ReturningCallers`).
 *
 * Between regions small batches overlap, spread evenly over the round trip, since a record would else wait for up to two of them.
 *
 * Exactly once: batches of a session are numbered 1, 2, 3 … when they are sent. As soon as one fails its session is retired: the batches in
 * flight finish (a batch after a gap can never be appended), and only then a new session begins. A number is never
 * used for a second batch, so a late copy of a batch that has failed cannot be taken for another one.
 */
export class ProducerLane<Receipt extends AppendReceipt> {
  private readonly builder: BatchBuilder;
  private completions: AppendCompletion<Receipt>[] = [];
  private indexes: number[] = [];
  private acks: BatchAcks = 'quorum';
  /** Number of records with long results in the batch that is being gathered. */
  private longResults = 0;
  private queuedAtMs = 0;

  private sealed: Batch<Receipt>[] = [];
  private resend: Batch<Receipt>[] = [];
  private inflight = 0;
  /** True from a batch's refusal as `repartitioned` until `takeStranded`. Nothing is sent meanwhile, or it would overtake that batch. */
  isRefused = false;
  private sent = 0;
  private session: Session | null = null;
  private opening = false;
  /** True if the log has sessions. Without them, one batch is in flight at a time, and a batch in doubt is never sent again. */
  private exactlyOnce = true;
  /** True for a topic with constraints. It has no sessions either, but a batch with an idempotency key can be sent again. */
  private takesKeys = false;
  private scheduled = false;
  /** The time between two small batches while they overlap, or null if they do not. */
  private overlapEveryMs: number | null = null;
  private lastSentMs = 0;
  private isOverlapScheduled = false;
  private readonly returning: ReturningCallers | null;

  constructor(
    private readonly target: AppendTarget,
    private readonly port: AppendPort<Receipt>,
    private readonly options: LaneOptions,
  ) {
    this.builder = new BatchBuilder(() => logTimeNow(options.clock), FIRST_BATCH_BYTES, options.memory);
    this.returning = options.awaitsCallers ? new ReturningCallers(options, () => this.schedule()) : null;
  }

  /** Adds records that stay together in one batch. `options.bytes` is an upper bound of their size. Returns their encoded size. */
  add(
    records: readonly RecordInput[] | RecordInput,
    options: { readonly acks: BatchAcks; readonly bytes: number },
    done: AppendCompletion<Receipt>,
  ): number {
    const { builder } = this;
    const longResults = options.acks === 'applied' ? countLongResults(isList(records) ? records : [records]) : 0;
    if (
      builder.recordCount > 0 &&
      (builder.byteLength + options.bytes > this.options.batchBytesMax ||
        (longResults > 0 && this.longResults + longResults > LONG_RESULTS_MAX) ||
        builder.recordCount >= this.options.batchRecordsMax)
    ) {
      this.sealed.push(this.seal());
    }
    this.longResults += longResults;
    if (builder.recordCount === 0) this.queuedAtMs = this.options.clock.monotonicMs();
    const before = builder.byteLength;
    const index = builder.recordCount;
    if (isList(records)) for (const record of records) builder.add(record);
    else builder.add(records);
    this.completions.push(done);
    this.indexes.push(index);
    if (options.acks === 'applied') this.acks = 'applied';
    if (this.inflight === 0 || this.overlapEveryMs !== null || builder.byteLength >= this.options.pipelineBytesMin)
      this.schedule();
    return builder.byteLength - before;
  }

  private schedule(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    this.options.scheduler.defer(this.pump);
  }

  private readonly pump = (): void => {
    this.scheduled = false;
    if (this.isRefused) return;
    if (this.exactlyOnce && !this.sessionReady()) return;
    while (this.inflight < (this.exactlyOnce ? this.options.inflightBatchesMax : 1)) {
      const batch = this.next();
      if (batch === null) return;
      this.send(batch);
    }
  };

  private get empty(): boolean {
    return this.sealed.length === 0 && this.resend.length === 0 && this.builder.recordCount === 0;
  }

  /** Whether the lane has nothing in flight, and will send nothing by itself. */
  get isAtRest(): boolean {
    return this.inflight === 0 && (this.isRefused || this.empty);
  }

  /** Empties a lane that is at rest, and returns its records in the order in which they were added. */
  takeStranded(): StrandedRecords<Receipt>[] {
    const batches = [...this.resend.splice(0).sort((a, b) => a.order - b.order), ...this.sealed.splice(0)];
    if (this.builder.recordCount > 0) batches.push(this.seal());
    this.isRefused = false;
    return batches.flatMap(({ bytes, acks, completions, indexes }) => {
      const all = recordInputsOf(bytes);
      const { partition } = this.target;
      return completions.map((done, i) => ({ partition, records: all.slice(indexes[i], indexes[i + 1]), acks, done }));
    });
  }

  /** The number and the bytes of the records that `takeStranded` would return. */
  get queued(): { readonly records: number; readonly bytes: number } {
    let { recordCount: records, byteLength: bytes } = this.builder;
    for (const batch of [...this.resend, ...this.sealed]) {
      records += batch.records;
      bytes += batch.bytes.length - BATCH_HEADER_BYTES;
    }
    return { records, bytes: bytes - BATCH_HEADER_BYTES };
  }

  private next(): Batch<Receipt> | null {
    const sealed = this.sealed.shift();
    if (sealed) return sealed;
    if (this.builder.recordCount === 0) return null;
    if (this.builder.byteLength < this.options.pipelineBytesMin) {
      if (this.inflight > 0 ? this.waitsForOverlap() : this.returning?.shouldWait(this.completions.length)) return null;
    }
    return this.seal();
  }

  /** Returns false if a small batch may follow those in flight now. Otherwise the lane is pumped again when it may. */
  private waitsForOverlap(): boolean {
    if (this.overlapEveryMs === null || this.isOverlapScheduled) return true;
    const { clock, scheduler } = this.options;
    const waitMs = this.lastSentMs + this.overlapEveryMs - clock.monotonicMs();
    if (waitMs < 1) return false;
    this.isOverlapScheduled = true;
    scheduler.after(waitMs, () => {
      this.isOverlapScheduled = false;
      this.schedule();
    });
    return true;
  }

  private seal(): Batch<Receipt> {
    const records = this.builder.recordCount;
    const batch: Batch<Receipt> = {
      order: 0,
      bytes: this.builder.finish(),
      acks: this.acks,
      queuedAtMs: this.queuedAtMs,
      records,
      completions: this.completions,
      indexes: this.indexes,
      sessionsTried: 0,
      released: false,
    };
    this.completions = [];
    this.indexes = [];
    this.acks = 'quorum';
    this.longResults = 0;
    return batch;
  }

  private sessionReady(): boolean {
    if (this.session?.retired) {
      if (this.inflight > 0) return false;
      this.session = null;
      this.resend.sort((a, b) => a.order - b.order);
      this.sealed = [...this.resend, ...this.sealed];
      this.resend = [];
    }
    if (this.session) return true;
    if (!this.opening && !this.empty) this.open();
    return false;
  }

  private open(): void {
    this.opening = true;
    this.port.openSession(this.target).then(
      (id) => {
        this.opening = false;
        this.session = { id, lastSequence: 0, retired: false };
        this.pump();
      },
      (thrown: unknown) => {
        this.opening = false;
        const error = toTidelineError(thrown);
        if (error.code === 'method-not-allowed') {
          // The log has no sessions.
          this.exactlyOnce = false;
          this.takesKeys = error.details['takesKeys'] === true;
          this.pump();
          return;
        }
        // The batches have not been sent in this session, so they are rejected whatever the outcome of `openSession` was.
        const rejection = new TidelineError(error.code, error.message, {
          outcome: 'rejected',
          cause: error,
          details: error.details,
        });
        // A full disk or a region that is cut off is unlikely to clear within the timeout of an append, and a closed port stays closed.
        const isLasting = error.code === 'storage-full' || error.code === 'shutting-down' || isRegionUnreachable(error);
        const mayRetry = error.retriable && !isLasting;
        if (this.builder.recordCount > 0) this.sealed.push(this.seal());
        const kept: Batch<Receipt>[] = [];
        for (const batch of this.sealed.splice(0)) {
          if (mayRetry && this.remainingMs(batch) > 0) kept.push(batch);
          else this.fail(batch, rejection);
        }
        this.sealed = [...kept, ...this.sealed];
        if (!this.empty) this.options.scheduler.after(REOPEN_PAUSE_MS, () => this.schedule());
      },
    );
  }

  private remainingMs(batch: Batch<Receipt>): number {
    return this.options.timeoutMs - (this.options.clock.monotonicMs() - batch.queuedAtMs);
  }

  private send(batch: Batch<Receipt>): void {
    const timeoutMs = this.remainingMs(batch);
    if (timeoutMs <= 0) {
      this.fail(batch, new TidelineError('overloaded', `waited ${this.options.timeoutMs} ms and was not sent`));
      return;
    }
    const { session } = this;
    if (session || this.takesKeys) {
      assert(!session?.retired, 'a retired producer id numbers no batches');
      // The batch is copied, because a socket or a log may still hold the bytes with the earlier session.
      if (batch.sessionsTried > 0) batch.bytes = Buffer.from(batch.bytes);
      batch.sessionsTried++;
      setBatchSession(
        batch.bytes,
        session ? { low: session.id, high: 0, sequence: ++session.lastSequence } : idempotencySession(randomUUID()),
      );
    } else if (batch.sessionsTried > 0) {
      // The topic has moved to Kafka, and has no sessions any more.
      setBatchSession((batch.bytes = Buffer.from(batch.bytes)), { low: 0, high: 0, sequence: 0 });
    }
    batch.order = this.sent++;
    this.inflight++;
    const sentMs = (this.lastSentMs = this.options.clock.monotonicMs());
    const released = (): void => {
      batch.released = true;
    };
    this.port.append(this.target, batch.bytes, { acks: batch.acks, timeoutMs, released }).then(
      (receipt) => this.appended(batch, receipt, sentMs),
      (thrown: unknown) => this.failed(batch, toTidelineError(thrown)),
    );
  }

  private appended(batch: Batch<Receipt>, receipt: Receipt, sentMs: number): void {
    this.inflight--;
    const tookMs = this.options.clock.monotonicMs() - sentMs;
    const isFar = tookMs >= FAR_MS && this.port.hasSeveralRegions === true;
    this.overlapEveryMs = isFar ? tookMs / this.options.inflightBatchesMax : null;
    if (this.inflight === 0) this.returning?.batchEnded(batch.completions.length, this.completions.length);
    this.complete(batch, null, receipt);
    if (batch.released) this.options.memory?.give(batch.bytes);
    if (!this.empty || this.resend.length > 0) this.schedule();
  }

  private failed(batch: Batch<Receipt>, error: TidelineError): void {
    this.inflight--;
    if (this.session) this.session.retired = true;
    if (error.code === 'repartitioned') {
      this.isRefused = true;
      this.resend.push(batch);
      this.options.changed();
      return;
    }
    const invalid = errorsOfRecords(error);
    if (invalid.size > 0) return this.failInvalid(batch, invalid);
    const notAppended = error.outcome === 'rejected';
    const { index } = error.details;
    // The gateway that got the batch may have lower limits than the one that described the cluster.
    if (notAppended && error.code === 'record-too-large' && typeof index === 'number')
      return this.failInvalid(batch, new Map([[index, error]]));
    if (notAppended && error.code === 'request-too-large' && batch.completions.length > 1) return this.halve(batch);
    const anotherSessionHelps = error.code === 'session-expired' || error.code === 'sequence-gap';
    if (
      this.exactlyOnce &&
      notAppended &&
      anotherSessionHelps &&
      (batch.sessionsTried < SESSIONS_TRIED_MAX || this.session?.hasInvalid) &&
      this.remainingMs(batch) > 0
    ) {
      this.resend.push(batch);
      this.options.changed();
    } else {
      this.fail(batch, error);
    }
    if (!this.empty) this.schedule();
  }

  /** Fails the calls that have an invalid record, each with its own error. The other calls of the batch are sent again in their place. */
  private failInvalid(batch: Batch<Receipt>, invalid: ReadonlyMap<number, TidelineError>): void {
    if (this.session) this.session.hasInvalid = true;
    const all = recordInputsOf(batch.bytes);
    const kept: RecordInput[] = [];
    const rest = { completions: [] as AppendCompletion<Receipt>[], indexes: [] as number[] };
    const failures: (() => void)[] = [];
    for (const [call, done] of batch.completions.entries()) {
      const start = batch.indexes[call];
      const records = all.slice(start, batch.indexes[call + 1]);
      const at = records.findIndex((_, i) => invalid.has(start + i));
      if (at >= 0) {
        failures.push(() => done(invalid.get(start + at)!, null, 0));
        continue;
      }
      rest.completions.push(done);
      rest.indexes.push(kept.length);
      for (const record of records) kept.push(record);
    }
    const bytes = kept.length === 0 ? null : encodeBatch(kept, { createTime: batchCreateTime(batch.bytes) });
    if (bytes !== null) {
      const next = { ...batch, ...rest, bytes, records: kept.length, sessionsTried: 0, released: false };
      if (this.exactlyOnce) this.resend.push(next);
      else this.sealed.unshift(next);
    }
    this.options.ended(batch.records - kept.length, batch.bytes.length - (bytes?.length ?? BATCH_HEADER_BYTES));
    for (const failure of failures) this.options.scheduler.defer(failure);
    this.options.changed();
    if (!this.empty) this.schedule();
  }

  /** Sends the calls of a batch that is too large again, as two batches. */
  private halve(batch: Batch<Receipt>): void {
    if (this.session) this.session.hasInvalid = true;
    const all = recordInputsOf(batch.bytes);
    const middle = batch.completions.length >> 1;
    const halves = [
      [0, middle],
      [middle, batch.completions.length],
    ].map(([from, to]): Batch<Receipt> => {
      const start = batch.indexes[from];
      const records = all.slice(start, batch.indexes[to]);
      return {
        ...batch,
        bytes: encodeBatch(records, { createTime: batchCreateTime(batch.bytes) }),
        records: records.length,
        completions: batch.completions.slice(from, to),
        indexes: batch.indexes.slice(from, to).map((index) => index - start),
        sessionsTried: 0,
        released: false,
      };
    });
    if (this.exactlyOnce) this.resend.push(...halves);
    else this.sealed.unshift(...halves);
    this.options.ended(0, batch.bytes.length + BATCH_HEADER_BYTES - halves[0].bytes.length - halves[1].bytes.length);
    this.options.changed();
    this.schedule();
  }

  private fail(batch: Batch<Receipt>, error: TidelineError): void {
    this.complete(batch, error, null);
  }

  private complete(batch: Batch<Receipt>, error: TidelineError | null, receipt: Receipt | null): void {
    const { completions, indexes } = batch;
    this.options.ended(batch.records, batch.bytes.length - BATCH_HEADER_BYTES);
    for (let i = 0; i < completions.length; i++) {
      try {
        completions[i](error, receipt, indexes[i]);
      } catch (thrown) {
        // A callback that throws must not keep the next one from running. Its error is rethrown as an uncaught exception.
        this.options.scheduler.defer(() => {
          throw thrown;
        });
      }
    }
    this.options.changed();
  }
}

const countLongResults = (records: readonly RecordInput[]): number => {
  let count = 0;
  for (const { op } of records) if (op !== undefined && hasLongResult(op)) count++;
  return count;
};

const isList = (records: readonly RecordInput[] | RecordInput): records is readonly RecordInput[] =>
  Array.isArray(records);
