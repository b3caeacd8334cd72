import { appendIdempotently, placeTogether, type IdempotentWrite, type RequestPart } from '#client/internal';
import { NO_SESSIONS, type AppendResult, type Target, type AppendOptions } from '#command-log';
import { TidelineError, toTidelineError, logTimeNow } from '#kernel';
import { partitionOfKeys } from '#view-reads';
import {
  batchSessionHigh,
  encodeIdempotentBatch,
  isIdempotencyKey,
  keysOfRecord,
  encodeBatch,
  type RecordInput,
} from '#wire';
import type { Admitted } from './admission.js';
import { LongTransactions } from './long-transactions.js';
import { appendRepeated, appendRepeatedBatch } from './repeated-append.js';
import type { ProducedRecords, WriteAcks, WriteOptions, WritePathParts } from './write-path.js';

/** The outcome for those records of a request that went to one partition. */
export interface ProducedPart {
  /** The index of each record in the request. */
  readonly indexes: readonly number[];
  readonly produced: ProducedRecords | TidelineError;
}

/** Returns what each part has appended. @throws the worst error of a part. Its outcome is unknown if other parts have succeeded */
export const allProduced = (parts: readonly ProducedPart[]): ProducedRecords[] => {
  const done = parts.flatMap(({ produced }) => (produced instanceof TidelineError ? [] : produced));
  const failed = parts.flatMap(({ produced }) => (produced instanceof TidelineError ? produced : []));
  if (failed.length === 0) return done;
  const worst = failed.find((error) => error.outcome === 'unknown') ?? failed[0];
  if (done.length === 0 && worst.outcome === 'rejected') throw worst;
  const partitions = done.map(({ partition, firstOffset, lastOffset }) => ({ partition, firstOffset, lastOffset }));
  throw new TidelineError(worst.code, worst.message, {
    outcome: 'unknown',
    cause: worst,
    details: { ...worst.details, ...(done.length > 0 && { partitions }) },
  });
};

export const inRequestOrder = (parts: readonly RequestPart<Admitted>[]): Admitted[] => {
  const all: Admitted[] = [];
  for (const { records, indexes } of parts) indexes.forEach((index, at) => (all[index] = records[at]));
  return all;
};

type Place = IdempotentWrite<unknown>['place'];

/** Gets the admitted records of a request into the log by the way that its options call for, also while their topic is split. */
export class RecordAppends {
  readonly longTransactions: LongTransactions;
  /** See `IdempotentWrite.parents`. */
  private readonly forgetfulParents = new Set<string>();

  constructor(private readonly parts: WritePathParts) {
    this.longTransactions = new LongTransactions(parts);
  }

  /** Appends parts that take effect independently. It never rejects. */
  async inParts(topic: string, parts: readonly RequestPart<Admitted>[], acks: WriteAcks): Promise<ProducedPart[]> {
    const sent = parts.map(({ partition, records, indexes }) =>
      this.parts.producer.appendDivisible({ topic, partition }, records, acks).then(
        (pieces) => pieces.map((piece) => ({ ...piece, indexes: piece.indexes.map((at) => indexes[at]) })),
        (error: unknown): ProducedPart[] => [{ indexes, produced: toTidelineError(error) }],
      ),
    );
    return (await Promise.all(sent)).flat();
  }

  /** Appends the records of each partition as a batch of their own, which the log deduplicates by the idempotency key. */
  once(topic: string, records: readonly Admitted[], idempotencyKey: string, place: Place): Promise<ProducedPart[]> {
    this.assertRepeatable();
    const { clientLog: log, limits, time } = this.parts;
    return this.byEachCount(topic, records, place, (target, part, partitions) => {
      const batch = encodeIdempotentBatch(part, idempotencyKey, logTimeNow(time.clock));
      return appendRepeatedBatch(batch, limits.recordBytesMax, (sent) =>
        log.append(target, sent, { timeoutMs: limits.writeTimeoutMs, partitions }),
      );
    });
  }

  /** Appends a native client's batch as it is. */
  encoded(target: Target, batch: Admitted<Buffer>, options: () => AppendOptions): Promise<AppendResult> {
    if (isIdempotencyKey(batchSessionHigh(batch))) this.assertRepeatable();
    const { clientLog: log, limits } = this.parts;
    return appendRepeatedBatch(batch, limits.recordBytesMax, (sent) => log.append(target, sent, options()));
  }

  /** Appends records that take effect in one step. `partition` is theirs as far as the caller knows. @throws (rejects) `cross-partition` … */
  step(
    target: Target,
    records: readonly Admitted[],
    { acks, idempotencyKey, usesReserve }: WriteOptions & Pick<AppendOptions, 'usesReserve'>,
  ): Promise<ProducedRecords> {
    if (usesReserve) return this.alone(target, records, { usesReserve });
    const { longTransactions } = this;
    const isLong = longTransactions.isLong(records) && !this.parts.clientLog.passesOn(target.topic);
    if (!isLong && idempotencyKey === null) return this.parts.producer.append(target, records, acks);
    const keyed = records.flatMap(keysOfRecord).map((key) => ({ key }));
    const place = placeTogether((partitions) =>
      keyed.length === 0 ? target.partition : partitionOfKeys(keyed, partitions),
    );
    const parts = isLong
      ? this.byEachCount(target.topic, records, place, (to, part, partitions) =>
          appendRepeated(part, this.parts.limits.recordBytesMax, (sent) =>
            longTransactions.append(to, sent, idempotencyKey, partitions),
          ),
        )
      : this.once(target.topic, records, idempotencyKey!, place);
    return parts.then((all) => allProduced(all)[0]);
  }

  /** Appends records for the cluster's own views, which never go through Kafka. */
  own(target: Target, records: readonly Admitted[]): Promise<ProducedRecords> {
    const { clientLog, producer } = this.parts;
    return clientLog.passesOn(target.topic) ? this.alone(target, records) : producer.append(target, records, 'quorum');
  }

  /** The records get a batch of their own, so that no other write shares their way, or the reserve of a full disk. */
  private async alone(
    target: Target,
    records: readonly Admitted[],
    options: AppendOptions = {},
  ): Promise<ProducedRecords> {
    const { log, limits, time } = this.parts;
    const batch = encodeBatch(records, { createTime: logTimeNow(time.clock) });
    const appended = await log.append(target, batch, { timeoutMs: limits.writeTimeoutMs, ...options });
    return { ...appended, partition: target.partition };
  }

  private async byEachCount(
    topic: string,
    records: readonly RecordInput[],
    place: Place,
    append: (target: Target, part: readonly RecordInput[], partitions: number) => Promise<AppendResult>,
  ): Promise<ProducedPart[]> {
    const { topics, time } = this.parts;
    const first = topics.known(topic) ?? (await topics.topic(topic));
    const write: IdempotentWrite<AppendResult> = {
      layout: () => topics.known(topic) ?? first,
      place,
      parents: { topic, forgetful: this.forgetfulParents },
      append: async (part, partitions) => append({ topic, partition: part.partition }, part.records, partitions),
    };
    return (await appendIdempotently(records, write, logTimeNow(time.clock))).map(({ partition, indexes, end }) => ({
      indexes,
      produced: end.status === 'fulfilled' ? { partition, ...end.value } : toTidelineError(end.reason),
    }));
  }

  /** @throws TidelineError `bad-request` */
  private assertRepeatable(): void {
    if (this.parts.sessions !== NO_SESSIONS) return;
    throw new TidelineError('bad-request', 'this log would write a retry twice: it takes no Idempotency-Key', {
      details: { parameter: 'Idempotency-Key' },
    });
  }
}
