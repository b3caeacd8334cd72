import type { Target } from '#command-log';
import { isTidelineError, type LogTime } from '#kernel';
import { OLD_MS, SETTLING_MS, hasReachedPresent, isEventAt, type Arrival } from '#views';
import { RecordCursor, batchLogTime, forEachBatch } from '#wire';
import type { PartitionHost } from '../partition/hosted-partition.js';

/** A default read moves the time of a history only after a pause of this length, in which no batch of an import is on its way. */
const PAUSE_MS = 1_000;
/** The log is sampled from these times ago. */
const SAMPLED_MS = [OLD_MS, SETTLING_MS + PAUSE_MS, PAUSE_MS];
const PAGE = { maxBytes: 32 * 1024, maxWaitMs: 0, isCommitted: true };
/** The partitions of a host share a finding for this long. */
const FINDING_MS = 250;

/**
 * - `loading`: old events are being appended.
 * - `paused`: none has come for a moment.
 * - `quiet`: none has come for `OLD_MS`, but this host has not seen the topics take writes for that long.
 * - `over`: the events have reached the present, or the history has ended.
 */
export type HistoryState = 'loading' | 'paused' | 'quiet' | 'over';

/** Finds out from the ends of a chain's first topics whether their history is over. It reads the logs, since a stream may be far behind. */
export class FirstTopics {
  private readonly findings = new Map<string, { state: Promise<HistoryState>; untilMs: number }>();
  /** The wall time since which no log has failed to answer. An import that an outage has stopped gets time to go on. */
  private upSinceMs: number;
  private readonly cursor = new RecordCursor({ passesBadTimestamps: true });

  constructor(private readonly parts: Pick<PartitionHost, 'log' | 'clock'>) {
    this.upSinceMs = parts.clock.wallMs();
  }

  /** @throws (rejects) TidelineError if a partition does not answer */
  stateOf(topics: readonly string[]): Promise<HistoryState> {
    const { clock } = this.parts;
    const key = topics.join(' ');
    const known = this.findings.get(key);
    if (known !== undefined && known.untilMs > clock.wallMs()) return known.state;
    const finding = { state: this.find(topics), untilMs: Infinity };
    finding.state.then(
      () => (finding.untilMs = clock.wallMs() + FINDING_MS),
      () => ([finding.untilMs, this.upSinceMs] = [0, clock.wallMs()]),
    );
    this.findings.set(key, finding);
    return finding.state;
  }

  private async find(topics: readonly string[]): Promise<HistoryState> {
    const { log, clock } = this.parts;
    const beganMs = clock.monotonicMs();
    const ofTopics = topics.map(async (topic) => {
      const { id = '', partitions = 0 } =
        (await log.topic(topic).catch((error: unknown) => {
          if (!isTidelineError(error, 'unknown-topic')) throw error;
        })) ?? {};
      return Promise.all(
        Array.from({ length: partitions }, (_, partition) => this.arrivalsIn({ topic, id, partition })),
      );
    });
    const arrivals = (await Promise.all(ofTopics)).flat(2);
    if (hasReachedPresent(arrivals)) return 'over';
    // A slow answer has waited for an election, as the producers have.
    if (clock.monotonicMs() - beganMs > PAUSE_MS) this.upSinceMs = clock.wallMs();
    const upMs = clock.wallMs() - this.upSinceMs;
    if (arrivals.length === 0) return upMs >= OLD_MS ? 'over' : 'quiet';
    return upMs >= PAUSE_MS && arrivals.every(({ ageMs }) => ageMs >= PAUSE_MS) ? 'paused' : 'loading';
  }

  private async arrivalsIn(target: Target): Promise<Arrival[]> {
    const { time, unloggedTime, offset: end } = await this.parts.log.barrier(target, { isUntimed: true });
    const now = unloggedTime ?? time;
    const arrivals: Arrival[] = [];
    for (const ms of SAMPLED_MS) {
      const found = arrivals.length;
      let from: number = await this.parts.log.offsetAtTime(target, Math.max(0, now - ms) as LogTime);
      while (from <= end && arrivals.length === found) {
        const { batches, nextOffset } = await this.parts.log.fetch(target, from as typeof end, PAGE);
        forEachBatch(batches, (at) => {
          const lagMs = this.lagOf(batches, at);
          if (lagMs !== null) arrivals.push({ ageMs: now - batchLogTime(batches, at), lagMs });
        });
        from = nextOffset > from ? nextOffset : Infinity;
      }
      if (arrivals.length === found) break;
    }
    return arrivals;
  }

  /** Returns null for a batch without events. */
  private lagOf(batches: Buffer, at: number): number | null {
    const { cursor } = this;
    let lagMs: number | null = null;
    try {
      for (cursor.reset(batches, at); cursor.next();)
        if (isEventAt(cursor))
          lagMs = Math.max(lagMs ?? 0, cursor.timestamp < 0 ? 0 : cursor.logTime - cursor.timestamp);
    } catch (error) {
      if (!isTidelineError(error)) throw error;
    }
    return lagMs;
  }
}
