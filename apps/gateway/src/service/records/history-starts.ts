import { asLogTime, asOffset, logTimeNow, type Compaction, type Offset } from '#kernel';
import type { CommandLog, Target } from '#command-log';
import type { GatewayTime } from '../gateway-options.js';

/** A start is looked up again after this time. Readers within the history do not wait for that, unless it is older than STALE_MS. */
const FRESH_MS = 1_000;
const STALE_MS = 10_000;
const REMEMBERED_MAX = 10_000;

export interface HistoryStart {
  /** The first offset that readers get from the log. */
  readonly offset: Offset;
  /** The first offset that readers get from the view. It is above 1 if records were deleted on request. */
  readonly earliest: Offset;
  readonly lastOffset: Offset;
}

interface Known {
  start: HistoryStart | null;
  atMs: number;
  lookUp: Promise<HistoryStart> | null;
}

/**
 * Finds where the history of compacted partitions begins. Older records come from the view even if the log still has them: a reader could
 * otherwise take a value from the log whose tombstone the view has dropped, and the log could be trimmed before the reader gets there.
 */
export class HistoryStarts {
  private readonly known = new Map<string, Known>();

  constructor(private readonly parts: { readonly log: CommandLog; readonly time: GatewayTime }) {}

  /** Returns a recent start for a reader at `from`, or the present one if that is null. */
  of(target: Required<Target>, compaction: Compaction, from: Offset | null): Promise<HistoryStart> {
    const name = `${target.id}/${target.partition}`;
    const known = this.known.get(name) ?? { start: null, atMs: -Infinity, lookUp: null };
    if (!this.known.has(name) && this.known.size >= REMEMBERED_MAX) this.known.delete(this.known.keys().next().value!);
    this.known.set(name, known);
    const { start } = known;
    const ageMs = this.parts.time.clock.monotonicMs() - known.atMs;
    if (start === null || from === null) return this.lookUp(known, target, compaction);
    if (ageMs < FRESH_MS) return Promise.resolve(start);
    const lookUp = (known.lookUp ??= this.lookUp(known, target, compaction).finally(() => (known.lookUp = null)));
    if (ageMs >= STALE_MS || from < start.offset) return lookUp;
    lookUp.catch(() => undefined);
    return Promise.resolve(start);
  }

  private async lookUp(known: Known, target: Target, { historyMs }: Compaction): Promise<HistoryStart> {
    const { log, time } = this.parts;
    const atMs = time.clock.monotonicMs();
    const extent = await log.extent(target);
    const { firstOffset, trimmedRecordsEnd = firstOffset, lastOffset, deletedBefore = asOffset(1) } = extent;
    // The partition's log time may be ahead of the clocks.
    const now = extent.now ?? logTimeNow(time.clock);
    const ofTime = historyMs === null ? 1 : await log.offsetAtTime(target, asLogTime(Math.max(0, now - historyMs)));
    const offset = asOffset(Math.max(trimmedRecordsEnd, Math.min(ofTime, lastOffset + 1)));
    known.atMs = atMs;
    known.start = { offset, earliest: deletedBefore, lastOffset };
    return known.start;
  }
}
