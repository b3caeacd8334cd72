import {
  NO_OFFSET,
  LEVEL_OF,
  REQUEST_BYTES_MAX,
  recordTooLarge,
  THIS_PROGRAM,
  TidelineError,
  assertLevel,
  isErrorCode,
  partitionOf,
  recentSplits,
  rightPartitionOf,
  toTidelineError,
  unknownTopic,
  type Clock,
  type Layout,
} from '#kernel';
import { flaggedCommand, isLargeCommand, levelOfCommand } from '#maps';
import { errorsOfRecords } from '#views';
import {
  RecordUser,
  decodeOp,
  encodeBatch,
  encodeIdempotentAs,
  encodeIdempotentBatch,
  gatewayServiceV1,
  partitionOfIdempotencyKey,
  resultToJson,
  type ApplyResultMessage,
  type GatewayAppendResponse,
  type RecordInput,
  type Result,
  type TopicDescriptionMessage,
} from '#wire';
import type {
  AppendOptions,
  AppendedRange,
  CommandResult,
  RecordToAppend,
  SentCallback,
  Transaction,
  TransactionResult,
  Written,
} from './client-requests.js';
import { CONDITIONS, refuseMisplaced } from './argument-checks.js';
import { callerContext } from './caller-context.js';
import type { AppendReceipt, AppendTarget, BatchAcks, ProducerAcks } from './producer/append-port.js';
import type { BatchingProducer } from './producer/batching-producer.js';
import {
  answerOfPart,
  appendIdempotently,
  partsByPartition,
  placeTogether,
  type IdempotentWrite,
  type RequestPart,
  type SettledPart,
} from './producer/idempotent-parts.js';
import { batchesWithin, contentBytes, headerBytes, recordBytes, recordBytesMaxOf } from './producer/record-limits.js';
import { recordInput, transactionRecords } from './record-inputs.js';
import type { RecordNeeds } from './record-needs.js';
import type { GatewayPool } from './routing/gateway-pool.js';
import { attemptMsFor, type GatewayRouter } from './routing/gateway-router.js';
import { hasRoom, withTrace } from './trace-headers.js';
import { sendSpan, type SendSpan } from './tracing.js';
import { WriteLookUps } from './write-look-ups.js';

const MISPLACED_IN_APPEND = [...CONDITIONS, 'ttl', 'ttlMs'] as const;

interface SeenTopic {
  /** Group of the first partition, which distinguishes the topic from a later topic of the same name. */
  readonly group: number;
  /** The highest offset seen, by partition. */
  readonly offsets: number[];
}

/** The highest offset of each partition that this client has written or read. Reads send it, so they are monotonic across gateways. */
class SeenOffsets {
  private readonly topics = new Map<string, SeenTopic>();

  constructor(private readonly router: Pick<GatewayRouter, 'topicIfKnown'>) {}

  note({ topic, partition }: AppendTarget, offset: number): void {
    const group = this.router.topicIfKnown(topic)?.partitions[0].group;
    if (group === undefined) return;
    let seen = this.topics.get(topic);
    if (seen === undefined) this.forgetDeletedTopics();
    if (seen?.group !== group) this.topics.set(topic, (seen = { group, offsets: [] }));
    if (!(seen.offsets[partition] >= offset)) seen.offsets[partition] = offset;
  }

  /** The map is searched only when it has doubled, so that adding a topic stays cheap. */
  private forgetDeletedTopics(): void {
    if (!Number.isInteger(Math.log2(this.topics.size))) return;
    for (const topic of this.topics.keys())
      if (this.router.topicIfKnown(topic) === undefined) this.topics.delete(topic);
  }

  of(topic: string): readonly { readonly partition: number; readonly offset: number }[] {
    const seen = this.topics.get(topic);
    if (seen === undefined || seen.group !== this.router.topicIfKnown(topic)?.partitions[0].group) return [];
    return seen.offsets.flatMap((offset, partition) => (offset > NO_OFFSET ? [{ partition, offset }] : []));
  }

