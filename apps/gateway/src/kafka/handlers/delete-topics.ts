import { mapInTurns, toTidelineError } from '#kernel';
import { NO_TOPIC_ID, deleteTopics, type RequestOf, type WrittenResponseOf } from '#kafka';
import { KafkaError, errorNumberOf } from '../errors.js';
import { handler, type KafkaCall } from './handler.js';

type AskedTopic = RequestOf<typeof deleteTopics>['topics'][number];
type TopicAnswer = WrittenResponseOf<typeof deleteTopics>['topics'][number];

export const deleteTopicsHandler = handler({
  api: deleteTopics,
  async answer({ topics, topicNames }, call) {
    const asked = [...topics, ...topicNames.map((name) => ({ name, topicId: NO_TOPIC_ID }))];
    return { topics: await mapInTurns(asked, (topic) => remove(topic, call)) };
  },
});

const remove = async ({ name, topicId }: AskedTopic, { server, client }: KafkaCall): Promise<TopicAnswer> => {
  const found = name ?? (await server.topicIds.find(topicId))?.topic;
  if (found === undefined || (name === null && !client.user.mayKnow(found)))
    return { name: null, topicId, errorCode: KafkaError.unknownTopicId };
  try {
    await server.services.topics.delete(client.user, found);
    return { name: found, topicId, errorCode: KafkaError.none };
  } catch (error) {
    return { name: found, topicId, errorCode: errorNumberOf(error), errorMessage: toTidelineError(error).message };
  }
};
