import {
  NO_OFFSET,
  TidelineError,
  formatDurationMs,
  isTidelineError,
  recentSplits,
  logTimeNow,
  type Clock,
} from '#kernel';
import { abilitiesOf, QuietBarriers, TopicMap, readPointOf, type CommandLog } from '#command-log';
import { haltOf, type ReadPoint, type ViewQuery } from '#views';
import { maxLagMsOf, type Consistency } from './consistency.js';
import type { ViewTopic } from './view-directory.js';

export interface ReadPointsParts {
  readonly log: CommandLog;
  readonly views: Pick<ViewQuery, 'nextExpiry' | 'keyPlaces' | 'drainIntake'>;
  readonly limits: { readonly readTimeoutMs: number };
  readonly time: { readonly clock: Clock };
}

interface CachedBarrier {
  readonly barrier: ReadPoint;
  /** The monotonic time of the barrier's request. A read at this barrier is at least that fresh. */
  readonly askedMs: number;
  /** The round-trip time of the request. */
  readonly tookMs: number;
}

/** A barrier that took this long is renewed before it is needed. */
const SLOW_BARRIER_MS = 10;

/** A read of a derived view with this bound gets new barriers, and does not wait for the intakes. */
export const HELD_LAG_MS = 1;

const placed = ({ placement }: ViewTopic, point: ReadPoint): ReadPoint =>
  placement === undefined ? point : { ...point, placement };

/** Finds the point that a view must have reached before it answers a read of a stated consistency. */
export class ReadPoints {
  /** The newest barrier of each partition, by the topic's id, since a later topic of its name has other offsets. */
  private readonly barriers: TopicMap<CachedBarrier[]>;
  private readonly quiet: QuietBarriers;

  constructor(private readonly parts: ReadPointsParts) {
    this.barriers = new TopicMap(parts.log);
    this.quiet = new QuietBarriers(parts);
  }

  /** Returns the time that a request with this timeout may take. */
  limitMs(timeoutMs: number | undefined): number {
    const { readTimeoutMs } = this.parts.limits;
    return Math.min(timeoutMs || readTimeoutMs, readTimeoutMs);
  }

  /** Returns the deadline of the whole request on the monotonic clock. */
  deadlineMs(timeoutMs: number | undefined): number {
    return this.parts.time.clock.monotonicMs() + this.limitMs(timeoutMs);
  }

  remainingMs(deadlineMs: number): number {
    return Math.max(1, Math.ceil(deadlineMs - this.parts.time.clock.monotonicMs()));
  }

  /** The point that the view must have reached before it answers the read. */
  async pointFor(
    topic: ViewTopic,
    partition: number,
    consistency: Consistency,
    deadlineMs: number,
  ): Promise<ReadPoint> {
    const now = this.pointNow(topic, partition, consistency);
    if (now !== null) return now;
    if (consistency.kind === 'held')
      return placed(topic, await this.quiet.pointOf(topic, partition, () => this.remainingMs(deadlineMs)));
    try {
      return placed(topic, await this.barrier(topic, partition, deadlineMs));
    } catch (error) {
      const cached = this.barriers.get(topic.id)?.[partition];
      if (maxLagMsOf(topic, consistency) === null || !isTidelineError(error, 'no-leader') || !cached) throw error;
      const ageMs = Math.round(this.parts.time.clock.monotonicMs() - cached.askedMs);
      const message = `the view may be ${formatDurationMs(ageMs)} behind: ${error.message}`;
      throw new TidelineError('too-old', message, { cause: error, details: { ageMs } });
    }
  }

  /** Returns the point for a read that names no keys. The view then answers only if it has the topic's count of partitions. */
  async pointOfAll(
    topic: ViewTopic,
    partition: number,
    consistency: Consistency,
    deadlineMs: number,
  ): Promise<ReadPoint> {
    return { ...(await this.pointFor(topic, partition, consistency, deadlineMs)), partitions: topic.partitions };
  }

  /** Returns the `from` of a watch. The point states no count and no placement, since no reader of a watch retries after `repartitioned`. */
  async watchFrom(
    topic: ViewTopic,
    partition: number,
    consistency: Consistency,
    deadlineMs: number,
  ): Promise<{ at: ReadPoint; timeoutMs: number }> {
    const at = await this.pointFor(topic, partition, consistency, deadlineMs);
    return { at: { ...at, partitions: undefined, placement: undefined }, timeoutMs: this.remainingMs(deadlineMs) };
  }

