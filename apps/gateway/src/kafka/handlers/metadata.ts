import { topicNameProblem, type GivenTopicSettings } from '#kernel';
import { metadata, type RequestOf, type WrittenResponseOf } from '#kafka';
import type { ClusterDescription, PartitionDescription, TopicDescription } from '#command-log';
import { SYSTEM_USER } from '../../access/user.js';
import { NO_BROKER, type Brokers } from '../brokers.js';
import { KafkaError, errorNumberOf } from '../errors.js';
import { handler, type KafkaCall } from './handler.js';
import { oncePerName } from './repeated-names.js';

type AskedTopic = NonNullable<RequestOf<typeof metadata>['topics']>[number];
type TopicAnswer = WrittenResponseOf<typeof metadata>['topics'][number];

/** An auto-created topic has no view, like one that a Kafka client creates without settings. */
const NEW_TOPIC: GivenTopicSettings = { view: { kind: 'none' } };

const FIRST_LEADERS_MS = 1_000;

export const metadataHandler = handler({
  api: metadata,
  async answer({ topics: asked, allowAutoTopicCreation }, call) {
    const { server, client, version } = call;
    const describe = (): Promise<ClusterDescription> => server.services.topics.describe(SYSTEM_USER);
    let cluster = await (server.services.ownNode === null ? describe() : server.firstDescription.of(describe));
    const wantsAll = asked === null || (version === 0 && asked.length === 0);
    let findTopic = topicFinderOf(cluster, call);
    const missing = new Map<AskedTopic, number>();
    for (const topic of wantsAll ? [] : asked) {
      if (findTopic(topic) === undefined) missing.set(topic, await createMissing(topic, allowAutoTopicCreation, call));
    }
    if ([...missing.values()].includes(KafkaError.none)) {
      cluster = await describe();
      findTopic = topicFinderOf(cluster, call);
    }
    // Kafka lists a new topic with its leaders. kafkajs fails a listing of all topics for one partition without a leader.
    if (wantsAll) await server.services.topics.untilFirstLeaders(cluster.topics, FIRST_LEADERS_MS);
    const brokers = server.brokersOf(cluster);
    const described = oncePerName((topic: TopicDescription) => describeTopic(topic, brokers, call));
    const answerFor = (topic: AskedTopic): TopicAnswer => {
      const found = findTopic(topic);
      if (found !== undefined) return described(found);
      const errorCode = missing.get(topic) || KafkaError.leaderNotAvailable;
      return { errorCode, name: topic.name ?? '', topicId: topic.topicId, partitions: [] };
    };
    return {
      brokers: client.user.isIn ? brokers.all : [brokers.own],
      clusterId: cluster.clusterId,
      // Any node accepts requests that change topics.
      controllerId: brokers.own.nodeId,
      topics: wantsAll
        ? cluster.topics
            .filter(({ name }) => client.user.mayKnow(name))
            .map((topic) => describeTopic(topic, brokers, call))
        : asked.map(answerFor),
    };
  },
});

const uuidOf = ({ name, partitions }: TopicDescription, { server }: KafkaCall): Buffer =>
  server.topicIds.of(server.services.topics.idOf(partitions[0].group) ?? name);

/** Returns the function that finds a topic which the user may know, by its name or else by its id. */
const topicFinderOf = (
  { topics }: ClusterDescription,
  call: KafkaCall,
): ((asked: AskedTopic) => TopicDescription | undefined) => {
  const byName = new Map(topics.map((topic) => [topic.name, topic]));
  let byId: Map<string, TopicDescription> | undefined;
  const withId = (id: Buffer): TopicDescription | undefined =>
    (byId ??= new Map(topics.map((topic) => [uuidOf(topic, call).toString('hex'), topic]))).get(id.toString('hex'));
  return ({ name, topicId }) => {
    const found = name === null ? withId(topicId) : byName.get(name);
    return found && call.client.user.mayKnow(found.name) ? found : undefined;
  };
};

/** Creates a missing topic if that is allowed. Returns 0 if the topic now exists, else the error number. */
const createMissing = async (
  { name }: AskedTopic,
  allowAutoTopicCreation: boolean,
  { server, client: { user } }: KafkaCall,
): Promise<number> => {
  if (name === null) return KafkaError.unknownTopicId;
  // Clients fail at once on this error number, whereas they retry others for a minute.
  if (!user.mayKnow(name)) return KafkaError.topicAuthorizationFailed;
  if (topicNameProblem(name) !== null) return KafkaError.invalidTopic;
  if (!allowAutoTopicCreation || !user.may('admin', name)) return KafkaError.unknownTopicOrPartition;
  try {
    await server.services.topics.create(user, name, NEW_TOPIC);
    return KafkaError.none;
  } catch (error) {
    return errorNumberOf(error);
  }
};

const describeTopic = (topic: TopicDescription, brokers: Brokers, call: KafkaCall): TopicAnswer => ({
  errorCode: KafkaError.none,
  name: topic.name,
  topicId: uuidOf(topic, call),
  partitions: topic.partitions.map((partition) => describePartition(topic.name, partition, brokers, call)),
});

const describePartition = (
  topic: string,
  description: PartitionDescription,
  brokers: Brokers,
  { server }: KafkaCall,
): TopicAnswer['partitions'][number] => {
  const { partition } = description;
  const { node } = server.services.topics.leaderOf({ topic, partition });
  const leader = brokers.for(description, node);
  return {
    errorCode: leader === null ? KafkaError.leaderNotAvailable : KafkaError.none,
    partition,
    leaderId: leader?.nodeId ?? NO_BROKER,
    ...brokers.replicasOf(description, node, leader),
  };
};
