import type { Target } from '#command-log';
import { KafkaError, LATEST, READ_COMMITTED, READ_UNCOMMITTED, fetch, listOffsets, metadata } from '#kafka';
import { unknownTopic } from '#kernel';
import { errorOfPartition, nameOf, type Brokers } from './brokers.js';
import { FETCH_VERSION_MIN, type PartitionTails } from './partition-tails.js';
import type { KafkaTopic, Topics } from './topics.js';

const ANSWER_TIMEOUT_MS = 5_000;

/** An offset reported by a partition's leader, with that leader's epoch. */
interface LeaderOffset {
  readonly offset: number;
  readonly leaderEpoch: number;
}

/** Asks partition leaders for offsets. All offsets here are Kafka's. */
export class PartitionOffsets {
  /** The last known ends of the committed records, by the id of the topic and partition. */
  private readonly ends = new Map<string, LeaderOffset>();

  constructor(
    private readonly brokers: Brokers,
    private readonly topics: Topics,
    private readonly tails: PartitionTails,
  ) {}

  /**
   * Returns the last stable offset. Fetch gives it in one request, and names the topic by id. But a new leader may not know yet how far its
   * predecessor had committed, and only ListOffsets refuses to answer until then. So each leader epoch begins with ListOffsets.
   */
  async end(target: Target): Promise<number> {
    const topic = await this.topics.find(target);
    const key = `${topic.logTopic.id}/${target.partition}`;
    // Over a quota, a broker answers a Fetch late and mutes its connection. The quota does not count ListOffsets.
    const known = this.brokers.isThrottled ? undefined : this.ends.get(key);
    const end =
      (known && (await this.endFrom(topic, target.partition, known))) ??
      (await this.listedEnd({ ...target, id: topic.logTopic.id }));
    this.ends.set(key, end);
    return end.offset;
  }

  /** Returns the last stable offset by ListOffsets, and ends the tails that an earlier leader has led beyond it. */
  async listedEnd(target: Required<Target>): Promise<LeaderOffset> {
    const end = await this.ask(target, LATEST);
    this.tails.checkEnd(`${target.id}/${target.partition}`, end);
    return end;
  }

  /** Returns the high watermark by ListOffsets. It counts the records of open transactions. */
  async writtenEnd(target: Target): Promise<number> {
    return (await this.ask(target, LATEST, READ_UNCOMMITTED)).offset;
  }

  /** Returns null if the leader has changed or the topic is gone. */
  private async endFrom(
    { uuid, leaders }: KafkaTopic,
    partition: number,
    { offset, leaderEpoch }: LeaderOffset,
  ): Promise<LeaderOffset | null> {
    const asked = { partition, currentLeaderEpoch: leaderEpoch, fetchOffset: offset, partitionMaxBytes: 1 };
    const request = {
      maxWaitMs: 0,
      minBytes: 0,
      maxBytes: 1,
      isolationLevel: READ_COMMITTED,
      topics: [{ topicId: uuid, partitions: [asked] }],
    };
    try {
      const connection = await this.brokers.connection(leaders[partition], 'immediate');
      const limits = { versionMin: FETCH_VERSION_MIN, timeoutMs: ANSWER_TIMEOUT_MS };
      const { topics } = await connection.ask(fetch, request, limits);
      const answer = topics[0]?.partitions[0];
      return answer?.errorCode === KafkaError.none ? { offset: answer.lastStableOffset, leaderEpoch } : null;
    } catch {
      return null;
    }
  }

  /** Returns the offset of the first record not before a time, or an end of the log; −1: there is none. */
  async at(target: Target, timestamp: number): Promise<number> {
    return (await this.ask(target, timestamp)).offset;
  }

  /**
   * ListOffsets names the topic by name, and the topic may have been recreated. So a Metadata request follows on the same connection, and
   * the answer counts only if the topic's id is unchanged.
   */
  private async ask(target: Target, timestamp: number, isolationLevel: number = READ_COMMITTED): Promise<LeaderOffset> {
    const { logTopic, uuid, leaders } = await this.topics.find(target);
    const { partition } = target;
    const { name } = logTopic;
    try {
      const connection = await this.brokers.connection(leaders[partition], 'immediate');
      const limits = { timeoutMs: ANSWER_TIMEOUT_MS };
      const partitions = [{ partition, timestamp }];
      const [offsets, now] = await Promise.all([
        connection.ask(listOffsets, { isolationLevel, topics: [{ name, partitions }] }, limits),
        connection.ask(metadata, { topics: [{ name }], allowAutoTopicCreation: false }, limits),
      ]);
      if (!now.topics[0].topicId.equals(uuid)) throw unknownTopic(name);
      const answer = offsets.topics[0].partitions[0];
      if (answer.errorCode !== KafkaError.none) throw errorOfPartition(answer.errorCode, nameOf(target));
      return answer;
    } catch (error) {
      void this.topics.refresh();
      throw error;
    }
  }
}
