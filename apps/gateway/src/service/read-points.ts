import { NO_OFFSET, TidelineError, formatDurationMs, isTidelineError } from '#kernel';
import type { Barrier, CommandLog, LogTopic } from '#command-log';
import type { ReadPoint } from '#views';
import { maxLagMsOf, type Consistency } from './consistency.js';
import type { GatewayLimits, GatewayTime } from './gateway-options.js';

interface CachedBarrier {
  readonly barrier: Barrier;
  /** The monotonic time of the barrier's request. A read at this barrier is at least that fresh. */
  readonly askedMs: number;
  /** The round-trip time of the request. */
  readonly tookMs: number;
}

/** A barrier that took this long is renewed before it is needed. */
const SLOW_BARRIER_MS = 10;

/** Finds the point that a view must have reached before it answers a read of a stated consistency. */
export class ReadPoints {
  /** The newest barrier of each partition, by topic, then partition. */
  private readonly barriers = new Map<string, CachedBarrier[]>();

  constructor(
    private readonly parts: { readonly log: CommandLog; readonly limits: GatewayLimits; readonly time: GatewayTime },
  ) {}

  /** Returns the deadline of the whole request on the monotonic clock. */
  deadlineMs(timeoutMs: number | undefined): number {
    const { readTimeoutMs } = this.parts.limits;
    return this.parts.time.clock.monotonicMs() + Math.min(timeoutMs || readTimeoutMs, readTimeoutMs);
  }

  remainingMs(deadlineMs: number): number {
    return Math.max(1, Math.ceil(deadlineMs - this.parts.time.clock.monotonicMs()));
  }

  /** The point that the view must have reached before it answers the read. */
  async pointFor(topic: LogTopic, partition: number, consistency: Consistency, deadlineMs: number): Promise<ReadPoint> {
    const now = this.pointNow(topic, partition, consistency);
    if (now !== null) return now;
    try {
      return await this.barrier(topic.name, partition, deadlineMs);
    } catch (error) {
      const cached = this.barriers.get(topic.name)?.[partition];
      if (maxLagMsOf(topic, consistency) === null || !isTidelineError(error, 'no-leader') || !cached) throw error;
      const ageMs = Math.round(this.parts.time.clock.monotonicMs() - cached.askedMs);
      const message = `the view may be ${formatDurationMs(ageMs)} behind: ${error.message}`;
      throw new TidelineError('too-old', message, { cause: error, details: { ageMs } });
    }
  }

  /** Returns null if the read needs a new barrier. */
  pointNow(topic: LogTopic, partition: number, consistency: Consistency): ReadPoint | null {
    const { after = NO_OFFSET } = consistency;
    const kind = consistency.kind === 'default' ? (topic.reads?.consistency ?? 'linearizable') : consistency.kind;
    if (kind === 'linearizable') return null;
    const seen = typeof after === 'number' ? after : (after.get(partition) ?? NO_OFFSET);
    if (kind !== 'bounded') return { offset: seen, time: null };
    const maxLagMs = maxLagMsOf(topic, consistency)!;
    const cached = this.barriers.get(topic.name)?.[partition];
    const ageMs = cached === undefined ? Infinity : this.parts.time.clock.monotonicMs() - cached.askedMs;
    if (ageMs > maxLagMs) return null;
    const { barrier, tookMs } = cached!;
    // The leader is far away, so the next barrier is requested before this one is too old, and no read waits for it.
    if (ageMs > maxLagMs / 2 && tookMs >= SLOW_BARRIER_MS) this.renew(topic.name, partition);
    return seen <= barrier.offset ? barrier : { ...barrier, offset: seen };
  }

  private readonly renewing = new Set<string>();

  private renew(topic: string, partition: number): void {
    const key = `${topic}/${partition}`;
    if (this.renewing.has(key)) return;
    this.renewing.add(key);
    const ended = (): void => void this.renewing.delete(key);
    this.barrier(topic, partition, this.deadlineMs(undefined)).then(ended, ended);
  }

  async barrier(topic: string, partition: number, deadlineMs: number): Promise<Barrier> {
    const askedMs = this.parts.time.clock.monotonicMs();
    const barrier = await this.parts.log.barrier({ topic, partition }, { timeoutMs: this.remainingMs(deadlineMs) });
    let ofTopic = this.barriers.get(topic);
    if (!ofTopic) this.barriers.set(topic, (ofTopic = []));
    const cached = ofTopic[partition];
    if (!cached || cached.askedMs < askedMs)
      ofTopic[partition] = { barrier, askedMs, tookMs: this.parts.time.clock.monotonicMs() - askedMs };
    return barrier;
  }
}