  /** Returns null if the read needs a new barrier. */
  pointNow(topic: ViewTopic, partition: number, consistency: Consistency): ReadPoint | null {
    const point = this.knownPoint(topic, partition, consistency);
    return point === null ? null : placed(topic, point);
  }

  private knownPoint(topic: ViewTopic, partition: number, consistency: Consistency): ReadPoint | null {
    // The host knows the offset and the time of the pin.
    if (consistency.kind === 'pinned')
      return { offset: NO_OFFSET, time: null, partitions: topic.partitions, pin: consistency.pin };
    const { after = NO_OFFSET } = consistency;
    const kind = consistency.kind === 'default' ? (topic.reads?.consistency ?? 'linearizable') : consistency.kind;
    const seen = typeof after === 'number' ? after : (after.get(partition) ?? NO_OFFSET);
    if (topic.derived !== undefined) {
      // The view's host requests the barriers of its sources. A session's offsets are not those of the view, so it gets new barriers too.
      return {
        offset: seen,
        time: null,
        partitions: topic.partitions,
        ...(kind !== 'stale' && { maxLagMs: maxLagMsOf(topic, consistency) ?? (kind === 'held' ? HELD_LAG_MS : 0) }),
      };
    }
    if (kind === 'linearizable' || kind === 'held') return null;
    // Soon after a split, the reader's offset may be one of another partition.
    if (
      seen > NO_OFFSET &&
      topic.splits !== undefined &&
      recentSplits(topic, logTimeNow(this.parts.time.clock)).length > 0
    )
      return null;
    if (kind !== 'bounded') return { offset: seen, time: null };
    const maxLagMs = maxLagMsOf(topic, consistency)!;
    const cached = this.barriers.get(topic.id)?.[partition];
    const ageMs = cached === undefined ? Infinity : this.parts.time.clock.monotonicMs() - cached.askedMs;
    if (ageMs > maxLagMs) return null;
    const { barrier, tookMs } = cached!;
    // The leader is far away, so the next barrier is requested before this one is too old, and no read waits for it.
    if (ageMs > maxLagMs / 2 && tookMs >= SLOW_BARRIER_MS) this.renew(topic, partition);
    return seen <= barrier.offset ? barrier : { ...barrier, offset: seen };
  }

  private readonly renewing = new Set<string>();

  private renew(topic: ViewTopic, partition: number): void {
    const key = `${topic.name}/${partition}`;
    if (this.renewing.has(key)) return;
    this.renewing.add(key);
    const ended = (): void => void this.renewing.delete(key);
    this.barrier(topic, partition, this.deadlineMs(undefined)).then(ended, ended);
  }

  /** Returns the point of a barrier with the present time. */
  async timedPoint(topic: string, partition: number, deadlineMs: number): Promise<ReadPoint> {
    return readPointOf(await this.parts.log.barrier({ topic, partition }, { timeoutMs: this.remainingMs(deadlineMs) }));
  }

  /**
   * Resolves when a bound topic has every change that its source had committed before the call.
   * @throws (rejects) TidelineError `view-halted` if the topic lacks rows of its table, and the view has `onError: 'halt'`
   */
  async drainIntake(topic: string, deadlineMs: number, view = topic): Promise<void> {
    const timeoutMs = this.remainingMs(deadlineMs);
    const { lack } = await this.parts.views.drainIntake!({ topic, timeoutMs, isForwarded: false });
    if (lack?.halted.includes(view) === true) throw haltOf(view, lack.reason);
  }

  private async barrier(topic: ViewTopic, partition: number, deadlineMs: number): Promise<ReadPoint> {
    const askedMs = this.parts.time.clock.monotonicMs();
    if (abilitiesOf(topic).needsDrain) await this.drainIntake(topic.name, deadlineMs, topic.computedView);
    const barrier = await this.quiet.pointOf(topic, partition, () => this.remainingMs(deadlineMs));
    let ofTopic = this.barriers.get(topic.id);
    if (!ofTopic) this.barriers.set(topic.id, (ofTopic = []));
    const cached = ofTopic[partition];
    if (!cached || cached.askedMs < askedMs)
      ofTopic[partition] = { barrier, askedMs, tookMs: this.parts.time.clock.monotonicMs() - askedMs };
    return barrier;
  }
}
