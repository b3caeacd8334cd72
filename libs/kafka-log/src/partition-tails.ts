import { KafkaError, READ_COMMITTED, fetch } from '#kafka';
import type { TailChunk } from '#command-log';
import { asOffset, pause, toTidelineError } from '#kernel';
import { Observable } from 'rxjs';
import { CLOSED, errorOfPartition, type Brokers, type Purpose } from './brokers.js';
import { kafkaOffsetOf } from './committed-records.js';
import { PartitionTail, type PartitionAnswer, type TailOwner, type TailRequest } from './partition-tail.js';
import { idOf, type Topics } from './topics.js';

/** Fetch names topics by id since Kafka 3.1, which distinguishes a recreated topic. */
export const FETCH_VERSION_MIN = 13;
/** Duration of a long poll for new records. A partition that is added meanwhile waits for it to end. */
const LONG_POLL_MS = 500;
/** Duration of a poll while another tail of its broker is about to need one. */
const SHORT_POLL_MS = 20;
const ANSWER_TIMEOUT_MS = 10_000;
/** Kafka 3.6 and 3.7 cancel a read from tiered storage after the request's longest wait. A broker that has records answers at once. */
const STARVED_WAIT_MS = 5_000;
const STARVED_PAUSE_MS = 100;
const ANSWER_BYTES_MAX = 8 * 1024 * 1024;

/**
 * Follows partitions on their leaders. Each broker has at most three Fetch requests in flight, for all tails with credit: an immediate
 * one for lagging tails, a long poll for new records, and a second one for the tails that have missed it. A request names a partition once,
 * so its tails take turns.
 */
export class PartitionTails implements TailOwner {
  /** Least recently served first, because only a request's first partition gets a batch that exceeds the requested bytes. */
  private readonly tails = new Set<PartitionTail>();
  /** Requests under way, by broker and purpose. */
  private readonly busy = new Set<string>();

  constructor(
    private readonly brokers: Brokers,
    private readonly topics: Topics,
    readonly options: TailOwner['options'],
  ) {}

  /** Ends with `unknown-topic`, `offset-out-of-range` or `shutting-down`. */
  open(request: TailRequest): Observable<TailChunk> {
    return new Observable((subscriber) => {
      const tail = new PartitionTail(request, subscriber, this);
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
    if (!tail.isFree || !this.tails.has(tail)) return;
    const leader = this.leaderOf(tail);
    if (leader === null) return;
    void this.run(leader, 'long-poll');
    void this.run(leader, 'second-poll');
    void this.run(leader, 'backlog');
  }

  /** Ends the tails that are beyond the end of a later leader's log, before a read relies on what they have delivered. */
  checkEnd(place: string, end: { readonly offset: number; readonly leaderEpoch: number }): void {
    for (const tail of this.tails) {
      const isOfEarlierLeader = tail.leaderEpoch >= 0 && tail.leaderEpoch < end.leaderEpoch;
      if (tail.place === place && isOfEarlierLeader && kafkaOffsetOf(tail.position) > end.offset)
        tail.diverge(end.offset);
    }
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

  /** Messages about partitions that cannot be read. */
  get problems(): readonly string[] {
    return [...new Set([...this.tails].flatMap(({ problem }) => problem ?? []))];
  }

  /** Called when leaders may have changed. */
  wakeAll(): void {
    for (const tail of this.tails) this.wake(tail);
  }

  /** Returns null if the partition has no leader. If the topic is gone, it also fails the tail. */
  private leaderOf(tail: PartitionTail): number | null {
    const { logTopic } = tail.topic;
    try {
      tail.topic = this.topics.partition({ topic: logTopic.name, id: logTopic.id, partition: tail.partition });
      const leader = tail.topic.leaders[tail.partition];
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
      } catch (error) {
        for (const tail of tails) tail.retryAfter(toTidelineError(error));
        void this.topics.refresh();
      } finally {
        for (const tail of tails) tail.isInFlight = false;
      }
    }
    this.busy.delete(key);
    // A tail may have moved on to the other request, or to another broker.
    if (hasAsked) this.wakeAll();
  }

  /** Returns the tails for the next request, each partition once. */
  private choose(broker: number, purpose: Purpose): PartitionTail[] {
    const chosen = new Map<string, PartitionTail>();
    if (purpose === 'second-poll' && !this.busy.has(`${broker}/long-poll`)) return [];
    for (const tail of this.tails) {
      if (!tail.isFree || chosen.has(tail.place) || this.leaderOf(tail) !== broker) continue;
      if (tail.isBehind === (purpose === 'backlog')) chosen.set(tail.place, tail);
    }
    const tails = [...chosen.values()];
    for (const tail of tails) tail.isInFlight = true;
    return tails;
  }

  private pollMsAt(broker: number): number {
    for (const { isConverting, isBehind, isInFlight, topic, partition } of this.tails)
      if ((isConverting || (isBehind && isInFlight)) && topic.leaders[partition] === broker) return SHORT_POLL_MS;
    return LONG_POLL_MS;
  }

  private async fetch(broker: number, purpose: Purpose, tails: readonly PartitionTail[]): Promise<void> {
    const isStarved = tails.some((tail) => tail.isStarved);
    const maxWaitMs = isStarved ? STARVED_WAIT_MS : tails.some(({ isBehind }) => isBehind) ? 0 : this.pollMsAt(broker);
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
          partitions: ofTopic.map(({ partition, position, leaderEpoch, bytesMax }) => ({
            partition,
            fetchOffset: kafkaOffsetOf(position),
            lastFetchedEpoch: leaderEpoch,
            partitionMaxBytes: bytesMax,
          })),
        })),
      },
      { versionMin: FETCH_VERSION_MIN, timeoutMs: maxWaitMs + ANSWER_TIMEOUT_MS },
    );
    if (errorCode !== KafkaError.none) throw errorOfPartition(errorCode, `partitions of broker ${broker}`);
    const { scheduler } = this.options;
    for (const topic of topics) {
      for (const answer of topic.partitions) {
        const tail = byTopic.get(idOf(topic))?.find(({ partition }) => partition === answer.partition);
        if (tail === undefined || !this.tails.has(tail)) continue;
        void this.takeAnswer(tail, answer);
        // Other work on the event loop runs between two partitions. A tail that waits for a schema does not hold up the others.
        await new Promise<void>((resolve) => scheduler.defer(resolve));
        if (tail.isConverting) tail.announce(asOffset(answer.lastStableOffset));
      }
    }
    if (tails.every((tail) => tail.isStarved)) await pause(scheduler, STARVED_PAUSE_MS);
  }

  /** Never rejects. */
  private async takeAnswer(tail: PartitionTail, answer: PartitionAnswer): Promise<void> {
    const { errorCode, divergingEpoch, records } = answer;
    if (errorCode === KafkaError.offsetOutOfRange) return tail.fail(errorOfPartition(errorCode, tail.name));
    if (errorCode !== KafkaError.none) {
      tail.retryAfter(errorOfPartition(errorCode, tail.name));
      return this.topics.refresh();
    }
    if (divergingEpoch !== null) return tail.diverge(divergingEpoch.endOffset);
    const isServed = Boolean(records?.length) || answer.lastStableOffset < tail.position;
    if (isServed && this.tails.delete(tail)) this.tails.add(tail);
    tail.isConverting = true;
    try {
      await tail.take(answer);
    } catch (error) {
      tail.announce(asOffset(answer.lastStableOffset));
      tail.retryAfter(toTidelineError(error));
    }
    tail.isConverting = false;
    this.wake(tail);
  }

  close(): void {
    for (const tail of this.tails) tail.fail(CLOSED);
  }
}
