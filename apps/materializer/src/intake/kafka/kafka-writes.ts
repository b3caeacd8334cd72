import type { AppendResult, Target, TopicSource } from '#command-log';
import {
  TidelineError,
  asOffset,
  partitionOf,
  pause,
  retryDelayMs,
  toTidelineError,
  type NodeId,
  type Offset,
} from '#kernel';
import type { IntakeCalls } from '#views';
import { batchCreateTime, decodeRecords, encodeBatch, encodeSkip, forEachBatch, streamWriterOf } from '#wire';
import { batchLength, type LogRecord } from '#wire';
import { BookmarkedWriter } from '../../partition/sending/bookmarked-writer.js';
import type { TargetParts } from '../intake-target.js';

/** The written records are looked for in this much of the log. */
const PAGE = { maxBytes: 1024 * 1024, maxWaitMs: 0, isCommitted: true };
const RETRY = { minMs: 1, maxMs: 20 };

const areEqual = (a: Buffer | null, b: Buffer | null): boolean => (a && b ? a.equals(b) : a === b);

/** The writes of `--kafka-write` to followed topics. A batch is produced to Kafka, and answered when the intake has brought it back. */
export class KafkaWrites {
  constructor(
    private readonly parts: TargetParts & { readonly source: TopicSource; readonly node: NodeId },
    private readonly intake: Pick<IntakeCalls, 'drainIntake'>,
  ) {}

  /** @throws (rejects) TidelineError, whose outcome says whether Kafka may have the records */
  async append(target: Target, batch: Buffer, timeoutMs: number): Promise<AppendResult> {
    const { log, clock } = this.parts;
    const { topic } = target;
    const untilMs = clock.monotonicMs() + timeoutMs;
    const left = (): { timeoutMs: number } => ({ timeoutMs: Math.max(1, Math.ceil(untilMs - clock.monotonicMs())) });
    const { isDecoded } = await this.intake.drainIntake({ topic, isForwarded: false, ...left() });
    if (isDecoded) {
      const message = `topic ${topic} has records with schemas or of Kafka Connect: its other consumers could not read a plain one`;
      throw new TidelineError('method-not-allowed', message);
    }
    const before = await log.barrier(target, { isUntimed: true, ...left() });
    const records = decodeRecords(batch);
    await this.produce(target, records, { createTime: batchCreateTime(batch), ...left() });
    try {
      await this.intake.drainIntake({ topic, isForwarded: false, ...left() });
      // The log may be trimmed already. Reserved offsets then serve as well.
      const last = await this.find(target, records, asOffset(before.offset + 1)).catch(() => undefined);
      const lastOffset = last?.offset ?? (await this.reserve(target, { offsets: records.length, untilMs }));
      const firstOffset = asOffset(lastOffset - records.length + 1);
      return { firstOffset, lastOffset, logTime: last?.logTime ?? before.time, duplicate: false };
    } catch (cause) {
      const message = `Kafka has the write, and it has not come back yet: ${toTidelineError(cause).message}`;
      throw new TidelineError('timeout', message, { cause });
    }
  }

  /** Keys go where Java's producer puts them. */
  private async produce(
    { topic, partition: own }: Target,
    records: readonly LogRecord[],
    options: { readonly createTime: number; readonly timeoutMs: number },
  ): Promise<void> {
    const { source } = this.parts;
    const { partitions } = await source.topic(topic);
    const parts: LogRecord[][] = [];
    for (const record of records)
      (parts[record.key === null ? own % partitions : partitionOf(record.key, partitions)] ??= []).push(record);
    const outcomes = await Promise.allSettled(
      parts.flatMap((part, partition) => source.append({ topic, partition }, encodeBatch(part, options), options)),
    );
    const errors = outcomes.flatMap((outcome) =>
      outcome.status === 'rejected' ? toTidelineError(outcome.reason) : [],
    );
    if (errors.length === 0) return;
    const [cause] = errors;
    if (errors.length === outcomes.length && errors.every(({ outcome }) => outcome !== 'unknown')) throw cause;
    throw new TidelineError('timeout', `Kafka may have some of the records: ${cause.message}`, { cause });
  }

  /** Returns the last of the records as the log has it, if they have consecutive offsets there. */
  private async find(target: Target, records: readonly LogRecord[], from: Offset): Promise<LogRecord | undefined> {
    const { batches } = await this.parts.log.fetch(target, from, PAGE);
    let last: LogRecord | undefined;
    forEachBatch(batches, (at) => {
      let matched = 0;
      for (const record of decodeRecords(batches.subarray(at, at + batchLength(batches, at)))) {
        const { key, value, timestamp } = records[matched];
        matched =
          timestamp === record.timestamp && areEqual(key, record.key) && areEqual(value, record.value)
            ? matched + 1
            : 0;
        if (matched === records.length) [last, matched] = [record, 0];
      }
    });
    return last;
  }

  /** Appends offsets without records, and returns the last one. A read that waits for any of them has the whole write. */
  private async reserve(
    target: Target,
    { offsets, untilMs }: { readonly offsets: number; readonly untilMs: number },
  ): Promise<Offset> {
    const identity = { writer: streamWriterOf('', 'writes', this.parts.node), hostsBefore: () => 0 };
    const writer = new BookmarkedWriter(this.parts, target, identity);
    const { clock, scheduler } = this.parts;
    for (let attempts = 0; clock.monotonicMs() < untilMs; attempts++) {
      await writer.read();
      if (await writer.appendBatch((next, number) => encodeSkip(number, next, offsets))) return writer.lastOffset;
      // A leader on this node refuses at once, and the other write's batch needs the event loop to commit.
      await pause(scheduler, retryDelayMs(attempts, RETRY));
    }
    throw new TidelineError('overloaded', `too many writes to topic ${target.topic} wait for their offsets`);
  }
}
