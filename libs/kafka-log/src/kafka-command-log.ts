import { EARLIEST, KafkaError, LATEST, READ_COMMITTED, fetch } from '#kafka';
import {
  BarrierGate,
  type AppendResult,
  type Barrier,
  type CommandLog,
  type LogExtent,
  type LogPage,
  type LogTopic,
  type TailChunk,
  type TailOptions,
  type Target,
} from '#command-log';
import {
  TidelineError,
  asOffset,
  isTidelineError,
  retryDelayMs,
  pause,
  toTidelineError,
  logTimeNow,
  type LogTime,
  type Offset,
} from '#kernel';
import { DeadlineWheel } from '#net';
import { Observable, catchError, defer, filter, firstValueFrom, switchMap, takeUntil } from 'rxjs';
import type { BrokerAccess } from './broker-access.js';
import { Brokers, errorOfPartition, nameOf } from './brokers.js';
import { CommittedRecords, kafkaOffsetOf, offsetOfKafka } from './committed-records.js';
import { PartitionOffsets } from './partition-offsets.js';
import { PartitionProducer } from './partition-producer.js';
import type { PartitionAnswer } from './partition-tail.js';
import { FETCH_VERSION_MIN, PartitionTails } from './partition-tails.js';
import { plainRecordsOf } from './produced-records.js';
import { SchemaRegistry, type RegistryAccess } from './schemas/schema-registry.js';
import { Topics, type KafkaTopic, type TopicsOptions } from './topics.js';

export interface KafkaCommandLogOptions extends TopicsOptions {
  readonly access: BrokerAccess;
  /** Null if there is no schema registry. Values are then JSON, or stay unchanged. */
  readonly registry?: RegistryAccess | null;
  /** Whether plain records may be appended. */
  readonly isWritable: boolean;
}

const ANSWER_TIMEOUT_MS = 5_000;
const BARRIER_TIMEOUT_MS = 10_000;
const WRITE_TIMEOUT_MS = 10_000;
const THROTTLED_WAIT_MS_MAX = 2_000;
const CREDIT_BYTES = 4 * 1024 * 1024;

/**
 * Kafka topics as a CommandLog. An offset here is Kafka's plus one. The log joins no consumer group, and writes only on `append`.
 *
 * A barrier is the last stable offset at the partition's leader. That is not quite linearizable: a deposed leader may report its old end
 * for up to half a second, and an open transaction hides all records written after it began.
 */
export class KafkaCommandLog implements CommandLog {
  protected readonly brokers: Brokers;
  protected readonly topicList: Topics;
  protected readonly offsets: PartitionOffsets;
  protected readonly tails: PartitionTails;
  private readonly deadlines: DeadlineWheel;
  /** Barrier gates by topic id and partition, so that a recreated topic gets new ones. */
  private readonly gates = new Map<string, BarrierGate>();
  /** Producers by topic id and partition. */
  private readonly producers = new Map<string, PartitionProducer>();
  private isClosed = false;

  constructor(protected readonly options: KafkaCommandLogOptions) {
    const { access, clock, scheduler, registry = null } = options;
    this.brokers = new Brokers(access, scheduler);
    this.topicList = new Topics(options, this.brokers, registry && new SchemaRegistry(registry));
    this.tails = new PartitionTails(this.brokers, this.topicList, options);
    this.offsets = new PartitionOffsets(this.brokers, this.topicList, this.tails);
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
    return [...this.topicList.problems.values(), ...this.tails.problems];
  }

  /** Messages about records that open transactions hide from readers, or that are not decoded or applied as their producers meant. */
  get warnings(): readonly string[] {
    return [...this.tails.hidden, ...this.topicList.warnings];
  }

  /** The names of the topics whose views hold a table's rows, although Kafka deletes their records by age or size. */
  get expiringTables(): readonly string[] {
    return this.topicList.expiringTables;
  }

  /** The names of the topics in which this log has read a record without a timestamp. */
  get untimedTopics(): readonly string[] {
    return this.topicList.untimedTopics;
  }

  /** Names the topics that have no map view from now on. */
  omitViews(names: readonly string[]): void {
    this.topicList.omitViews(names);
  }

  async topic(name: string): Promise<LogTopic> {
    return (await this.topicList.find({ topic: name, partition: 0 })).logTopic;
  }

  async append(target: Target, batch: Buffer, { timeoutMs = WRITE_TIMEOUT_MS } = {}): Promise<AppendResult> {
    const { logTopic, findings } = await this.topicList.find(target);
    if (!this.options.isWritable)
      throw new TidelineError('method-not-allowed', `topic ${target.topic} is only read: see --kafka-write`);
    if (findings.has('decoded')) {
      const message = `topic ${target.topic} has records with schemas or of Kafka Connect: its other consumers could not read a plain one`;
      throw new TidelineError('method-not-allowed', message);
    }
    const key = `${logTopic.id}/${target.partition}`;
    const producer =
      this.producers.get(key) ??
      new PartitionProducer(
        { ...target, id: logTopic.id },
        { ...this.options, brokers: this.brokers, topics: this.topicList },
      );
    this.producers.set(key, producer);
    return producer.append(plainRecordsOf(batch), timeoutMs);
  }