  /** Returns 0 if the client has seen no offset of the partition. */
  offsetOf({ topic, partition }: AppendTarget): number {
    const seen = this.topics.get(topic);
    if (seen === undefined || seen.group !== this.router.topicIfKnown(topic)?.partitions[0].group) return NO_OFFSET;
    return seen.offsets[partition] ?? NO_OFFSET;
  }
}

/** A write under an idempotency key. */
interface Once {
  readonly idempotencyKey: string;
  readonly span: SendSpan | null;
}

export interface RecordWriterOptions {
  readonly producer: BatchingProducer<GatewayAppendResponse>;
  readonly router: GatewayRouter;
  readonly pool: GatewayPool;
  readonly clock: Clock;
  readonly timeoutMs: number;
  /** Called for the record of each `set`, `del` and `command`. */
  readonly onWrite: (topic: string, key: Uint8Array) => void;
}

/** The writes of a TidelineClient: chooses the partition of each record, signs it, and remembers the offset that it got. */
export class RecordWriter {
  private readonly producer: BatchingProducer<GatewayAppendResponse>;
  private readonly router: GatewayRouter;
  private readonly pool: GatewayPool;
  private readonly clock: Clock;
  private readonly timeoutMs: number;
  private readonly onWrite: RecordWriterOptions['onWrite'];
  readonly seen: SeenOffsets;
  /** The look-ups of what the last description lacked, by `topic` or `topic/partition`. */
  private readonly lookUps = new WriteLookUps();
  /** See `IdempotentWrite.parents`. */
  private readonly forgetfulParents = new Set<string>();
  /** Counts the records without a key, which go to the partitions in turn. */
  private keylessRecords = 0;

  constructor({ producer, router, pool, clock, timeoutMs, onWrite }: RecordWriterOptions) {
    this.onWrite = onWrite;
    this.producer = producer;
    this.router = router;
    this.pool = pool;
    this.clock = clock;
    this.timeoutMs = timeoutMs;
    this.seen = new SeenOffsets(router);
  }

  async append(
    topic: string,
    records: RecordToAppend | RecordInput | readonly (RecordToAppend | RecordInput)[],
    options: AppendOptions,
    span: SendSpan | null,
  ): Promise<readonly AppendedRange[]> {
    // With a known topic nothing is awaited before the records are queued, so calls keep their order.
    const description = this.writableNow(topic);
    if (description === undefined) return this.afterLookUp(topic, () => this.append(topic, records, options, span));
    const inputs = (Array.isArray(records) ? (records as readonly RecordToAppend[]) : [records as RecordToAppend]).map(
      recordInput,
    );
    refuseMisplaced('append', options, MISPLACED_IN_APPEND);
    const acks = options.acks ?? 'quorum';
    const { idempotencyKey } = options;
    if (inputs.length === 0) throw new TidelineError('bad-request', 'no records');
    const { partition: only } = options;
    const { length } = description.partitions;
    if (only !== undefined && !(Number.isInteger(only) && only >= 0)) throw unknownPartition(topic, only, length);
    if (only !== undefined && (only >= length || this.lookUps.has(`${topic}/${only}`)))
      return this.afterLookUp(topic, () => this.append(topic, records, options, span), only);
    const signed = inputs.map((record) => this.prepare(record));
    if (idempotencyKey !== undefined) return this.appendOnce(topic, signed, { acks, idempotencyKey, only, span });
    const keyless = only ?? this.partitionFor(null, length);
    const parts = partsByPartition(
      this.traced(signed, span),
      ({ key }) => only ?? (key ? this.partitionFor(key, length) : keyless),
    );
    return (
      await Promise.all(
        parts.map(({ partition, records: part }) => this.appendInBatches({ topic, partition }, part, acks)),
      )
    ).flat();
  }

