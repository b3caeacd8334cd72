import { TOPIC_COPIES, TidelineError, nameProblem, toTidelineError, type GivenTopicSettings } from '#kernel';
import { NO_TOPIC_ID, createTopics, type RequestOf, type WrittenResponseOf } from '#kafka';
import { KafkaError, errorNumberOf } from '../errors.js';
import { configsOf, settingsOfConfigs } from '../topic-configs.js';
import { handler, type KafkaCall } from './handler.js';

type NewTopic = RequestOf<typeof createTopics>['topics'][number];
type TopicAnswer = WrittenResponseOf<typeof createTopics>['topics'][number];

/** Kafka's value for "use the broker's default". */
const DEFAULT = -1;
const COPIES_DEFAULT = 3;
/** Kafka's config source for a value that is set on the topic. */
const TOPIC_SOURCE = 1;

export const createTopicsHandler = handler({
  api: createTopics,
  async answer({ topics, validateOnly }, call) {
    return { topics: await Promise.all(topics.map((topic) => create(topic, validateOnly, call))) };
  },
});

const create = async (topic: NewTopic, validateOnly: boolean, { server, client }: KafkaCall): Promise<TopicAnswer> => {
  const { topics } = server.services;
  const { name, configs } = topic;
  try {
    client.user.allowAll('admin', name);
    if (nameProblem(name) !== null)
      return { name, errorCode: KafkaError.invalidTopic, errorMessage: nameProblem(name) };
    if (topics.known(name) !== null) throw new TidelineError('topic-exists', `topic ${name} exists`);
    const settings = { ...settingsOfConfigs(configs), ...placesOf(topic) };
    if (!validateOnly) await topics.create(client.user, name, settings);
    const id = topics.known(name)?.id;
    return {
      name,
      topicId: id === undefined ? NO_TOPIC_ID : server.topicIds.of(id),
      errorCode: KafkaError.none,
      partitions: settings.partitions,
      replicationFactor: settings.copies,
      configs: configsOf(settings).map((config) => ({
        ...config,
        readOnly: false,
        configSource: TOPIC_SOURCE,
        isSensitive: false,
      })),
    };
  } catch (error) {
    return { name, errorCode: errorNumberOf(error), errorMessage: toTidelineError(error).message };
  }
};

/** The cluster places replicas itself, so only the size of an assignment counts. An unsupported replication factor becomes three. */
const placesOf = ({
  partitions,
  replicationFactor,
  assignments,
}: NewTopic): Required<Pick<GivenTopicSettings, 'partitions' | 'copies'>> => {
  const copies = assignments.at(0)?.brokerIds.length ?? replicationFactor;
  const count = assignments.length > 0 ? assignments.length : partitions;
  return {
    partitions: count === DEFAULT ? 1 : count,
    copies: TOPIC_COPIES.find((offered) => offered === copies) ?? COPIES_DEFAULT,
  };
};
