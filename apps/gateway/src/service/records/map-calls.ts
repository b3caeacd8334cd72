import { pause, toTidelineError } from '#kernel';
import type { LogTopic, Target } from '#command-log';
import type { ViewDirectory } from '#view-reads';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';

const RETRY_PAUSE_MS = 50;

/** The time that a reader waits for a view. */
export interface Patience {
  readonly waitMs: number;
  /** True once the reader has left. */
  readonly isCancelled: () => boolean;
}

/** The part of a request that names a partition of a topic's map view. */
interface OfMap {
  readonly view: string;
  readonly partition: number;
  readonly topicId: string;
  readonly timeoutMs: number;
}

/** Calls a topic's map view until a host answers. Resolves with null if the host is of a release that does not know the call. */
export const askMap = async <Answer>(
  { limits, time }: { readonly limits: GatewayLimits; readonly time: GatewayTime },
  { topic: view, partition, id: topicId }: Required<Target>,
  { waitMs, isCancelled }: Patience,
  ask: (map: OfMap) => Promise<Answer>,
): Promise<Answer | null> => {
  const endMs = time.clock.monotonicMs() + waitMs;
  for (;;) {
    try {
      return await ask({ view, partition, topicId, timeoutMs: limits.readTimeoutMs });
    } catch (thrown) {
      const error = toTidelineError(thrown);
      if (error.code === 'unsupported-version') return null;
      // A host may not know a new topic yet. If the topic was deleted, its log ends the tail.
      const mayPass = error.retriable || error.code === 'timeout' || error.code === 'unknown-view';
      if (!mayPass || isCancelled() || time.clock.monotonicMs() >= endMs) throw error;
      await pause(time.scheduler, RETRY_PAUSE_MS);
    }
  }
};

/** Runs a read of a topic's map views with its newest layout, and runs it again if the topic is split meanwhile. */
export const followingSplits = <Answer>(
  { topics, limits }: { readonly topics: ViewDirectory; readonly limits: GatewayLimits },
  topic: LogTopic,
  { waitMs }: Patience,
  read: (topic: LogTopic) => Promise<Answer>,
): Promise<Answer> =>
  topics.following(topic.name, waitMs + limits.readTimeoutMs, () => read(topics.known(topic.name) ?? topic));