  async validate(
    topic: string,
    records: readonly RecordToAppend[],
  ): Promise<ReadonlyMap<number, TidelineError> | null> {
    const signed = records.map((record) => this.prepare(recordInput(record)));
    let before = 0;
    for (const part of records.length === 0 ? [] : batchesWithin(REQUEST_BYTES_MAX, signed)) {
      const batch = encodeBatch(part, { createTime: this.clock.wallMs() });
      try {
        if (!(await this.router.ask(gatewayServiceV1.validate, { topic, batch }, null))) return null;
      } catch (thrown) {
        const error = toTidelineError(thrown);
        if (error.code === 'unsupported-version') return null;
        if (error.code !== 'invalid-value') throw error;
        return new Map(Array.from(errorsOfRecords(error), ([index, own]) => [before + index, own]));
      }
      before += part.length;
    }
    return new Map();
  }

  async needsOf(topic: string, records: readonly (RecordToAppend | RecordInput)[]): Promise<RecordNeeds[]> {
    const signed = records.map((record) => this.prepare(recordInput(record)));
    const needs: RecordNeeds[] = [];
    for (const part of records.length === 0 ? [] : batchesWithin(REQUEST_BYTES_MAX, signed)) {
      const batch = encodeBatch(part, { createTime: this.clock.wallMs() });
      const answer = await this.router.ask(gatewayServiceV1.needs, { topic, batch }, null);
      needs.push(...(JSON.parse(answer) as RecordNeeds[]));
    }
    return needs;
  }

  async appendAtomically(
    topic: string,
    records: readonly (RecordToAppend | RecordInput)[],
    idempotencyKey: string,
  ): Promise<void> {
    const writes = records.map((record) => ({ topic, record: recordInput(record) }));
    const request = { conditions: [], writes, consumed: null, idempotencyKey, retryForMs: null, joinsRound: true };
    const bytes = writes.reduce((sum, { record }) => sum + recordBytes(record), 0);
    const outcome = await this.router.ask(gatewayServiceV1.transact, (timeoutMs) => ({ request, timeoutMs }), null, {
      attemptTimeoutMs: attemptMsFor(bytes, this.timeoutMs),
      hasKey: true,
    });
    for (const write of outcome.writes) this.seen.note(write, write.offset);
  }

  private async appendInBatches(
    target: AppendTarget,
    records: readonly RecordInput[],
    acks: ProducerAcks,
  ): Promise<readonly AppendedRange[]> {
    const ranges: AppendedRange[] = [];
    for (const batch of batchesWithin(REQUEST_BYTES_MAX, records)) {
      try {
        const parts = await this.producer.sendDivisible(target, batch, acks);
        for (const { partition, indexes, receipt, index } of parts) {
          if (receipt === null) continue;
          const firstOffset = receipt.firstOffset + index;
          const lastOffset = acks === 'none' ? 0 : firstOffset + indexes.length - 1;
          this.seen.note({ topic: target.topic, partition }, lastOffset);
          ranges.push({ partition, firstOffset, lastOffset });
        }
        for (const { error } of parts) if (error !== null) throw error;
      } catch (thrown) {
        if (ranges.length === 0) throw thrown;
        const { code, message, details } = toTidelineError(thrown);
        throw new TidelineError(code, `only the first ${ranges.length} batches were appended: ${message}`, {
          outcome: 'unknown',
          cause: thrown,
          details: { ...details, partitions: ranges },
        });
      }
    }
    return ranges;
  }

  /** Returns the topic, unless it is unknown or earlier writes still wait for its look-up. */
  private writableNow(topic: string): TopicDescriptionMessage | undefined {
    return this.lookUps.has(topic) ? undefined : this.router.topicIfKnown(topic);
  }

