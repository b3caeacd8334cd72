import { EARLIEST, KafkaError, LATEST, READ_COMMITTED, fetch } from '#kafka';
import {
  BarrierGate,
  type AppendResult,
  type Barrier,
  type CommandLog,
  type FetchResult,
  type LogExtent,
  type LogTopic,
  type TailChunk,
  type Target,
} from '#command-log';
import {
  TidelineError,
  asLogTime,
  asOffset,
  isTidelineError,
  retryDelayMs,
  pause,
  type Clock,
  type LogTime,
  type Offset,
  type Scheduler,
} from '#kernel';
import { DeadlineWheel } from '#net';
import { Observable, catchError, defer, firstValueFrom, switchMap, takeUntil } from 'rxjs';
import type { BrokerAccess } from './broker-access.js';
import { Brokers, errorOfPartition } from './brokers.js';
import { CommittedRecords, kafkaOffsetOf, offsetOfKafka } from './committed-records.js';
import { PartitionOffsets, nameOf } from './partition-offsets.js';
import { FETCH_VERSION_MIN, PartitionTails } from './partition-tails.js';
import { plainRecordsOf, sendRecords } from './produced-records.js';
import { Documents } from './schemas/documents.js';
import { SchemaRegistry, type RegistryAccess } from './schemas/schema-registry.js';
import { Topics } from './topics.js';

export interface KafkaCommandLogOptions {
  readonly access: BrokerAccess;
  /** Names of the topics that are read. */
  readonly topics: readonly string[];
  /** Null if there is no schema registry. Values are then JSON, or stay unchanged. */
  readonly registry?: RegistryAccess | null;
  /** Whether plain records may be appended. */
  readonly isWritable: boolean;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

const ANSWER_TIMEOUT_MS = 5_000;
const BARRIER_TIMEOUT_MS = 10_000;
const WRITE_TIMEOUT_MS = 10_000;
const RETRY_MS = 100;
const CREDIT_BYTES = 4 * 1024 * 1024;

/**
 * Kafka topics as a CommandLog. An offset here is Kafka's plus one. The log joins no consumer group, and writes only on `append`.
 *
 * A barrier is the last stable offset at the partition's leader. That is not quite linearizable: a deposed leader may report its old end
 * for up to half a second, and an open transaction hides all records written after it began.
 */
export class KafkaCommandLog implements CommandLog {
  private readonly brokers: Brokers;
  private readonly topicList: Topics;
  private readonly offsets: PartitionOffsets;
  private readonly documents: Documents;
  private readonly tails: PartitionTails;
  private readonly deadlines: DeadlineWheel;
  /** Barrier gates by topic id and partition, so that a recreated topic gets new ones. */
  private readonly gates = new Map<string, BarrierGate>();
  private isClosed = false;

  constructor(private readonly options: KafkaCommandLogOptions) {
    const { access, clock, scheduler, topics, registry = null } = options;
    this.brokers = new Brokers(access, scheduler);
    this.topicList = new Topics(topics, this.brokers, scheduler);
    this.offsets = new PartitionOffsets(this.brokers, this.topicList);
    this.documents = new Documents(registry === null ? null : new SchemaRegistry(registry));
    this.tails = new PartitionTails(this.brokers, this.topicList, this.documents, options);
    this.deadlines = new DeadlineWheel(clock, scheduler);
    this.topicList.onRefresh = () => this.tails.wakeAll();
    void this.topicList.refresh();
  }

  get topics(): readonly LogTopic[] {
    return this.topicList.changes.value;
  }

  get topicChanges(): Observable<readonly LogTopic[]> {
    return this.topicList.changes;
  }

  /** False until the brokers have described the topics. Before that, no view counts as missing or lagging. */
  get isDescribed(): boolean {
    return this.topicList.isDescribed;
  }

  /** Messages about topics that cannot be read. */
  get problems(): readonly string[] {
    return [...this.topicList.problems.values(), ...this.tails.rejections];
  }

  /** Messages about records that open transactions hide from readers. */
  get hidden(): readonly string[] {
    return this.tails.hidden;
  }

  async topic(name: string): Promise<LogTopic> {
    return (await this.topicList.find({ topic: name, partition: 0 })).logTopic;
  }

  /** The batch is sent again only after an error which proves that the broker did not take it. */
  async append(target: Target, batch: Buffer, { timeoutMs = WRITE_TIMEOUT_MS } = {}): Promise<AppendResult> {
    const { clock, isWritable } = this.options;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    for (;;) {
      const { leaders } = await this.topicList.find(target);
      if (!isWritable)
        throw new TidelineError('method-not-allowed', `topic ${target.topic} is only read: see --kafka-write`);
      const records = plainRecordsOf(batch);
      const leftMs = deadlineMs - clock.monotonicMs();
      try {
        const connection = await this.brokers.connection(leaders[target.partition], 'writes');
        return await sendRecords(connection, target, records, Math.max(1, Math.ceil(leftMs)));
      } catch (error) {
        if (!isTidelineError(error, 'no-leader') || leftMs < RETRY_MS) throw error;
        await this.topicList.refresh();
        await pause(this.options.scheduler, RETRY_MS);
      }
    }
  }

