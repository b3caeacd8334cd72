import { createPartitions, type RequestOf } from '#kafka';
import { mapInTurns, RETENTION_BYTES, isTidelineError, pause, toTidelineError, type ConfigChanges } from '#kernel';
import { KafkaError, KafkaRefusal, rejectionOf, type Rejection } from '../errors.js';
import { configsOf, type ConfiguredTopic } from '../topic-configs.js';
import { topicOf } from './configs.js';
import { handler, type KafkaCall } from './handler.js';

type Request = RequestOf<typeof createPartitions>;

const RETRY_PAUSE_MS = 100;

export const createPartitionsHandler = handler({
  api: createPartitions,
  answer: async (request, call) => ({
    results: await mapInTurns(request.topics, async (topic) => ({
      name: topic.name,
      ...(await grow(topic, request, call).then(() => ({ errorCode: KafkaError.none, errorMessage: null }), refusalOf)),
    })),
  }),
});

const grow = async (
  { name, count, assignments }: Request['topics'][number],
  { timeoutMs, validateOnly }: Request,
  call: KafkaCall,
): Promise<void> => {
  const { server, client } = call;
  const { topics, time } = server.services;
  client.user.allowAll('admin', name);
  const topic = await topicOf(name, call);
  const { partitions } = topic;
  if (count <= partitions)
    throw new KafkaRefusal(KafkaError.invalidPartitions, `topic ${name} has ${partitions} partitions already`);
  // The cluster places replicas itself, so only the size of an assignment counts.
  if (assignments !== null && assignments.length > 0 && assignments.length !== count - partitions)
    throw new KafkaRefusal(
      KafkaError.invalidReplicaAssignment,
      `the assignment has ${assignments.length} partitions, and ${count - partitions} are added`,
    );
  const changes = { partitions: count, unordered: true, isTrial: validateOnly };
  const deadlineMs = time.clock.monotonicMs() + timeoutMs;
  const leftMs = (): number => Math.max(0, deadlineMs - time.clock.monotonicMs());
  // The metadata's own time limit is shorter than that of most requests, and asking for the same count again changes nothing.
  const announce = (): Promise<void> =>
    topics.alter(client.user, name, changes, sizeAsDescribed(topic)).catch((error: unknown) => {
      if (!isTidelineError(error, 'timeout') || leftMs() === 0) throw error;
      return pause(time.scheduler, RETRY_PAUSE_MS).then(announce);
    });
  await announce();
  if (validateOnly || timeoutMs <= 0) return;
  await topics.untilPartitions(name, count, leftMs()).catch((error: unknown) => {
    throw new KafkaRefusal(KafkaError.requestTimedOut, toTidelineError(error).message);
  });
};

/** Kafka's clients are told a size for the whole topic as one for each partition. It becomes a config, so that growth does not divide it. */
const sizeAsDescribed = (topic: ConfiguredTopic): ConfigChanges | undefined => {
  const { value, isSet } = configsOf(topic).find(({ name }) => name === RETENTION_BYTES)!;
  return isSet && topic.configs?.[RETENTION_BYTES] === undefined ? { [RETENTION_BYTES]: value } : undefined;
};

const refusalOf = (error: unknown): Rejection => {
  const rejection = rejectionOf(error);
  if (isTidelineError(error, 'no-room')) return { ...rejection, errorCode: KafkaError.policyViolation };
  return rejection.errorCode === KafkaError.invalidRequest
    ? { ...rejection, errorCode: KafkaError.invalidPartitions }
    : rejection;
};
