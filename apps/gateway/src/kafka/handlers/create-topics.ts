import { isDeepStrictEqual } from 'node:util';
import {
  mapInTurns,
  LEVEL_OF,
  PARTITIONS_MAX,
  TOPIC_COPIES,
  TidelineError,
  isRegionUnreachable,
  pause,
  toTidelineError,
  topicNameProblem,
  topicSettingsOf,
  type GivenTopicSettings,
  type TopicConfigs,
} from '#kernel';
import type { TopicDescription } from '#command-log';
import { NO_TOPIC_ID, createTopics, type RequestOf, type WrittenResponseOf } from '#kafka';
import { KafkaError, KafkaRefusal, rejectionOf } from '../errors.js';
import { configsOf, configuredTopic } from '../topic-configs.js';
import { configAnswerOf } from './configs.js';
import { handler, type KafkaCall } from './handler.js';

type Request = RequestOf<typeof createTopics>;
type NewTopic = Request['topics'][number];
type TopicAnswer = WrittenResponseOf<typeof createTopics>['topics'][number];

/** Kafka's value for "use the broker's default". */
const DEFAULT = -1;
const COPIES_DEFAULT = 3;
/** The longest timeout of a request that is honoured. */
const TIMEOUT_MS_MAX = 600_000;
/** The logs of more partitions take seconds to create, since each is synced several times. */
const AWAITED_PARTITIONS_MAX = 64;
const RECORDED_POLL_MS = 25;

export const createTopicsHandler = handler({
  api: createTopics,
  async answer(request, call) {
    return { topics: await mapInTurns(request.topics, (topic) => create(topic, request, call)) };
  },
});

const create = async (topic: NewTopic, { validateOnly, timeoutMs }: Request, call: KafkaCall): Promise<TopicAnswer> => {
  const { server, client } = call;
  const { topics, level } = server.services;
  const { name } = topic;
  try {
    client.user.allowAll('admin', name);
    const problem = topicNameProblem(name);
    if (problem !== null) throw new KafkaRefusal(KafkaError.invalidTopic, problem);
    if (topics.known(name) !== null) throw new TidelineError('topic-exists', `topic ${name} exists`);
    const places = placesOf(topic);
    const mayCompact = level.has(LEVEL_OF.compaction);
    const { configs, ...settings } = { ...configuredTopic(topic.configs, places, mayCompact), ...places };
    if (!validateOnly) await createWithin(timeoutMs, { name, settings, configs }, call);
    const id = topics.known(name)?.id;
    const replicas = Math.min(places.copies, topics.nodeCount);
    return {
      name,
      topicId: id === undefined ? NO_TOPIC_ID : server.topicIds.of(id),
      errorCode: KafkaError.none,
      partitions: places.partitions,
      replicationFactor: places.copies,
      configs: configsOf({ ...settings, configs, replicas }).map(configAnswerOf),
    };
  } catch (error) {
    return { name, ...rejectionOf(error) };
  }
};

/**
 * Creates the topic, and waits for its leaders until the request's timeout. As in Kafka, a topic that exists by then counts as created,
 * even if some partitions have no leader yet. Without a timeout there is one attempt. The leaders of a large topic are not waited for.
 */
const createWithin = async (
  timeoutMs: number,
  {
    name,
    settings,
    configs,
  }: { readonly name: string; readonly settings: GivenTopicSettings; readonly configs: TopicConfigs },
  { server, client: { user } }: KafkaCall,
): Promise<void> => {
  const { topics, time } = server.services;
  let isOver = timeoutMs <= 0;
  let cancel = (): void => undefined;
  const timeout = new Promise<never>((_resolve, reject) => {
    if (isOver) return;
    cancel = time.scheduler.after(Math.min(timeoutMs, TIMEOUT_MS_MAX), () => {
      isOver = true;
      reject(new TidelineError('timeout', `topic ${name} was not created within the request's ${timeoutMs} ms`));
    });
  });
  let isAnswered = false;
  const untilRecorded = async (): Promise<void> => {
    do await pause(time.scheduler, RECORDED_POLL_MS);
    while (
      !isAnswered &&
      !(await topics.describe(user)).topics.some(
        (topic) => topic.name === name && hasSettings(topic, settings, configs),
      )
    );
  };
  const sooner = (settings.partitions ?? 0) > AWAITED_PARTITIONS_MAX ? [untilRecorded()] : [];
  try {
    for (;;) {
      try {
        return await Promise.race([topics.create(user, name, settings, configs), timeout, ...sooner]);
      } catch (error) {
        const failure = toTidelineError(error);
        if ((failure.code !== 'timeout' && failure.code !== 'no-leader') || isRegionUnreachable(failure)) throw error;
        if (!isOver) {
          await pause(time.scheduler, RECORDED_POLL_MS);
          continue;
        }
        if ((await topics.describe(user)).topics.some((topic) => topic.name === name)) return;
        throw error;
      }
    }
  } finally {
    isAnswered = true;
    cancel();
  }
};

/** Whether the topic is the one that was asked for, so that the attempt to create it succeeds whoever has recorded it. */
const hasSettings = (topic: TopicDescription, given: GivenTopicSettings, configs: TopicConfigs): boolean =>
  isDeepStrictEqual(topicSettingsOf({ ...topic, partitions: topic.partitions.length }), topicSettingsOf(given)) &&
  isDeepStrictEqual(topic.configs ?? {}, configs);

/** The cluster places replicas itself, so only the size of an assignment counts. An unsupported replication factor becomes three. */
const placesOf = ({
  partitions,
  replicationFactor,
  assignments,
}: NewTopic): Required<Pick<GivenTopicSettings, 'partitions' | 'copies'>> => {
  const copies = assignments.at(0)?.brokerIds.length ?? replicationFactor;
  const count = assignments.length > 0 ? assignments.length : partitions;
  if (count !== DEFAULT && (count < 1 || count > PARTITIONS_MAX))
    throw new KafkaRefusal(KafkaError.invalidPartitions, `a topic has 1 to ${PARTITIONS_MAX} partitions`);
  if (copies !== DEFAULT && copies < 1)
    throw new KafkaRefusal(KafkaError.invalidReplicationFactor, 'a replication factor is at least 1');
  return {
    partitions: count === DEFAULT ? 1 : count,
    copies: TOPIC_COPIES.find((offered) => offered === copies) ?? COPIES_DEFAULT,
  };
};
