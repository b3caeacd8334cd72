import {
  LEVEL_OF,
  NO_OFFSET,
  REQUEST_BYTES_MAX,
  THIS_PROGRAM,
  TidelineError,
  assertLevel,
  isErrorCode,
  partitionOf,
  toTidelineError,
  type Clock,
} from '#kernel';
import { levelOfCommand } from '#views';
import {
  RecordUser,
  allowLarge,
  decodeOp,
  encodeIdempotentBatch,
  partitionOfIdempotencyKey,
  resultToJson,
  type ApplyResultMessage,
  type GatewayAppendResponse,
  type RecordInput,
  type Result,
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
import type { AppendTarget, ProducerAcks } from './producer/append-port.js';
import type { BatchingProducer } from './producer/batching-producer.js';
import { batchesWithin, recordBytes } from './producer/record-limits.js';
import { recordInput, transactionRecords } from './record-inputs.js';
import type { GatewayPool } from './routing/gateway-pool.js';
import type { GatewayRouter } from './routing/gateway-router.js';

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
    if (seen?.group !== group) this.topics.set(topic, (seen = { group, offsets: [] }));
    if (!(seen.offsets[partition] >= offset)) seen.offsets[partition] = offset;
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

export interface RecordWriterOptions {
  readonly producer: BatchingProducer<GatewayAppendResponse>;
  readonly router: GatewayRouter;
  readonly pool: GatewayPool;
  readonly clock: Clock;
  readonly timeoutMs: number;
}

/** The writes of a TidelineClient: chooses the partition of each record, signs it, and remembers the offset that it got. */
export class RecordWriter {
  private readonly producer: BatchingProducer<GatewayAppendResponse>;
  private readonly router: GatewayRouter;
  private readonly pool: GatewayPool;
  private readonly clock: Clock;
  private readonly timeoutMs: number;
  readonly seen: SeenOffsets;
  /** Counts the records without a key, which go to the partitions in turn. */
  private keylessRecords = 0;

  constructor({ producer, router, pool, clock, timeoutMs }: RecordWriterOptions) {
    this.producer = producer;
    this.router = router;
    this.pool = pool;
    this.clock = clock;
    this.timeoutMs = timeoutMs;
    this.seen = new SeenOffsets(router);
  }

  async append(
    topic: string,
    records: RecordToAppend | readonly RecordToAppend[],
    options: AppendOptions,
  ): Promise<readonly AppendedRange[]> {
    // With a known topic nothing is awaited before the records are queued, so calls keep their order.
    const description = this.router.topicIfKnown(topic);
    if (description === undefined) return this.afterLookUp(topic, () => this.append(topic, records, options));
    const inputs = (Array.isArray(records) ? (records as readonly RecordToAppend[]) : [records as RecordToAppend]).map(
      recordInput,
    );
    const acks = options.acks ?? 'quorum';
    const { idempotencyKey } = options;
    const groups = this.byPartition(topic, description.partitions.length, inputs, options);
    const ranges = await Promise.all(
      [...groups.keys()]
        .sort((a, b) => a - b)
        .map((partition) => {
          const target = { topic, partition };
          return idempotencyKey === undefined
            ? this.appendInBatches(target, groups.get(partition)!, acks)
            : this.appendOnce(target, groups.get(partition)!, acks, idempotencyKey);
        }),
    );
    return ranges.flat();
  }

  private async appendInBatches(
    target: AppendTarget,
    records: readonly RecordInput[],
    acks: ProducerAcks,
  ): Promise<readonly AppendedRange[]> {
    const ranges: AppendedRange[] = [];
    for (const batch of batchesWithin(REQUEST_BYTES_MAX, records)) {
      try {
        ranges.push(await this.appendTo(target, batch, acks));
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

  /** Looks up a topic that is not known yet, then writes. The look-up counts towards the write's timeout. */
  private async afterLookUp<T>(topic: string, write: () => Promise<T>): Promise<T> {
    const deadline = this.clock.monotonicMs() + this.timeoutMs;
    await this.router.topic(topic, 'write');
    return this.router.within(deadline - this.clock.monotonicMs(), write(), 'unknown');
  }

  private appendTo(target: AppendTarget, records: readonly RecordInput[], acks: ProducerAcks): Promise<AppendedRange> {
    return new Promise((resolve, reject) => {
      const signed = records.map((record) => this.prepare(record));
      this.producer.sendAll(target, signed, acks, (error, receipt, index) => {
        if (error) {
          reject(error);
          return;
        }
        const firstOffset = receipt!.firstOffset + index;
        const lastOffset = acks === 'none' ? 0 : firstOffset + records.length - 1;
        this.seen.note(target, lastOffset);
        resolve({ partition: target.partition, firstOffset, lastOffset });
      });
    });
  }

  /** Appends the records as a batch of their own, whose header carries the idempotency key. */
  private async appendOnce(
    target: AppendTarget,
    records: readonly RecordInput[],
    acks: ProducerAcks,
    idempotencyKey: string,
  ): Promise<AppendedRange> {
    for (const record of records) recordBytes(record);
    const signed = records.map((record) => this.prepare(record));
    const batch = encodeIdempotentBatch(signed, idempotencyKey, this.clock.wallMs());
    const { firstOffset, lastOffset } = await this.router.append(target, batch, {
      acks: acks === 'applied' ? 'applied' : 'quorum',
      timeoutMs: this.timeoutMs,
    });
    this.seen.note(target, lastOffset);
    return { partition: target.partition, firstOffset, lastOffset };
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
    this.producer.send(target, this.prepare(record), options.acks ?? 'quorum', (error, receipt, index) => {
      if (error) {
        done(error, null);
        return;
      }
      const offset = receipt!.firstOffset + index;
      this.seen.note(target, offset);
      done(null, { partition, offset });
    });
  }

  async transaction(view: string, transaction: Transaction): Promise<TransactionResult> {
    const topic = this.router.topicIfKnown(view);
    if (topic === undefined) return this.afterLookUp(view, () => this.transaction(view, transaction));
    const { idempotencyKey } = transaction;
    const { records: given, guards, keys } = transactionRecords(transaction);
    const records = given.map((record) => this.prepare(record));
    const [partition, ...others] = new Set(keys.map((key) => this.partitionFor(key, topic.partitions.length)));
    if (others.length > 0) throw new TidelineError('cross-partition', 'the keys are in different partitions');
    const target = { topic: view, partition };
    const { firstOffset, results } = await (idempotencyKey === undefined
      ? this.appendTogether(target, records)
      : this.router.append(target, encodeIdempotentBatch(records, idempotencyKey, this.clock.wallMs()), {
          acks: 'applied',
          timeoutMs: this.timeoutMs,
        }));
    const lastOffset = firstOffset + records.length - 1;
    this.seen.note(target, lastOffset);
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
  ): Promise<{ readonly firstOffset: number; readonly results: readonly ApplyResultMessage[] }> {
    return new Promise((resolve, reject) => {
      this.producer.sendAll(target, records, 'applied', (error, receipt, index) => {
        if (error) reject(error);
        else {
          const { firstOffset, results } = receipt!;
          resolve({ firstOffset: firstOffset + index, results: results.slice(index, index + records.length) });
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
    const topic = this.router.topicIfKnown(view);
    if (topic === undefined) return this.afterLookUp(view, () => this.submit(view, acks, build, answer));
    // An error thrown by `build` rejects the promise.
    return new Promise((resolve, reject) => {
      const record = build();
      const partition = this.partitionFor(record.key, topic.partitions.length);
      const target = { topic: view, partition };
      this.producer.send(target, this.prepare(record), acks, (error, receipt, index) => {
        if (error) {
          reject(error);
          return;
        }
        const offset = receipt!.firstOffset + index;
        this.seen.note(target, offset);
        if (acks !== 'applied') {
          resolve(answer({ partition, offset }, null));
          return;
        }
        const applied = receipt!.results[index];
        if (applied === undefined) {
          reject(
            new TidelineError('result-evicted', 'it is committed; its result is not known', { details: { offset } }),
          );
        } else if (applied.ok) {
          resolve(answer({ partition, offset }, applied.value));
        } else {
          reject(commandError(applied));
        }
      });
    });
  }

  /**
   * Adds the user's name, which the gateway verifies, and checks that all nodes know the record's command. A 0.1.0 gateway would append an
   * unknown command, and the nodes' views would diverge. @throws TidelineError `unsupported-version`
   */
  private prepare(record: RecordInput): RecordInput {
    const { description } = this.router;
    if (record.op !== undefined && description !== null && description.level < THIS_PROGRAM.level) {
      const { name, args } = decodeOp(record.op);
      assertLevel(description, levelOfCommand(name, args), name);
    }
    const signed = RecordUser.sign(record, this.pool.user);
    return record.op !== undefined && (description?.level ?? 0) >= LEVEL_OF.largeCollections
      ? { ...signed, op: allowLarge(record.op) }
      : signed;
  }

  /* ---- partitions and offsets ---- */

  private partitionFor(key: Uint8Array | null | undefined, partitions: number): number {
    if (partitions === 1) return 0;
    return key ? partitionOf(key, partitions) : this.keylessRecords++ % partitions;
  }

  private byPartition(
    topic: string,
    partitions: number,
    records: readonly RecordInput[],
    { partition: only, idempotencyKey }: AppendOptions,
  ): ReadonlyMap<number, readonly RecordInput[]> {
    if (records.length === 0) throw new TidelineError('bad-request', 'no records');
    if (only !== undefined && !(Number.isInteger(only) && only >= 0 && only < partitions)) {
      throw new TidelineError('unknown-partition', `topic ${topic} has no partition ${only}`, {
        details: { partitions },
      });
    }
    if (only !== undefined || partitions === 1) return new Map([[only ?? 0, records]]);
    const keyless =
      idempotencyKey === undefined
        ? this.partitionFor(null, partitions)
        : partitionOfIdempotencyKey(idempotencyKey, partitions);
    const groups = new Map<number, RecordInput[]>();
    for (const record of records) {
      const partition = record.key ? this.partitionFor(record.key, partitions) : keyless;
      const group = groups.get(partition);
      if (group) group.push(record);
      else groups.set(partition, [record]);
    }
    return groups;
  }

  targetIfKnown(view: string, key: Uint8Array): AppendTarget | null {
    const topic = this.router.topicIfKnown(view);
    return topic ? { topic: view, partition: this.partitionFor(key, topic.partitions.length) } : null;
  }
}

export const asCommandResult = <Answer>(written: Written, result: Result | null): CommandResult<Answer> => ({
  ...written,
  result: resultValue(result) as Answer,
});

const resultValue = (result: Result | null): unknown =>
  result === null ? null : (JSON.parse(resultToJson(result)) as unknown);

export const commandError = ({ code, message, entryOffset }: ApplyResultMessage): TidelineError =>
  new TidelineError(isErrorCode(code) ? code : 'internal', message || code, {
    outcome: 'rejected',
    details: { offset: entryOffset },
  });
