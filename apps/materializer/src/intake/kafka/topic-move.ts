import { logTopicOf, type ClusterAdmin, type TopicDescription } from '#command-log';
import { sourceNameOf, toTidelineError } from '#kernel';
import { intakeServiceV1 } from '#wire';
import { hasRecords } from '../topic-records.js';
import type { Start } from './followed-state.js';
import type { TopicRunParts } from './topic-run.js';

const ANSWER_TIMEOUT_MS = 1_000;

/** Returns why a topic of the cluster cannot begin to follow Kafka now, or null. */
export const obstacleToMove = async (
  { log, hosts, cluster, streams }: TopicRunParts & { readonly cluster: Pick<ClusterAdmin, 'describe'> },
  topic: TopicDescription,
  { start, wasBound }: { readonly start: Start | null; readonly wasBound: boolean },
): Promise<string | null> => {
  const { name, intake } = topic;
  if (intake !== undefined) return `it follows ${sourceNameOf(intake)}`;
  if (wasBound) return 'it was removed from the intake. Take it out of the option';
  if (streams().writers.of(name).length > 0)
    return 'a stream or a view writes to it. Name it in --kafka-publish instead';
  if (start === null && (await hasRecords(log, logTopicOf(cluster.describe().clusterId, topic))))
    return `it has records of its own. Name it as ${name}:earliest to add all of Kafka's, or as ${name}:latest to add the coming ones`;
  // A node without the option could neither run the intake nor pass writes on.
  for (const node of hosts.others()) {
    const answer = await hosts
      .ask(node, intakeServiceV1.followsKafka, { topic: name }, ANSWER_TIMEOUT_MS)
      .catch(toTidelineError);
    if (answer !== true) return `it waits until node ${node} runs with the option too`;
  }
  return null;
};
