import { partsByPartition } from '#client/internal';
import type { AppendResult, LogTopic, Target } from '#command-log';
import { TidelineError, newCountIn, partitionOf, repartitioned, logTimeNow, type Rng } from '#kernel';
import type { DeclaredTopics } from '#views';
import {
  batchCreateTime,
  batchPayloadCrc,
  batchSessionHigh,
  batchSessionLow,
  encodeTransactionRequest,
  isIdempotencyKey,
  keysOfRecord,
  recordInputsOf,
  type RecordInput,
} from '#wire';
import type { GatewayLimits, GatewayTime } from '../service/gateway-options.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import type { Admitted } from '../service/writes/admission.js';
import { randomIdempotencyKey } from '../service/writes/long-transactions.js';
import type { ProducedPart } from '../service/writes/record-appends.js';
import type { ProducedRecords, ConstrainedWrite, ConstrainedWriter } from '../service/writes/write-path.js';
import type { TopicWrite, WriteOutcome } from '../transactions/transaction-request.js';
import type { Commit, ConstrainedCommits } from './constrained-commits.js';
import { digestOf } from '../transactions/request-names.js';

export interface ConstrainedAppendsParts {
  readonly declared: DeclaredTopics;
  readonly topics: TopicDirectory;
  readonly commits: ConstrainedCommits;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
  readonly rng: Rng;
}

const writesOf = (topic: string, records: readonly RecordInput[]): TopicWrite[] =>
  records.map((record) => ({ topic, record }));

const partitionsOf = (records: readonly RecordInput[], count: number): Set<number> =>
  new Set(records.flatMap(keysOfRecord).map((key) => partitionOf(key, count)));

const keysAreApart = (): TidelineError => new TidelineError('cross-partition', 'the keys are in different partitions');

/** Gives the write path's appends to a topic with constraints the way through a round, and their usual answers. */
export class ConstrainedAppends implements ConstrainedWriter {
  constructor(private readonly parts: ConstrainedAppendsParts) {}

  has(topic: string): boolean {
    return this.parts.declared.constrained.has(topic);
  }

  /**
   * A round takes no numbered batches. A client that is refused a producer id sends one batch at a time, each under an idempotency key.
   * Clients before 0.5.0 send it without a key.
   */
  refuseSession(topic: string, code: 'method-not-allowed' | 'session-expired'): void {
    if (!this.has(topic)) return;
    const message = `topic ${topic} has constraints, so its batches have idempotency keys in place of a producer id`;
    throw new TidelineError(code, message, { details: { takesKeys: true } });
  }

  async inParts(
    topic: string,
    records: readonly Admitted[],
    append: ConstrainedWrite<ProducedPart[]>,
  ): Promise<ProducedPart[]> {
    const { commits } = this.parts;
    const writes = writesOf(topic, records);
    if (!commits.needRound(writes)) return commits.inOrder(writes, append.plain);
    const outcome = await commits.commit(append.user, this.commitOf(writes, append, 'sequence'));
    const parts = partsByPartition(outcome.writes, ({ partition }) => partition);
    return parts.map(({ indexes, records: own }) => ({ indexes, produced: this.producedOf(own) }));
  }

  async step(
    topic: LogTopic,
    records: readonly Admitted[],
    append: ConstrainedWrite<ProducedRecords>,
  ): Promise<ProducedRecords> {
    const { commits } = this.parts;
    const writes = writesOf(topic.name, records);
    if (!commits.needRound(writes)) return commits.inOrder(writes, append.plain);
    const commit = this.commitOf(writes, append, 'transaction');
    for (let { partitions } = topic; ;) {
      const refusal = partitionsOf(records, partitions).size > 1 && { refusal: keysAreApart() };
      try {
        return this.producedOf((await commits.commit(append.user, { ...commit, partitions, ...refusal })).writes);
      } catch (error) {
        const count = newCountIn(error);
        if (count === null || count <= partitions) throw error;
        partitions = count;
      }
    }
  }

  async encoded(
    { topic: name, partition, stated }: Target & { readonly stated: number | undefined },
    batch: Admitted<Buffer>,
    append: Omit<ConstrainedWrite<AppendResult>, 'idempotencyKey'>,
  ): Promise<AppendResult> {
    const { commits, topics } = this.parts;
    const [low, high] = [batchSessionLow(batch), batchSessionHigh(batch)];
    if (low !== 0 && !isIdempotencyKey(high)) this.refuseSession(name, 'session-expired');
    const records = recordInputsOf(batch).map((record) => ({ timestamp: batchCreateTime(batch), ...record }));
    const writes = writesOf(name, records);
    if (!commits.needRound(writes)) return append.plain();
    const topic = await topics.topic(name);
    const fits = (count: number): boolean => [...partitionsOf(records, count)].every((each) => each === partition);
    const idempotencyKey = isIdempotencyKey(high) ? `${partition}\0${low}\0${high}` : null;
    const { writes: outcomes } = await commits.commit(append.user, {
      ...this.commitOf(writes, { ...append, idempotencyKey }, 'batch', String(batchPayloadCrc(batch))),
      partitions: stated ?? topic.partitions,
      ...(!fits(topic.partitions) && {
        refusal: topic.splits?.some(({ from }) => fits(from)) ? repartitioned(topic.partitions) : keysAreApart(),
      }),
    });
    return { ...this.producedOf(outcomes), duplicate: false };
  }

  private commitOf(
    writes: readonly TopicWrite[],
    { user, idempotencyKey: key, deadlineMs }: Omit<ConstrainedWrite<unknown>, 'plain'>,
    kind: Commit['kind'],
    digest?: string,
  ): Commit {
    const { rng, limits, time } = this.parts;
    const leftMs = (): number => Math.max(1, Math.ceil(deadlineMs - time.clock.monotonicMs()));
    const request = {
      conditions: [],
      writes,
      consumed: null,
      idempotencyKey: key === null ? randomIdempotencyKey(rng) : digestOf(`${user.name}\0${writes[0].topic}\0${key}`),
      retryForMs: key === null ? limits.writeTimeoutMs : null,
    };
    return {
      request,
      kind,
      leftMs,
      digest: key === null ? '' : (digest ?? digestOf(encodeTransactionRequest(request))),
    };
  }

  /** A round does not tell its log time, which no door passes on to its callers. */
  private producedOf(outcomes: readonly WriteOutcome[]): ProducedRecords {
    const [{ partition, offset: firstOffset }] = outcomes;
    return {
      partition,
      firstOffset,
      lastOffset: outcomes.at(-1)!.offset,
      logTime: logTimeNow(this.parts.time.clock),
    };
  }
}
