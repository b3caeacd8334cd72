import { phraseOfTransaction, type LogTopic, type PartitionEnd, type Target, type TopicSource } from '#command-log';
import { KafkaError, READ_COMMITTED, fetch, metadata } from '#kafka';
import { TidelineError, asOffset, isTidelineError } from '#kernel';
import { errorOfPartition, nameOf } from './brokers.js';
import { KafkaCommandLog } from './kafka-command-log.js';
import { oldestTransactionAt } from './open-transaction.js';
import { FETCH_VERSION_MIN } from './partition-tails.js';
import { KnownSettings } from './topic-settings.js';
import type { KafkaTopic } from './topics.js';

const LIMITS = { timeoutMs: 5_000 };

/** The topics of a Kafka that topics of the cluster follow. */
export class KafkaTopicSource extends KafkaCommandLog implements TopicSource {
  /** The last ends of each topic, by its name. A failure removes them. */
  private readonly lastEnds = new Map<string, readonly PartitionEnd[]>();

  get label(): string {
    return this.options.access.seeds.map(({ host, port }) => `${host}:${port}`).join(',');
  }

  override async topic(name: string): Promise<LogTopic> {
    return (await this.find(name)).logTopic;
  }

  async ends(name: string): ReturnType<TopicSource['ends']> {
    // An added partition or another leader fails the first attempt.
    return this.askEnds(name).catch(() => this.askEnds(name));
  }

  async retentionMsOf(name: string): Promise<number | null> {
    const { id } = await this.topic(name);
    return (await new KnownSettings(this.brokers, this.options.clock).of(name, id))?.retentionMs ?? null;
  }

  async openTransactionOf(target: Target, { stable }: Pick<PartitionEnd, 'stable'>): Promise<string> {
    const found = await this.topicList
      .find(target)
      .then(({ leaders }) => oldestTransactionAt(this.brokers, leaders[target.partition], target))
      .catch(() => null);
    return phraseOfTransaction(target.partition, found ?? { offset: stable });
  }

  problemOf(name: string): string | null {
    return (
      this.tails.problems.find((problem) => `${problem.replaceAll(':', ' ')} `.includes(` topic ${name} `)) ?? null
    );
  }

  private async find(name: string): Promise<KafkaTopic> {
    return this.topicList.find({ topic: name, partition: 0 }).catch((cause: unknown) => {
      const problem = isTidelineError(cause, 'unknown-topic') ? this.topicList.problems.get(name) : undefined;
      throw problem === undefined ? cause : new TidelineError('not-ready', problem, { cause });
    });
  }

  private async askEnds(name: string): ReturnType<TopicSource['ends']> {
    const topic = await this.find(name);
    const ends = (this.lastEnds.get(name) ?? []).slice(0, topic.leaders.length);
    try {
      const leaders = [...new Set(topic.leaders)];
      await Promise.all([...leaders.map((leader) => this.askLeader(topic, leader, ends)), this.checkCount(topic)]);
    } catch (error) {
      this.lastEnds.delete(name);
      await this.topicList.refresh();
      throw error;
    }
    this.lastEnds.set(name, ends);
    return { topic: topic.logTopic, ends };
  }

  private async checkCount({ logTopic: { name }, leaders }: KafkaTopic): Promise<void> {
    const connection = await this.brokers.connection(leaders[0], 'immediate');
    const { topics } = await connection.ask(metadata, { topics: [{ name }], allowAutoTopicCreation: false }, LIMITS);
    if (topics[0].partitions.length > leaders.length)
      throw new TidelineError('no-leader', `topic ${name} has gained partitions`);
  }

  /** Renews the ends of one broker's partitions. Each leader epoch begins with ListOffsets, for the reason that PartitionOffsets gives. */
  private async askLeader(
    { logTopic, uuid, leaders }: KafkaTopic,
    leader: number,
    ends: PartitionEnd[],
  ): Promise<void> {
    const { name: topic, id } = logTopic;
    const own = leaders.flatMap((each, partition) => (each === leader ? partition : []));
    const list = async (partition: number): Promise<void> => {
      const { offset, leaderEpoch } = await this.offsets.listedEnd({ topic, id, partition });
      ends[partition] = { stable: asOffset(offset), written: asOffset(offset), term: leaderEpoch + 1 };
    };
    const listWithOpen = async (partition: number): Promise<void> => {
      const written = await this.offsets.writtenEnd({ topic, id, partition });
      await list(partition);
      if (written > ends[partition].stable) ends[partition] = { ...ends[partition], written: asOffset(written) };
    };
    await Promise.all(own.filter((partition) => ends[partition] === undefined).map(list));
    const partitions = own.map((partition) => {
      const { written, term } = ends[partition];
      return { partition, currentLeaderEpoch: term - 1, fetchOffset: written, partitionMaxBytes: 1 };
    });
    const request = { maxWaitMs: 0, minBytes: 0, maxBytes: 1, isolationLevel: READ_COMMITTED };
    const connection = await this.brokers.connection(leader, 'immediate');
    const { topics } = await connection.ask(
      fetch,
      { ...request, topics: [{ topicId: uuid, partitions }] },
      { ...LIMITS, versionMin: FETCH_VERSION_MIN },
    );
    // Over a quota, a broker answers a Fetch without topics.
    if (topics.length === 0) return void (await Promise.all(own.map(listWithOpen)));
    for (const { partition, errorCode, lastStableOffset, highWatermark } of topics[0].partitions) {
      if (errorCode !== KafkaError.none) throw errorOfPartition(errorCode, nameOf({ topic, partition }));
      ends[partition] = { ...ends[partition], stable: asOffset(lastStableOffset), written: asOffset(highWatermark) };
    }
  }
}