  /** Looks up a topic, or a partition of it, that is not known yet, then writes. The look-up counts towards the write's timeout. */
  private afterLookUp<T>(topic: string, write: () => Promise<T>, partition?: number): Promise<T> {
    const { router, clock, lookUps } = this;
    const deadline = clock.monotonicMs() + this.timeoutMs;
    const inTime = (): Promise<T> => router.within(deadline - clock.monotonicMs(), write(), 'unknown');
    if (partition === undefined) return lookUps.after(topic, () => router.topic(topic, 'write'), inTime);
    return lookUps.after(`${topic}/${partition}`, () => this.lookUpPartition(topic, partition), inTime);
  }

  private async lookUpPartition(topic: string, partition: number): Promise<void> {
    const { length } = (await this.router.topicWith(topic, partition)).partitions;
    if (partition >= length) throw unknownPartition(topic, partition, length);
  }

  /** Appends the records of each partition as a batch of their own, whose header carries the idempotency key. */
  private async appendOnce(
    topic: string,
    records: readonly RecordInput[],
    { acks, idempotencyKey, only, span }: Once & { readonly acks: ProducerAcks; readonly only: number | undefined },
  ): Promise<AppendedRange[]> {
    for (const record of records) recordBytes(record);
    const place = ({ key }: RecordInput, partitions: number): number => {
      if (only === undefined)
        return key ? partitionOf(key, partitions) : partitionOfIdempotencyKey(idempotencyKey, partitions);
      const layout = this.layoutOf(topic);
      const isPlaced = layout.splits?.at(-1)?.keys === 'hashed' || recentSplits(layout, this.clock.wallMs()).length > 0;
      return key && isPlaced && partitions === layout.partitions ? rightPartitionOf(layout, key, only) : only;
    };
    const parts = await this.sendOnce(topic, records, {
      acks: acks === 'applied' ? 'applied' : 'quorum',
      idempotencyKey,
      place,
      span,
    });
    return parts.map((part) => {
      const { firstOffset, lastOffset } = answerOfPart(part);
      this.seen.note({ topic, partition: part.partition }, lastOffset);
      return { partition: part.partition, firstOffset, lastOffset };
    });
  }

  private sendOnce(
    topic: string,
    records: readonly RecordInput[],
    {
      acks,
      idempotencyKey,
      place,
      span,
    }: Once & { readonly acks: BatchAcks } & Pick<IdempotentWrite<unknown>, 'place'>,
  ): Promise<SettledPart<GatewayAppendResponse>[]> {
    const { router, clock, timeoutMs } = this;
    const append = async (part: RequestPart, partitions: number): Promise<GatewayAppendResponse> => {
      const batch = this.encodeOnce(part.records, { idempotencyKey, span });
      return router.append({ topic, partition: part.partition }, batch, { acks, timeoutMs, partitions });
    };
    const parents = { topic, forgetful: this.forgetfulParents };
    return appendIdempotently(records, { layout: () => this.layoutOf(topic), place, append, parents }, clock.wallMs());
  }

  /** A caller's retry has another span or none, and must be recognised all the same. */
  private encodeOnce(plain: readonly RecordInput[], { idempotencyKey, span }: Once): Buffer {
    const nowMs = this.clock.wallMs();
    const bytesMax = recordBytesMaxOf(this.router.description);
    const records =
      span !== null && hasRoom(plain.at(-1)!, headerBytes(span.headers), bytesMax) ? this.traced(plain, span) : plain;
    return records.every((record, i) => record === plain[i])
      ? encodeIdempotentBatch(plain, idempotencyKey, nowMs)
      : encodeIdempotentAs(records, plain, idempotencyKey, nowMs);
  }

  /** Returns the records with the headers of their call's span. */
  traced(records: readonly RecordInput[], span: SendSpan | null): readonly RecordInput[] {
    return span === null ? records : withTrace(records, span.headers, recordBytesMaxOf(this.router.description));
  }

  /** @throws TidelineError `unknown-topic` */
  private layoutOf(topic: string): Layout {
    const layout = this.router.layoutOf(topic);
    if (layout === undefined) throw unknownTopic(topic);
    return layout;
  }

