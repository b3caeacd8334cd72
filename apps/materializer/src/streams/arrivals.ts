import { stableOffsetOf, type Target } from '#command-log';
import { asLogTime, asOffset, isTidelineError, logTimeNow } from '#kernel';
import {
  OLD_MS,
  PUNCTUAL_MS,
  QUIET_MS,
  isEventAt,
  presentOfQuiet,
  spanOf,
  timeOfRecord,
  type Arrival,
  type DeclaredTopic,
  type StreamGraph,
} from '#views';
import { RecordCursor, batchLogTime, forEachBatch } from '#wire';
import type { PartitionHost } from '../partition/hosted-partition.js';

const PAGE = { maxBytes: 32 * 1024, maxWaitMs: 0, isCommitted: true };
/** A partition's last event is looked for among this many offsets at its end. Control batches may have followed it. */
const TAIL_OFFSETS = [4, 64, 1024];
/** The partitions of a host share a sample for this long. */
const SAMPLE_MS = 250;

type Span = ReturnType<typeof spanOf>;

interface Sample {
  readonly arrivals: readonly Arrival[];
  /** The least log time of the partitions. */
  readonly now: number;
}

/** Samples the recent appends to a chain's first topics, for `presentOfQuiet`. It reads the logs, since a stream may be far behind. */
export class Arrivals {
  /** A test node lowers this, since its producers do not wait for a silent leader. */
  quietMs: number = QUIET_MS;
  private readonly samples = new Map<string, { sample: Promise<Sample>; untilMs: number }>();
  private readonly startedAt: number;
  /** For each topic, when it last had an outage or an open transaction, by `elapsedMs`. An import then gets time to go on. */
  private readonly troubledAt = new Map<string, number>();
  private readonly cursor = new RecordCursor({ passesBadTimestamps: true });

  constructor(private readonly parts: Pick<PartitionHost, 'log' | 'clock'>) {
    this.startedAt = this.elapsedMs;
  }

  /**
   * Returns the present of a quiet partition of this first topic. `heldUntil` is the end of an outage that the caller knows of.
   * @throws (rejects) TidelineError if a partition does not answer
   */
  async presentOf(topic: string, graph: StreamGraph, heldUntil: number): Promise<number | 'live'> {
    const topics = graph.firstTopicsWith(topic);
    const delayMs = Math.max(0, ...topics.map((each) => graph.delayMsOf(each)));
    const { arrivals, now } = await this.sampleOf(topics, graph, delayMs);
    const troubledAt = Math.max(this.startedAt, ...topics.map((each) => this.troubledAt.get(each) ?? 0));
    const healthySince = Math.max(now - Math.floor(this.elapsedMs - troubledAt), heldUntil - this.quietMs);
    return presentOfQuiet({ arrivals, now, healthySince, delayMs, quietMs: this.quietMs });
  }

  /** A test node calls this once log time has followed a jump of its clock, since earlier samples have the time from before it. */
  forgetSamples(): void {
    this.samples.clear();
  }

  /** A clock that is never set. Like log time, it counts a suspension of the machine, and so also a test node's `advance`. */
  private get elapsedMs(): number {
    const { clock } = this.parts;
    return clock.monotonicMs() + (clock.suspendedMs?.() ?? 0);
  }

  private sampleOf(topics: readonly string[], graph: StreamGraph, chainDelayMs: number): Promise<Sample> {
    const { clock } = this.parts;
    const key = topics.join(' ');
    const known = this.samples.get(key);
    if (known !== undefined && known.untilMs > this.elapsedMs) return known.sample;
    const agesMs = [2 * (chainDelayMs + OLD_MS), chainDelayMs + OLD_MS, chainDelayMs + this.quietMs];
    const sample = Promise.all(topics.map((topic) => this.sampleTopic(topic, graph.declarationOf(topic), agesMs))).then(
      (ofTopics): Sample => {
        const all = ofTopics.flat();
        const now = all.length === 0 ? logTimeNow(clock) : Math.min(...all.map((each) => each.now));
        return { arrivals: all.flatMap(({ arrivals }) => arrivals), now };
      },
    );
    const entry = { sample, untilMs: Infinity };
    sample.then(
      () => (entry.untilMs = this.elapsedMs + SAMPLE_MS),
      () => (entry.untilMs = 0),
    );
    this.samples.set(key, entry);
    return sample;
  }

