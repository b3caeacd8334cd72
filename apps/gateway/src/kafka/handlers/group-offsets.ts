import { offsetCommit, offsetDelete, offsetFetch, type RequestOf } from '#kafka';
import { mapInTurns, birthOf } from '#kernel';
import { SYSTEM_USER } from '../../access/user.js';
import type { CommittedOffset } from '#groups';
import type { TopicOffset } from '../../groups/group-offsets.js';
import { KafkaError, errorNumberOf, groupErrorNumberOf } from '../errors.js';
import { coordinatorFor } from './group-members.js';
import { kafkaBoundOf } from '../log-starts.js';
import { handler, type KafkaCall } from './handler.js';
import { oncePerName, turnsByName } from './repeated-names.js';
import { byPartition } from './by-partition.js';

/** From this version on one request asks for several groups. */
const SEVERAL_SINCE = 8;
const NO_OFFSET = -1;

interface CommittedTopic {
  readonly name: string;
  readonly partitions: readonly {
    readonly partition: number;
    readonly committedOffset: number;
    readonly committedMetadata: string | null;
  }[];
}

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

/** Answers for each partition. `store` gets the offsets that are not rejected, and returns their error number. */
export const commitTopics = async (
  topics: readonly CommittedTopic[],
  call: KafkaCall,
  store: (commits: readonly CommittedOffset[]) => Promise<number>,
) => {
  const asked = await byPartition(topics, async (name, each) => ({
    partition: each.partition,
    commit: await commitOf(name, each, call),
  }));
  const errorCode = await store(
    asked.flatMap(({ partitions }) => partitions.flatMap(({ commit }) => (typeof commit === 'number' ? [] : [commit]))),
  );
  return asked.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(({ partition, commit }) => ({
      partition,
      errorCode: typeof commit === 'number' ? commit : errorCode,
    })),
  }));
};

export const offsetCommitHandler = handler({
  api: offsetCommit,
  answer: async ({ groupId, generationId: generation, memberId, groupInstanceId: instanceId, topics }, call) => ({
    topics: await commitTopics(topics, call, async (commits) => {
      try {
        await coordinatorFor(groupId, call).commit(groupId, { memberId, instanceId, generation }, commits);
        return KafkaError.none;
      } catch (error) {
        return groupErrorNumberOf(error);
      }
    }),
  }),
});

type Asked = RequestOf<typeof offsetFetch>['topics'];

/** A null `asked` selects all offsets that the group has committed. */
const committedOf = async (group: string, asked: Asked, { server, client }: KafkaCall) => {
  const { groups } = server.services;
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

/** Returns the partitions, as `TOPIC/PARTITION`, whose offsets an open transaction may still change. */
const unstableOf = async (group: string, { server }: KafkaCall): Promise<ReadonlySet<string>> => {
  const { transactions, topics } = server.services;
  const pending = await transactions.producers.pendingOffsets(group);
  if (pending.some(({ topicId }) => topics.withId(topicId) === undefined)) await topics.describe(SYSTEM_USER);
  return new Set(pending.map(({ topicId, partition }) => `${topics.withId(topicId)?.name ?? ''}/${partition}`));
};

const fetchOffsets = async (group: string, asked: Asked, requireStable: boolean, call: KafkaCall) => {
  const topics = new Map<string, (Omit<TopicOffset, 'topic' | 'offset'> & Committed)[]>();
  try {
    call.server.services.groups.allow(call.client.user, group);
    // A transaction that commits between the two reads is then seen by both, and not by neither.
    const unstable = requireStable ? await unstableOf(group, call) : null;
    const committed = await committedOf(group, asked, call);
    const offsets = await mapInTurns(committed, (each) => shownOffsetOf(each, call));
    for (const [i, { topic, partition, metadata }] of committed.entries()) {
      const offset = offsets[i];
      const ofReader = unstable?.has(`${topic}/${partition}`) ? KafkaError.unstableOffsetCommit : KafkaError.none;
      const errorCode = call.client.user.may('read', topic) ? ofReader : KafkaError.topicAuthorizationFailed;
      const isRefused = errorCode !== KafkaError.none;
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
  async answer({ groupId, topics, groups, requireStable }, call) {
    if (call.version < SEVERAL_SINCE) return fetchOffsets(groupId, topics, requireStable, call);
    const allOf = oncePerName((group: string) => fetchOffsets(group, null, requireStable, call));
    const inTurn = turnsByName();
    const answers = mapInTurns(groups, async ({ groupId: group, topics: asked }) => ({
      groupId: group,
      ...(await (asked === null ? allOf(group) : inTurn(group, () => fetchOffsets(group, asked, requireStable, call)))),
    }));
    return { groups: await answers };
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
