import { asGroupId, asOffset, type GroupId, type Scheduler, type TidelineError } from '#kernel';
import type { Group } from './group.js';

/** The part of a group that the scrub uses. */
export type ScrubbedGroup = Pick<Group, 'logStartOffset' | 'readableOffset' | 'read'>;

export interface ScrubPace {
  /** Delay before the first round, in which the node learns from the leaders how far its logs are committed. */
  readonly delayMs: number;
  readonly bytesAtOnce: number;
  readonly pauseMs: number;
  /** Time from the end of one round to the beginning of the next. */
  readonly intervalMs: number;
}

/** About 10 MiB a second at most, however fast the disk is. */
export const SCRUB_PACE: ScrubPace = {
  delayMs: 5000,
  bytesAtOnce: 256 * 1024,
  pauseMs: 25,
  intervalMs: 24 * 3600 * 1000,
};
/** Delay before a failed read is retried, since its cause may pass. */
const RETRY_MS = 1000;
/** Retries after which the rest of a group waits for the next round. */
const RETRIES_MAX = 60;

/**
 * Slowly reads each log of a node up to its readable offset, soon after the start and then periodically. Opening a log checks only its last
 * segment, and old batches may go unread for months. The scrub finds damage there, so that it is repaired while the peers still have the
 * data.
 */
export class LogScrub {
  /** Rounds that have ended. */
  rounds = 0;
  bytes = 0;
  private cancel: (() => void) | null = null;
  private stopped = false;
  private group: GroupId | null = null;
  private next = asOffset(1);
  private end = asOffset(0);
  private retries = 0;

  constructor(
    /** The groups that are open at the moment. */
    private readonly groups: ReadonlyMap<GroupId, ScrubbedGroup>,
    private readonly scheduler: Scheduler,
    private readonly pace: ScrubPace,
  ) {}

  start(): void {
    this.after(this.pace.delayMs);
  }

  stop(): void {
    this.stopped = true;
    this.cancel?.();
  }

  private after(delayMs: number): void {
    if (!this.stopped) this.cancel = this.scheduler.after(delayMs, this.step);
  }

  private readonly step = (): void => {
    const { pace } = this;
    const group = this.group === null ? undefined : this.groups.get(this.group);
    if (group === undefined || this.next > this.end) {
      this.nextGroup();
      return;
    }
    group.read({ from: this.next, maxBytes: pace.bytesAtOnce }, (error, result) => {
      if (error !== null) {
        this.handleReadError(error, group);
        return;
      }
      this.retries = 0;
      this.bytes += result!.batches.length;
      // An empty result means that the rest of the range has been removed meanwhile.
      this.next = result!.nextOffset > this.next ? result!.nextOffset : asOffset(this.end + 1);
      this.after(pace.pauseMs);
    });
  };

  /** Moves on to the group with the next id, or ends the round after the last group. */
  private nextGroup(): void {
    const before: number = this.group ?? -1;
    let id = Number.POSITIVE_INFINITY;
    for (const candidate of this.groups.keys()) if (candidate > before && candidate < id) id = candidate;
    this.retries = 0;
    if (id === Number.POSITIVE_INFINITY) {
      this.group = null;
      this.rounds++;
      this.after(this.pace.intervalMs);
      return;
    }
    this.group = asGroupId(id);
    const group = this.groups.get(this.group)!;
    this.next = group.logStartOffset;
    this.end = group.readableOffset;
    this.after(this.pace.pauseMs);
  }

  private handleReadError(error: TidelineError, group: ScrubbedGroup): void {
    const { nextOffset } = error.details;
    // The log may have been trimmed in the meantime.
    if (error.code === 'offset-out-of-range' && group.logStartOffset > this.next) this.next = group.logStartOffset;
    // The read has begun the repair of a damaged range. That may never end, so it must not hold up the search for further damage.
    else if (typeof nextOffset === 'number') this.next = asOffset(nextOffset);
    else if (++this.retries > RETRIES_MAX) this.next = asOffset(this.end + 1);
    this.after(RETRY_MS);
  }
}
