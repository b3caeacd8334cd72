import { KafkaError, READ_COMMITTED, fetch, type ResponseOf } from '#kafka';
import type { TailChunk } from '#command-log';
import { TidelineError, asOffset, toTidelineError, pause, type Clock, type Offset, type Scheduler } from '#kernel';
import { Observable, type Subscriber } from 'rxjs';
import { CLOSED, errorOfPartition, type Brokers, type Purpose } from './brokers.js';
import { CommittedRecords, kafkaOffsetOf } from './committed-records.js';
import type { Documents } from './schemas/documents.js';
import type { KafkaTopic, Topics } from './topics.js';

/** Fetch names topics by id since Kafka 3.1, which distinguishes a recreated topic. */
export const FETCH_VERSION_MIN = 13;
/** Duration of a long poll for new records. A partition that is added meanwhile waits for it to end. */
const LONG_POLL_MS = 500;
const ANSWER_TIMEOUT_MS = 10_000;
const RETRY_MS = 100;
/** Bytes per partition in a response. Converting this much blocks the event loop for some milliseconds. */
const PARTITION_BYTES_MAX = 1024 * 1024;
const ANSWER_BYTES_MAX = 8 * 1024 * 1024;

type PartitionAnswer = ResponseOf<typeof fetch>['topics'][number]['partitions'][number];

/** Reads a partition from an offset on, until it is unsubscribed. */
class PartitionTail {
  isBehind = true;
  /** True while the tail is in a pending Fetch request. */
  isInFlight = false;
  private heldBytes = 0;
  /** Wall-clock time of the broker's last response for this partition. */
  private lastResponseAtMs: number;
  /** Offsets between the last stable offset and the high watermark, which an open transaction hides. */
  hiddenRecords = 0;
  /** The broker's authorization error, or null if reading is allowed. */
  rejection: string | null = null;
  private readonly records: CommittedRecords;

  constructor(
    readonly topic: KafkaTopic,
    readonly partition: number,
    public position: Offset,
    private readonly creditBytes: number,
    private readonly subscriber: Subscriber<TailChunk>,
    private readonly tails: PartitionTails,
    private readonly clock: Clock,
  ) {
    this.lastResponseAtMs = clock.wallMs();
    this.records = new CommittedRecords(clock, tails.documents, { partition, partitions: topic.logTopic.partitions });
  }

  get place(): string {
    return `${this.topic.logTopic.id}/${this.partition}`;
  }

  get bytesMax(): number {
    return Math.min(PARTITION_BYTES_MAX, this.creditBytes - this.heldBytes);
  }

  /** @throws (rejects) TidelineError for records that are damaged */
  async take(answer: PartitionAnswer): Promise<void> {
    const { shared, name } = this.topic.logTopic;
    const silentMs = this.clock.wallMs() - this.lastResponseAtMs;
    this.lastResponseAtMs += silentMs;
    if (silentMs > (shared?.snapshotAgeMsMax ?? Infinity)) {
      const message = `deletions of topic ${name} may have disappeared while nothing was heard of it`;
      this.fail(new TidelineError('offset-out-of-range', message));
      return;
    }
    this.hiddenRecords = Math.max(0, answer.highWatermark - answer.lastStableOffset);
    const end = asOffset(answer.lastStableOffset);
    const { batches, nextOffset } = await this.records.take(answer, this.position);
    this.isBehind = nextOffset <= end;
    if (this.records.hasMisplacedKeys) this.tails.scatter(this.topic);
    if (this.subscriber.closed || (batches.length === 0 && nextOffset === this.position)) return;
    this.position = nextOffset;
    this.heldBytes += batches.length;
    let isReleased = false;
    const release = (): void => {
      if (isReleased) return;
      isReleased = true;
      this.heldBytes -= batches.length;
      this.tails.wake(this);
    };
    this.subscriber.next({ batches, nextOffset, commitOffset: end, release });
  }

  fail(error: TidelineError): void {
    this.tails.remove(this);
    this.subscriber.error(error);
  }
}

/**
 * Follows partitions on their leaders. Each broker has at most two Fetch requests in flight, for all partitions with credit: an immediate
 * one for lagging partitions, and a long poll for new records. A partition is in one of them at a time.
 */
export class PartitionTails {
  /** Least recently served first, because only a request's first partition gets a batch that exceeds the requested bytes. */
  private readonly tails = new Set<PartitionTail>();
  /** Requests under way, by broker and purpose. */
  private readonly busy = new Set<string>();

