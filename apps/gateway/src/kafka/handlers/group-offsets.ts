import { offsetCommit, offsetDelete, offsetFetch, type RequestOf } from '#kafka';
import { birthOf } from '#kernel';
import { SYSTEM_USER } from '../../access/user.js';
import type { CommittedOffset } from '#groups';
import type { TopicOffset } from '../../groups/group-offsets.js';
import { KafkaError, errorNumberOf, groupErrorNumberOf } from '../errors.js';
import { coordinatorFor } from './group-members.js';
import { kafkaBoundOf } from '../log-starts.js';
import { handler, type KafkaCall } from './handler.js';

/** From this version on one request asks for several groups. */
const SEVERAL_SINCE = 8;
const NO_OFFSET = -1;

type CommittedTopic = RequestOf<typeof offsetCommit>['topics'][number];

/** Returns the offset to store, or the error number that rejects it. */
const commitOf = async (
  topic: string,
  { partition, committedOffset, committedMetadata }: CommittedTopic['partitions'][number],
  { server, client }: KafkaCall,
): Promise<CommittedOffset | number> => {
  try {
    client.user.allowAll('read', topic);
    const asked = { topic, partition, offset: committedOffset, metadata: committedMetadata ?? '' };
    const [commit] = await server.services.groups.offsets.commitsOf([asked]);
    return commit;
  } catch (error) {
    const number = groupErrorNumberOf(error);
    return number === KafkaError.offsetMetadataTooLarge ? number : errorNumberOf(error);
  }
};

export const offsetCommitHandler = handler({
  api: offsetCommit,
  async answer({ groupId, generationId: generation, memberId, groupInstanceId: instanceId, topics }, call) {
    const asked = await Promise.all(
      topics.map(async ({ name, partitions }) => ({
        name,
        partitions: await Promise.all(
          partitions.map(async (each) => ({ partition: each.partition, commit: await commitOf(name, each, call) })),
        ),
      })),
    );
    const commits = asked.flatMap(({ partitions }) =>
      partitions.flatMap(({ commit }) => (typeof commit === 'number' ? [] : [commit])),
    );
    let errorCode: number = KafkaError.none;
    try {
      await coordinatorFor(groupId, call).commit(groupId, { memberId, instanceId, generation }, commits);
    } catch (error) {
      errorCode = groupErrorNumberOf(error);
    }
    return {
      topics: asked.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partition, commit }) => ({
          partition,
          errorCode: typeof commit === 'number' ? commit : errorCode,
        })),
      })),
    };
  },
});

type Asked = RequestOf<typeof offsetFetch>['topics'];

/** A null `asked` selects all offsets that the group has committed. */
const committedOf = async (group: string, asked: Asked, { server, client }: KafkaCall) => {
  const { groups } = server.services;
  groups.allow(client.user, group);
  if (asked === null) return (await groups.offsets.of(group)).filter(({ topic }) => client.user.may('read', topic));
  const places = asked.flatMap(({ name: topic, partitions }) => partitions.map((partition) => ({ topic, partition })));
  const found = await groups.offsets.at(group, places);
  return places.map((place, i) => found[i] ?? { ...place, offset: NO_OFFSET, metadata: '' });
};

/** A group begins a child after its fence. While the child is empty its latest offset is 0, and tools would show a negative lag. */
const shownOffsetOf = async ({ topic, partition, offset }: TopicOffset, { server }: KafkaCall): Promise<number> => {
  const { topics, recordsEnd } = server.services;
  if (birthOf(topics.known(topic) ?? {}, partition)?.fence !== offset - 1) return offset;
  const end = await recordsEnd.of(SYSTEM_USER, { topic, partition }).catch(() => offset);
  return kafkaBoundOf(Math.min(offset, end));
};

const fetchOffsets = async (group: string, asked: Asked, call: KafkaCall) => {
  const topics = new Map<string, (Omit<TopicOffset, 'topic' | 'offset'> & Committed)[]>();
  try {
    const committed = await committedOf(group, asked, call);
    const offsets = await Promise.all(committed.map((each) => shownOffsetOf(each, call)));
    for (const [i, { topic, partition, metadata }] of committed.entries()) {
      const offset = offsets[i];
      const isRefused = !call.client.user.may('read', topic);
      const errorCode = isRefused ? KafkaError.topicAuthorizationFailed : KafkaError.none;
      const partitions = topics.get(topic) ?? [];
      topics.set(topic, partitions);
      const shown = isRefused ? { committedOffset: NO_OFFSET, metadata: '' } : { committedOffset: offset, metadata };
      partitions.push({ partition, ...shown, errorCode });
    }
    return { errorCode: KafkaError.none, topics: listOf(topics) };
  } catch (error) {
    const errorCode = groupErrorNumberOf(error);
    // Older versions have no top-level error, so each partition repeats it.
    for (const { name, partitions } of asked ?? [])
      topics.set(
        name,
        partitions.map((partition) => ({ partition, committedOffset: NO_OFFSET, metadata: '', errorCode })),
      );
    return { errorCode, topics: listOf(topics) };
  }
};

interface Committed {
  readonly committedOffset: number;
  readonly errorCode: number;
}
const listOf = <T>(topics: ReadonlyMap<string, readonly T[]>) =>
  [...topics].map(([name, partitions]) => ({ name, partitions }));

export const offsetFetchHandler = handler({
  api: offsetFetch,
  async answer({ groupId, topics, groups }, call) {
    if (call.version < SEVERAL_SINCE) return fetchOffsets(groupId, topics, call);
    const answers = groups.map(async (each) => ({
      groupId: each.groupId,
      ...(await fetchOffsets(each.groupId, each.topics, call)),
    }));
    return { groups: await Promise.all(answers) };
  },
});

export const offsetDeleteHandler = handler({
  api: offsetDelete,
  async answer({ groupId, topics }, { server, client }) {
    // As in Kafka, a topic that the user may not read fails alone.
    const readable = new Set(topics.map(({ name }) => name).filter((name) => client.user.may('read', name)));
    const places = topics
      .filter(({ name }) => readable.has(name))
      .flatMap(({ name: topic, partitions }) => partitions.map((each) => ({ topic, ...each })));
    try {
      await server.services.groups.forget(client.user, groupId, places);
    } catch (error) {
      return { errorCode: groupErrorNumberOf(error), topics: [] };
    }
    return {
      errorCode: KafkaError.none,
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partition }) => ({
          partition,
          errorCode: readable.has(name) ? KafkaError.none : KafkaError.topicAuthorizationFailed,
        })),
      })),
    };
  },
});
