import { pause, toTidelineError } from '#kernel';
import type { Target } from '#command-log';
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