  async fetch(
    target: Target,
    from: Offset,
    { maxBytes, maxWaitMs }: { readonly maxBytes: number; readonly maxWaitMs: number },
  ): Promise<LogPage> {
    const topic = await this.topicList.find(target);
    const answer = await this.page(topic, target.partition, from, maxBytes);
    if (answer.errorCode === KafkaError.offsetOutOfRange) throw await this.outOfRange(target, from);
    if (answer.errorCode !== KafkaError.none) throw errorOfPartition(answer.errorCode, nameOf(target));
    const records = new CommittedRecords(this.options.clock, topic, target.partition);
    const { batches, nextOffset, hasGaps } = await records.take(answer, from);
    const found = {
      batches,
      nextOffset,
      hasGaps,
      commitOffset: asOffset(answer.lastStableOffset),
      logStartOffset: offsetOfKafka(answer.logStartOffset),
    };
    if (found.nextOffset > from || maxWaitMs === 0) return found;
    const overdue = new Observable<void>((subscriber) =>
      this.options.scheduler.after(maxWaitMs, () => subscriber.next()),
    );
    const chunks = this.tail(target, from, { creditBytes: maxBytes }).pipe(
      filter(({ nextOffset }) => nextOffset > from),
    );
    const chunk = await firstValueFrom(chunks.pipe(takeUntil(overdue)), {
      defaultValue: null,
    });
    return chunk === null ? found : { ...found, ...chunk };
  }

  /** Over a quota, a broker answers without topics and names a time to wait. @throws (rejects) TidelineError `overloaded` … */
  private async page(topic: KafkaTopic, partition: number, from: Offset, maxBytes: number): Promise<PartitionAnswer> {
    const partitions = [{ partition, fetchOffset: kafkaOffsetOf(from), partitionMaxBytes: maxBytes }];
    const asked = [{ topicId: topic.uuid, partitions }];
    const request = { maxWaitMs: 0, minBytes: 0, maxBytes, isolationLevel: READ_COMMITTED, topics: asked };
    const limits = { versionMin: FETCH_VERSION_MIN, timeoutMs: ANSWER_TIMEOUT_MS };
    for (let waitedMs = 0; ;) {
      const connection = await this.brokers.connection(topic.leaders[partition], 'pages');
      const { topics, errorCode, throttleTimeMs } = await connection.ask(fetch, request, limits);
      if (topics.length > 0) return topics[0].partitions[0];
      if (throttleTimeMs <= 0) throw errorOfPartition(errorCode, nameOf({ topic: topic.logTopic.name, partition }));
      if ((waitedMs += throttleTimeMs) > THROTTLED_WAIT_MS_MAX)
        throw new TidelineError('overloaded', `this node is over its quota at Kafka for the next ${throttleTimeMs} ms`);
      await pause(this.options.scheduler, throttleTimeMs);
    }
  }

  tail(
    target: Target,
    from: Offset,
    { creditBytes = CREDIT_BYTES, resumed, passesGaps = false }: TailOptions = {},
  ): Observable<TailChunk> {
    const leaderEpoch = (resumed?.term ?? 0) - 1;
    return defer(() => this.topicList.find(target)).pipe(
      switchMap((topic) => {
        for (const finding of resumed?.findings ?? []) topic.findings.add(finding);
        return this.tails.open({
          topic,
          partition: target.partition,
          from,
          leaderEpoch,
          creditBytes,
          passesGaps,
          heardAtMs: resumed?.heardAtMs,
        });
      }),
      catchError((error: unknown) =>
        defer(async () => {
          const isExplained =
            !isTidelineError(error, 'offset-out-of-range') || 'divergedAfter' in toTidelineError(error).details;
          throw isExplained ? error : await this.outOfRange(target, from);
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
      ask: async () => ({ offset: asOffset(await this.offsets.end(target)), time: logTimeNow(clock) }),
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
    const { firstOffset: logStartOffset, lastOffset } = await this.extent(target);
    const message = `offset ${from} is not in ${nameOf(target)}, which begins at ${logStartOffset}`;
    const details = { logStartOffset, ...(from > lastOffset + 1 && { divergedAfter: lastOffset }) };
    return new TidelineError('offset-out-of-range', message, { details });
  }

  async close(): Promise<void> {
    this.isClosed = true;
    this.tails.close();
    this.topicList.close();
    this.brokers.close();
  }
}
