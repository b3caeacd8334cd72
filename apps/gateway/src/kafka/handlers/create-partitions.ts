import { createPartitions, type RequestOf } from '#kafka';
import { isTidelineError, toTidelineError } from '#kernel';
import { KafkaError, KafkaRefusal, rejectionOf, type Rejection } from '../errors.js';
import { handler, type KafkaCall } from './handler.js';

type Request = RequestOf<typeof createPartitions>;

export const createPartitionsHandler = handler({
  api: createPartitions,
  answer: async (request, call) => ({
    results: await Promise.all(
      request.topics.map(async (topic) => ({
        name: topic.name,
        ...(await grow(topic, request, call).then(
          () => ({ errorCode: KafkaError.none, errorMessage: null }),
          refusalOf,
        )),
      })),
    ),
  }),
});

const grow = async (
  { name, count, assignments }: Request['topics'][number],
  { timeoutMs, validateOnly }: Request,
  { server, client }: KafkaCall,
): Promise<void> => {
  const { topics } = server.services;
  client.user.allowAll('admin', name);
  if (assignments !== null && assignments.length > 0)
    throw new KafkaRefusal(
      KafkaError.invalidReplicaAssignment,
      'Tideline places the replicas itself: leave the assignment out',
    );
  const { partitions } = await topics.topic(name);
  if (count <= partitions)
    throw new KafkaRefusal(KafkaError.invalidPartitions, `topic ${name} has ${partitions} partitions already`);
  await topics.alter(client.user, name, { partitions: count, unordered: true, isTrial: validateOnly });
  if (validateOnly || timeoutMs <= 0) return;
  await topics.untilPartitions(name, count, timeoutMs).catch((error: unknown) => {
    throw new KafkaRefusal(KafkaError.requestTimedOut, toTidelineError(error).message);
  });
};

const refusalOf = (error: unknown): Rejection => {
  const rejection = rejectionOf(error);
  if (isTidelineError(error, 'no-room')) return { ...rejection, errorCode: KafkaError.policyViolation };
  return rejection.errorCode === KafkaError.invalidRequest
    ? { ...rejection, errorCode: KafkaError.invalidPartitions }
    : rejection;
};
