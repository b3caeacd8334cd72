import { asOffset, type LogTime, type Offset, type TidelineError } from '#kernel';
import type { BarrierPoint } from '#wire';

/** Exactly one argument is null. */
export type BarrierCallback = (error: TidelineError | null, barrier: BarrierPoint | null) => void;

/** Callers that share one read request. */
export interface SharedBarrier {
  /** Number of the read request. */
  readonly id: number;
  readonly time: LogTime;
  /** The present time, if `time` was held back so that no time record was needed; otherwise null. */
  readonly unloggedTime: LogTime | null;
  /** Every batch with a log time before `time` ends at or below this offset, which must be committed before `time` is handed out. */
  readonly waitOffset: Offset;
  /** Raft's answer; null until then. */
  readOffset: Offset | null;
  readonly callers: readonly BarrierCallback[];
}

/**
 * The pending barriers. The callers of one turn share one read request. No caller joins an earlier request, because the proof of leadership
 * must begin after the call.
 *
 *     ask ──► gathering ── end of turn: requestRead ──► asked ── Raft proved the leader ──► proved ── waitOffset committed ──► answered
 */
export class ReadBarriers {
  private gathering: BarrierCallback[] = [];
  /** The barriers in the order of their ids, which is also that of time and waitOffset. */
  private readonly shared: SharedBarrier[] = [];
  private nextId = 1;

  get isGathering(): boolean {
    return this.gathering.length > 0;
  }

  get size(): number {
    let size = this.gathering.length;
    for (const barrier of this.shared) size += barrier.callers.length;
    return size;
  }

  ask(caller: BarrierCallback): void {
    this.gathering.push(caller);
  }

  /** Combines all gathered callers into one barrier. */
  begin(time: LogTime, waitOffset: Offset, unloggedTime: LogTime | null = null): SharedBarrier {
    const barrier = { id: this.nextId++, time, unloggedTime, waitOffset, readOffset: null, callers: this.gathering };
    this.gathering = [];
    this.shared.push(barrier);
    return barrier;
  }

  proved(id: number, offset: Offset): void {
    for (const barrier of this.shared) if (barrier.id === id) barrier.readOffset = offset;
  }

  /** Takes the next one that can be answered at this commit offset, unless its own offset is beyond `offsetMax`. */
  takeReady(commit: Offset, offsetMax = Number.POSITIVE_INFINITY): SharedBarrier | null {
    const first = this.shared[0];
    if (first === undefined || first.readOffset === null || first.waitOffset > commit) return null;
    if (ReadBarriers.offsetOf(first) > offsetMax) return null;
    this.shared.shift();
    return first;
  }

  /** Removes and returns the callers of all stages. */
  takeAll(): BarrierCallback[] {
    const callers = this.shared.flatMap((barrier) => barrier.callers);
    callers.push(...this.gathering);
    this.gathering = [];
    this.shared.length = 0;
    return callers;
  }

  /** The offset of the answer, which covers both Raft's read offset and the batches before the barrier's time. */
  static offsetOf(barrier: SharedBarrier): Offset {
    return asOffset(Math.max(barrier.readOffset ?? 0, barrier.waitOffset));
  }
}