  send(
    topic: string,
    record: RecordInput,
    options: { readonly acks?: ProducerAcks; readonly partition?: number },
    done: SentCallback,
  ): void {
    const description = this.router.topicIfKnown(topic);
    if (description === undefined) throw new TidelineError('unknown-topic', `topic ${topic} is not known yet`);
    const partition = options.partition ?? this.partitionFor(record.key, description.partitions.length);
    const target = { topic, partition };
    const context = callerContext();
    const span = sendSpan(topic);
    try {
      this.producer.send(target, this.prepare(record, span), options.acks ?? 'quorum', (error, receipt, index) => {
        span?.end(error);
        if (error) context.runInAsyncScope(done, null, error, null);
        else context.runInAsyncScope(done, null, null, this.written(target, receipt!, index));
      });
    } catch (error) {
      span?.end(error);
      throw error;
    }
  }

  async transaction(view: string, transaction: Transaction, span: SendSpan | null): Promise<TransactionResult> {
    const topic = this.writableNow(view);
    if (topic === undefined) return this.afterLookUp(view, () => this.transaction(view, transaction, span));
    const { idempotencyKey } = transaction;
    const { records: given, guards, keys } = transactionRecords(transaction);
    const records = given.map((record) => this.prepare(record));
    const partitionUnder = (partitions: number): number => {
      const [only, ...others] = new Set(keys.map((key) => this.partitionFor(key, partitions)));
      if (others.length > 0) throw new TidelineError('cross-partition', 'the keys are in different partitions');
      return only;
    };
    const { partition, firstOffset, results } = await (idempotencyKey === undefined
      ? this.appendTogether(
          { topic: view, partition: partitionUnder(topic.partitions.length) },
          this.traced(records, span),
        )
      : this.sendOnce(view, records, {
          acks: 'applied',
          idempotencyKey,
          span,
          place: placeTogether(partitionUnder),
        }).then(([part]) => ({ ...answerOfPart(part), partition: part.partition })));
    const lastOffset = firstOffset + records.length - 1;
    this.seen.note({ topic: view, partition }, lastOffset);
    if (guards > 0 && !results[0].ok) throw commandError(results[0]);
    return {
      partition,
      firstOffset: firstOffset + guards,
      lastOffset,
      results: results
        .slice(guards)
        .map((result) =>
          result.ok ? { ok: true, result: resultValue(result.value) } : { ok: false, error: commandError(result) },
        ),
    };
  }

  /** Appends the records as one batch, and resolves with their results. */
  private appendTogether(
    target: AppendTarget,
    records: readonly RecordInput[],
  ): Promise<{
    readonly partition: number;
    readonly firstOffset: number;
    readonly results: readonly ApplyResultMessage[];
  }> {
    return new Promise((resolve, reject) => {
      this.producer.sendAll(target, records, 'applied', (error, receipt, index) => {
        if (error) reject(error);
        else {
          const {
            partition = target.partition,
            firstOffset,
            results,
          }: AppendReceipt & GatewayAppendResponse = receipt!;
          resolve({
            partition,
            firstOffset: firstOffset + index,
            results: results.slice(index, index + records.length),
          });
        }
      });
    });
  }

  /**
   * Appends one record to the partition of its key. If the topic is known, the record is queued before this returns, so that calls keep
   * their order. `answer` gets the result of the view if `acks` is `applied`, else null.
   */
  submit<Answer>(
    view: string,
    acks: ProducerAcks,
    build: () => RecordInput,
    answer: (written: Written, result: Result | null) => Answer,
  ): Promise<Answer> {
    const span = sendSpan(view);
    const submitted = this.queue(view, acks, build, answer, span);
    return span?.until(submitted) ?? submitted;
  }

