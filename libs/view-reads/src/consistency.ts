import { TidelineError, type Offset, type TopicReads } from '#kernel';
import type { LogTopic } from '#command-log';

/** An offset for each partition. */
type Offsets = ReadonlyMap<number, Offset>;

/**
 * How fresh a read is:
 *
 *     linearizable   sees every write acknowledged before it began: waits for a barrier of its own
 *     held           the same, but it does not wait for an intake, which its live query has paused
 *     session        sees the writes up to `after`, the offsets the caller has got for its own writes
 *     bounded        at most `maxLagMs` old: reuses a barrier requested within that time
 *     stale          the current state of the view
 *     pinned         the state of the view at a pin
 *     default        the setting of the topic: see TopicReads
 *
 * At every consistency the view has reached `after`, the highest offset that the caller has written or seen.
 */
export type Consistency = { readonly after?: Offsets | Offset } & (
  | { readonly kind: 'linearizable' | 'held' | 'session' | 'stale' | 'default' }
  | { readonly kind: 'bounded'; readonly maxLagMs: number }
  | { readonly kind: 'pinned'; readonly pin: string }
);

export const LINEARIZABLE: Consistency = { kind: 'linearizable' };

/** Returns the maximum lag of a bounded read, or null for any other consistency. */
export const maxLagMsOf = ({ reads }: LogTopic, consistency: Consistency): number | null => {
  if (consistency.kind === 'bounded') return consistency.maxLagMs;
  return consistency.kind === 'default' ? (reads?.maxLagMs ?? null) : null;
};

export interface ConsistencyFields {
  /** Undefined selects the topic's default. */
  readonly consistency?: TopicReads['consistency'] | 'held' | undefined;
  /** An offset (for a view of one partition), or a position; null when not given. */
  readonly minOffset: Offsets | Offset | null;
  readonly maxLagMs: number | null;
}

/** @throws TidelineError `bad-request` when a field is missing or belongs to another consistency */
export const consistencyOf = ({ consistency, minOffset, maxLagMs }: ConsistencyFields): Consistency => {
  const reject = (parameter: string, why: string): never => {
    throw new TidelineError('bad-request', `${parameter} ${why}`, { details: { parameter } });
  };
  if (maxLagMs !== null && consistency !== 'bounded') reject('maxLagMs', 'goes with consistency=bounded');
  const seen = minOffset === null ? {} : { after: minOffset };
  if (consistency !== 'bounded') return { kind: consistency ?? 'default', ...seen };
  return maxLagMs === null
    ? reject('maxLagMs', 'is needed with consistency=bounded')
    : { kind: 'bounded', maxLagMs, ...seen };
};