  constructor(
    private readonly brokers: Brokers,
    private readonly topics: Topics,
    readonly documents: Documents,
    private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler },
  ) {}

  /** Ends with `unknown-topic`, `offset-out-of-range` or `shutting-down`. */
  open(
    topic: KafkaTopic,
    partition: number,
    { from, creditBytes }: { readonly from: Offset; readonly creditBytes: number },
  ): Observable<TailChunk> {
    return new Observable((subscriber) => {
      const tail = new PartitionTail(topic, partition, from, creditBytes, subscriber, this, this.time.clock);
      this.tails.add(tail);
      this.wake(tail);
      return () => this.remove(tail);
    });
  }

  remove(tail: PartitionTail): void {
    this.tails.delete(tail);
  }

  /** Resumes fetching for a tail that has credit. */
  wake(tail: PartitionTail): void {
    if (tail.isInFlight || tail.bytesMax <= 0 || !this.tails.has(tail)) return;
    const leader = this.leaderOf(tail);
    if (leader === null) return;
    void this.run(leader, 'long-poll');
    void this.run(leader, 'backlog');
  }

  /** Records that the topic's keys may be in any partition. */
  scatter({ logTopic }: KafkaTopic): void {
    this.topics.scatter(logTopic.id);
  }

  /** Messages about offsets that open transactions hide. */
  get hidden(): readonly string[] {
    const hidden = [...this.tails].filter(({ hiddenRecords }) => hiddenRecords > 0);
    const texts = hidden.map(
      ({ hiddenRecords, partition, topic: { logTopic } }) =>
        `an open transaction hides the last ${hiddenRecords} offsets of partition ${partition} of topic ${logTopic.name}`,
    );
    return [...new Set(texts)];
  }

  /** Messages about partitions that this node may not read. */
  get rejections(): readonly string[] {
    return [...new Set([...this.tails].flatMap(({ rejection }) => rejection ?? []))];
  }

  /** Called when leaders may have changed. */
  wakeAll(): void {
    for (const tail of this.tails) this.wake(tail);
  }

  /** Returns null if the partition has no leader. If the topic is gone, it also fails the tail. */
  private leaderOf(tail: PartitionTail): number | null {
    const { logTopic } = tail.topic;
    try {
      const leader = this.topics.partition({ topic: logTopic.name, id: logTopic.id, partition: tail.partition })
        .leaders[tail.partition];
      return leader < 0 ? null : leader;
    } catch (error) {
      tail.fail(toTidelineError(error));
      return null;
    }
  }

  private async run(broker: number, purpose: Purpose): Promise<void> {
    const key = `${broker}/${purpose}`;
    if (this.busy.has(key)) return;
    this.busy.add(key);
    let hasAsked = false;
    for (let tails = this.choose(broker, purpose); tails.length > 0; tails = this.choose(broker, purpose)) {
      hasAsked = true;
      try {
        await this.fetch(broker, purpose, tails);
      } catch {
        await this.topics.refresh();
        await pause(this.time.scheduler, RETRY_MS);
      } finally {
        for (const tail of tails) tail.isInFlight = false;
      }
    }
    this.busy.delete(key);
    // A tail may have moved on to the other request, or to another broker.
    if (hasAsked) this.wakeAll();
  }

  /** Returns the tails for the next request, each partition once. During a long poll, the other request takes the tails that missed it. */
  private choose(broker: number, purpose: Purpose): PartitionTail[] {
    const chosen = new Map<string, PartitionTail>();
    const isLongPolling = this.busy.has(`${broker}/long-poll`);
    for (const tail of this.tails) {
      if (tail.isInFlight || tail.bytesMax <= 0 || chosen.has(tail.place) || this.leaderOf(tail) !== broker) continue;
      if (purpose === 'long-poll' ? !tail.isBehind : tail.isBehind || isLongPolling) chosen.set(tail.place, tail);
    }
    const tails = [...chosen.values()];
    for (const tail of tails) tail.isInFlight = true;
    return tails;
  }

  private async fetch(broker: number, purpose: Purpose, tails: readonly PartitionTail[]): Promise<void> {
    const maxWaitMs = tails.some(({ isBehind }) => isBehind) ? 0 : LONG_POLL_MS;
    const byTopic = new Map<string, PartitionTail[]>();
    for (const tail of tails) {
      const { id } = tail.topic.logTopic;
      byTopic.set(id, [...(byTopic.get(id) ?? []), tail]);
    }
    const connection = await this.brokers.connection(broker, purpose);
    const { topics, errorCode } = await connection.ask(
      fetch,
      {
        maxWaitMs,
        minBytes: 1,
        maxBytes: ANSWER_BYTES_MAX,
        isolationLevel: READ_COMMITTED,
        topics: [...byTopic.values()].map((ofTopic) => ({
          topicId: ofTopic[0].topic.uuid,
          partitions: ofTopic.map(({ partition, position, bytesMax }) => ({
            partition,
            fetchOffset: kafkaOffsetOf(position),
            partitionMaxBytes: bytesMax,
          })),
        })),
      },
      { versionMin: FETCH_VERSION_MIN, timeoutMs: maxWaitMs + ANSWER_TIMEOUT_MS },
    );
    if (errorCode !== KafkaError.none) throw errorOfPartition(errorCode, `partitions of broker ${broker}`);
    let failure: TidelineError | null = null;
    for (const { topicId, partitions } of topics) {
      const ofTopic = byTopic.get(`kafka-${topicId.toString('hex')}`) ?? [];
      for (const answer of partitions) {
        const tail = ofTopic.find(({ partition }) => partition === answer.partition);
        if (tail === undefined) continue;
        const error = await this.takeAnswer(tail, answer);
        failure ??= error;
        // Other work on the event loop runs between two partitions.
        await new Promise<void>((resolve) => this.time.scheduler.defer(resolve));
      }
    }
    if (failure !== null) throw failure;
  }

  /** Returns an error if the metadata must be refreshed, or else null. */
  private async takeAnswer(tail: PartitionTail, answer: PartitionAnswer): Promise<TidelineError | null> {
    const { errorCode } = answer;
    try {
      if (errorCode === KafkaError.none) {
        tail.rejection = null;
        if (answer.records!.length > 0 && this.tails.delete(tail)) this.tails.add(tail);
        await tail.take(answer);
        return null;
      }
      const error = errorOfPartition(errorCode, `partition ${tail.partition} of topic ${tail.topic.logTopic.name}`);
      if (error.code === 'forbidden') tail.rejection = error.message;
      if (errorCode !== KafkaError.offsetOutOfRange) return error;
      tail.fail(error);
      return null;
    } catch (error) {
      return toTidelineError(error);
    }
  }

  close(): void {
    for (const tail of this.tails) tail.fail(CLOSED);
  }
}