  private queue<Answer>(
    view: string,
    acks: ProducerAcks,
    build: () => RecordInput,
    answer: (written: Written, result: Result | null) => Answer,
    span: SendSpan | null,
  ): Promise<Answer> {
    const topic = this.writableNow(view);
    if (topic === undefined) return this.afterLookUp(view, () => this.queue(view, acks, build, answer, span));
    // An error thrown by `build` rejects the promise.
    return new Promise((resolve, reject) => {
      const record = build();
      this.onWrite(view, record.key!);
      const partition = this.partitionFor(record.key, topic.partitions.length);
      const target = { topic: view, partition };
      this.producer.send(target, this.prepare(record, span), acks, (error, receipt, index) => {
        if (error) {
          reject(error);
          return;
        }
        const written = this.written(target, receipt!, index);
        if (acks !== 'applied') {
          resolve(answer(written, null));
          return;
        }
        const applied = receipt!.results[index];
        if (applied === undefined) {
          reject(
            new TidelineError('result-evicted', 'it is committed; its result is not known', {
              details: { offset: written.offset },
            }),
          );
        } else if (applied.ok) {
          resolve(answer(written, applied.value));
        } else {
          reject(commandError(applied));
        }
      });
    });
  }

  /** Returns the place of a record, and remembers that this client has seen it. */
  private written(target: AppendTarget, { partition, firstOffset }: AppendReceipt, index: number): Written {
    const place = partition === undefined ? target : { topic: target.topic, partition };
    this.seen.note(place, firstOffset + index);
    return { partition: place.partition, offset: firstOffset + index };
  }

  /**
   * Adds the user's name, which the gateway verifies, and checks that all nodes know the record's command. A 0.1.0 gateway would append an
   * unknown command, and the nodes' views would diverge. @throws TidelineError `unsupported-version` · `record-too-large`
   */
  private prepare(record: RecordInput, span: SendSpan | null = null): RecordInput {
    const { description } = this.router;
    const bytesMax = recordBytesMaxOf(description);
    const bytes = contentBytes(record);
    if (bytes > bytesMax) throw recordTooLarge('the record', bytes, bytesMax);
    if (record.op !== undefined && description !== null && description.level < THIS_PROGRAM.level) {
      const { name, args } = decodeOp(record.op);
      assertLevel(description, levelOfCommand(name, args), name);
      if (isLargeCommand(record)) assertLevel(description, LEVEL_OF.largeValues, 'commands of more than 1 MiB');
    }
    const signed = RecordUser.sign(span === null ? record : this.traced([record], span)[0], this.pool.user);
    return record.op === undefined
      ? signed
      : { ...signed, op: flaggedCommand(record.op, description?.level ?? 0, bytesMax) };
  }

  /* ---- partitions and offsets ---- */

  private partitionFor(key: Uint8Array | null | undefined, partitions: number): number {
    if (partitions === 1) return 0;
    return key ? partitionOf(key, partitions) : this.keylessRecords++ % partitions;
  }

  targetIfKnown(view: string, key: Uint8Array): AppendTarget | null {
    const topic = this.router.topicIfKnown(view);
    return topic ? { topic: view, partition: this.partitionFor(key, topic.partitions.length) } : null;
  }
}

const unknownPartition = (topic: string, partition: number, partitions: number): TidelineError =>
  new TidelineError('unknown-partition', `topic ${topic} has no partition ${partition}`, { details: { partitions } });

export const asCommandResult = <Answer>(written: Written, result: Result | null): CommandResult<Answer> => ({
  ...written,
  result: resultValue(result) as Answer,
});

export const resultValue = (result: Result | null): unknown =>
  result === null ? null : (JSON.parse(resultToJson(result)) as unknown);

export const commandError = ({ code, message, entryOffset }: ApplyResultMessage): TidelineError =>
  new TidelineError(isErrorCode(code) ? code : 'internal', message || code, {
    outcome: 'rejected',
    details: { offset: entryOffset },
  });