  async fetch(
    target: Target,
    from: Offset,
    { maxBytes, maxWaitMs }: { readonly maxBytes: number; readonly maxWaitMs: number },
  ): Promise<FetchResult> {
    const topic = await this.topicList.find(target);
    const { partition } = target;
    const connection = await this.brokers.connection(topic.leaders[partition], 'immediate');
    const asked = { partition, fetchOffset: kafkaOffsetOf(from), partitionMaxBytes: maxBytes };
    const { topics } = await connection.ask(
      fetch,
      {
        maxWaitMs: 0,
        minBytes: 0,
        maxBytes,
        isolationLevel: READ_COMMITTED,
        topics: [{ topicId: topic.uuid, partitions: [asked] }],
      },
      { versionMin: FETCH_VERSION_MIN, timeoutMs: ANSWER_TIMEOUT_MS },
    );
    const [answer] = topics[0].partitions;
    if (answer.errorCode === KafkaError.offsetOutOfRange) throw await this.outOfRange(target, from);
    if (answer.errorCode !== KafkaError.none) throw errorOfPartition(answer.errorCode, nameOf(target));
    const found = {
      ...(await new CommittedRecords(this.options.clock, this.documents, { partition, partitions: 1 }).take(
        answer,
        from,
      )),
      commitOffset: asOffset(answer.lastStableOffset),
      logStartOffset: offsetOfKafka(answer.logStartOffset),
    };
    if (found.nextOffset > from || maxWaitMs === 0) return found;
    const overdue = new Observable<void>((subscriber) =>
      this.options.scheduler.after(maxWaitMs, () => subscriber.next()),
    );
    const chunk = await firstValueFrom(this.tail(target, from, { creditBytes: maxBytes }).pipe(takeUntil(overdue)), {
      defaultValue: null,
    });
    return chunk === null ? found : { ...found, ...chunk };
  }

  tail(target: Target, from: Offset, { creditBytes = CREDIT_BYTES } = {}): Observable<TailChunk> {
    return defer(() => this.topicList.find(target)).pipe(
      switchMap((topic) => this.tails.open(topic, target.partition, { from, creditBytes })),
      catchError((error: unknown) =>
        defer(async () => {
          throw isTidelineError(error, 'offset-out-of-range') ? await this.outOfRange(target, from) : error;
        }),
      ),
    );
  }

  async barrier(target: Target, { timeoutMs = BARRIER_TIMEOUT_MS } = {}): Promise<Barrier> {
    const { logTopic } = await this.topicList.find(target);
    const gate = this.gateOf({ ...target, id: logTopic.id });
    try {
      return await gate.wait(timeoutMs);
    } catch (error) {
      if (!isTidelineError(error, 'timeout')) throw error;
      const reason = this.problems[0] ?? 'its leader does not answer';
      throw new TidelineError('not-ready', `where ${nameOf(target)} ends is not known: ${reason}`, { cause: error });
    }
  }

  private gateOf(target: Required<Target>): BarrierGate {
    const key = `${target.id}/${target.partition}`;
    const known = this.gates.get(key);
    if (known !== undefined) return known;
    const { clock } = this.options;
    const gate = new BarrierGate({
      ...this.options,
      deadlines: this.deadlines,
      ask: async () => ({ offset: asOffset(await this.offsets.end(target)), time: asLogTime(clock.wallMs()) }),
      retryAfterMs: ({ retriable }, attempt) =>
        retriable && !this.isClosed ? retryDelayMs(attempt, { minMs: 20, maxMs: 200 }) : null,
    });
    this.gates.set(key, gate);
    return gate;
  }

  async extent(target: Target): Promise<LogExtent> {
    const [first, end] = await Promise.all([this.offsets.at(target, EARLIEST), this.offsets.at(target, LATEST)]);
    return { firstOffset: offsetOfKafka(first), lastOffset: asOffset(end) };
  }

  async offsetAtTime(target: Target, time: LogTime): Promise<Offset> {
    const found = await this.offsets.at(target, time);
    return offsetOfKafka(found < 0 ? await this.offsets.at(target, LATEST) : found);
  }

  private async outOfRange(target: Target, from: Offset): Promise<TidelineError> {
    const logStartOffset = offsetOfKafka(await this.offsets.at(target, EARLIEST));
    const message = `offset ${from} is not in ${nameOf(target)}, which begins at ${logStartOffset}`;
    return new TidelineError('offset-out-of-range', message, { details: { logStartOffset } });
  }

  async close(): Promise<void> {
    this.isClosed = true;
    this.tails.close();
    this.topicList.close();
    this.brokers.close();
  }
}
