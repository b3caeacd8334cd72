import type { LogTopic } from '#command-log';
import { mapInTurns, TidelineError, birthOf, isTidelineError } from '#kernel';
import type { CommittedOffset, GroupStore, PartitionOfTopic } from '#groups';
import { SYSTEM_USER } from '../access/user.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { partitionName } from './view-group-store.js';

export interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

/** A committed offset as users name it. */
export interface TopicOffset extends TopicPartition {
  readonly offset: number;
  readonly metadata: string;
}

/** Returns where a group continues, or null if it has committed no position. */
export const positionOf = (committed: TopicOffset | null): number | null =>
  committed === null || committed.offset < 0 ? null : committed.offset;

/** The most bytes of metadata that a client may commit with an offset. */
export const METADATA_BYTES_MAX = 4_096;

/** One request may ask for many groups at once, and the look-up of an unknown topic waits for the leader of the metadata. */
const LOOK_UPS_AT_ONCE = 16;

const LETTERS_MARK = '~';

/**
 * Returns the name under which a group's transactions keep their position in the dead letters of a partition. The group's own offset
 * cannot serve, since it is past every such record. @throws TidelineError `bad-request`
 */
export const placeOfLetters = ({ topicId, partition }: PartitionOfTopic, letterLog: string): PartitionOfTopic => {
  if (!/^[^/]{1,300}$/.test(letterLog)) throw new TidelineError('bad-request', 'this is no log of dead letters');
  return { topicId: topicId + LETTERS_MARK + letterLog, partition };
};

/** Committed offsets by topic name. They are stored by topic id, so a deleted topic's offsets do not apply to its successor. */
export class GroupOffsets {
  constructor(
    private readonly store: GroupStore,
    private readonly topics: TopicDirectory,
  ) {}

  /** Returns all offsets that the group has committed for topics that still exist. */
  async of(group: string): Promise<readonly TopicOffset[]> {
    const committed = (await this.store.offsets(group)).filter(({ topicId }) => !topicId.includes(LETTERS_MARK));
    const hasUnknownTopic = committed.some(({ topicId }) => this.topics.withId(topicId) === undefined);
    if (hasUnknownTopic) await this.topics.describe(SYSTEM_USER);
    return committed.flatMap(({ topicId, partition, offset, metadata }) => {
      const topic = this.topics.withId(topicId);
      return topic === undefined ? [] : [{ topic: topic.name, partition, offset, metadata }];
    });
  }

  /** Returns each partition's committed offset, or null. Topics are looked up by name, so one that is not cached yet keeps its offsets. */
  async at(group: string, asked: readonly TopicPartition[]): Promise<readonly (TopicOffset | null)[]> {
    const committed = new Map((await this.store.offsets(group)).map((each) => [partitionName(each), each]));
    const readTopics = new Set(
      [...committed.values()].filter(({ offset }) => offset >= 0).map(({ topicId }) => topicId),
    );
    return mapInTurns(
      asked,
      async (place) => {
        const known = await this.placeOf(place).catch((error: unknown) => {
          if (isTidelineError(error, 'unknown-topic') || isTidelineError(error, 'unknown-partition')) return null;
          throw error;
        });
        if (known === null) return null;
        const found = committed.get(partitionName(known));
        if (found !== undefined) return { ...place, offset: found.offset, metadata: found.metadata };
        // A group that was reading the topic begins with a child's first record, whatever its `auto.offset.reset` says.
        const birth = birthOf(this.topics.known(place.topic) ?? {}, place.partition);
        return birth === null || !readTopics.has(known.topicId)
          ? null
          : { ...place, offset: birth.fence + 1, metadata: '' };
      },
      LOOK_UPS_AT_ONCE,
    );
  }

  /** Returns the offset after the last dead letter of a log whose transaction has committed, or null. */
  async inLetters(group: string, place: TopicPartition, letterLog: string): Promise<number | null> {
    const name = partitionName(placeOfLetters(await this.placeOf(place), letterLog));
    return (await this.store.offsets(group)).find((each) => partitionName(each) === name)?.offset ?? null;
  }

  /**
   * A negative offset is stored, as in Kafka, and means that the group has no position. kafkajs commits −1 or −2 to begin anew.
   * @throws (rejects) TidelineError `unknown-topic` · `unknown-partition` · `bad-request`
   */
  commitsOf(offsets: readonly TopicOffset[]): Promise<readonly CommittedOffset[]> {
    return mapInTurns(offsets, async ({ topic, partition, offset, metadata }) => {
      if (!Number.isSafeInteger(offset)) throw new TidelineError('bad-request', `${offset} is not an offset`);
      if (Buffer.byteLength(metadata) > METADATA_BYTES_MAX)
        throw new TidelineError('record-too-large', `metadata have at most ${METADATA_BYTES_MAX} bytes`);
      return { ...(await this.placeOf({ topic, partition })), offset, metadata };
    });
  }

  /** @throws (rejects) TidelineError `unknown-topic` · `unknown-partition` */
  async placeOf({ topic, partition }: TopicPartition): Promise<PartitionOfTopic> {
    const { id, partitions } = await this.topics.topic(topic);
    if (partition >= 0 && partition < partitions) return { topicId: id, partition };
    throw new TidelineError('unknown-partition', `topic ${topic} has partitions 0 to ${partitions - 1}`);
  }

  /** Unknown topics are left out of the result. */
  async partitionCounts(names: readonly string[]): Promise<ReadonlyMap<string, number>> {
    const found = await Promise.all(
      [...new Set(names)].map((name) =>
        this.topics.topic(name).catch((error: unknown): LogTopic | null => {
          if (isTidelineError(error, 'unknown-topic')) return null;
          throw error;
        }),
      ),
    );
    return new Map(found.flatMap((topic) => (topic === null ? [] : [[topic.name, topic.partitions]])));
  }
}