  private async sampleTopic(
    topic: string,
    declared: DeclaredTopic | undefined,
    agesMs: readonly number[],
  ): Promise<Sample[]> {
    try {
      const { id, partitions } = await this.parts.log.topic(topic);
      const targets = Array.from({ length: partitions }, (_, partition) => ({ topic, id, partition }));
      return await Promise.all(targets.map((target) => this.samplePartition(target, declared, agesMs)));
    } catch (error) {
      if (isTidelineError(error, 'unknown-topic')) return [];
      this.troubledAt.set(topic, this.elapsedMs);
      throw error;
    }
  }

  private async samplePartition(
    target: Target,
    declared: DeclaredTopic | undefined,
    agesMs: readonly number[],
  ): Promise<Sample> {
    const { log, clock } = this.parts;
    const beganMs = clock.monotonicMs();
    const barrier = await log.barrier(target, { isUntimed: true });
    const [{ time, unloggedTime: now = time, held }, end] = [barrier, stableOffsetOf(barrier)];
    // A slow answer has waited for an election, as the producers have.
    if (held !== undefined || clock.monotonicMs() - beganMs > PUNCTUAL_MS)
      this.troubledAt.set(target.topic, this.elapsedMs);
    const { firstOffset } = await log.extent(target);
    let spans: Span[] = [];
    for (const offsets of TAIL_OFFSETS) {
      spans = await this.spansIn(target, declared, {
        from: Math.max(firstOffset, end + 1 - offsets),
        end,
        isWhole: true,
      });
      if (spans.length > 0 || end - offsets < firstOffset) break;
    }
    for (const ageMs of agesMs) {
      const from = await log.offsetAtTime(target, asLogTime(Math.max(0, now - ageMs)));
      const found = await this.spansIn(target, declared, { from, end, isWhole: false });
      if (found.length === 0) break;
      spans.push(...found);
    }
    const partition = `${target.topic}/${target.partition}`;
    const delayMs = declared?.delayMs ?? 0;
    return { arrivals: spans.map((span) => ({ partition, delayMs, ...span })), now };
  }

  /** Returns the times of the batches that have events. Unless `isWhole`, it stops after the first page with such a batch. */
  private async spansIn(
    target: Target,
    declared: DeclaredTopic | undefined,
    { from, end, isWhole }: { readonly from: number; readonly end: number; readonly isWhole: boolean },
  ): Promise<Span[]> {
    const spans: Span[] = [];
    for (let next = from; next <= end && (isWhole || spans.length === 0);) {
      const { batches, nextOffset } = await this.parts.log.fetch(target, asOffset(next), PAGE);
      forEachBatch(batches, (at) => {
        const timestamps = this.timestampsAt(batches, at, declared);
        if (timestamps.length > 0) spans.push(spanOf(timestamps, batchLogTime(batches, at)));
      });
      next = nextOffset > next ? nextOffset : Infinity;
    }
    return spans;
  }

  private timestampsAt(batches: Buffer, at: number, declared: DeclaredTopic | undefined): number[] {
    const { cursor } = this;
    const timestamps: number[] = [];
    try {
      for (cursor.reset(batches, at); cursor.next();) {
        const time = isEventAt(cursor) ? timeOfRecord(declared, cursor) : null;
        if (time !== null) timestamps.push(time);
      }
    } catch (error) {
      if (!isTidelineError(error) || error.code === 'view-halted') throw error;
    }
    return timestamps;
  }
}
