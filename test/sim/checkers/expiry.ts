import type { NodeBarrier } from '#command-log';
import type { GroupId } from '#kernel';
import { must } from '../violation.js';
import type { ForgottenKeys } from './forgotten-keys.js';

/** The latest time that a leader gave out for a group. */
interface GivenTime {
  readonly barrier: NodeBarrier;
  /** The time at which the answer arrived. */
  readonly atMs: number;
}

/** A request for a barrier. */
interface BarrierRequest {
  readonly askedAtMs: number;
  /** The latest time that had been given out by then. */
  readonly before: GivenTime | undefined;
}

/** Log time may run this slowly under one leader, and lag this much more: a log that is ahead of the clock runs at half speed. */
const SLOWEST_RATE = 0.4;
const BEHIND_MS_MAX = 2000;

/**
 * 24: expiry depends on log time alone. Once a linearizable read has found an entry expired, no later read through any gateway sees it.
 * A barrier's time is not below any time given out before its request, and advances even while the clocks are behind the log.
 */
export class ExpiryChecker {
  absences = 0;
  /** The return time of the first read that found each written key gone. */
  private readonly goneSince = new Map<string, number>();
  /** The time since which each key is known to have been written. */
  private readonly seen = new Map<string, number>();
  /** How often each key had been written again when it was last looked at. */
  private readonly repeats = new Map<string, number>();
  private readonly times = new Map<GroupId, GivenTime>();

  /** `mayStandStill` is set for runs with full disks, where nothing can be logged. */
  constructor(
    private readonly mayStandStill: boolean,
    private readonly forgottenKeys: ForgottenKeys,
  ) {}

  /** Notes an acknowledged write: from now on the key is present or has expired. */
  written(key: string, at: number): void {
    this.followRepeats(key);
    if (!this.seen.has(key)) this.seen.set(key, at);
  }

  /** A write that a log has rightly stored again makes a new entry, with its own lifetime. The entry's key is the write's idempotency key. */
  private followRepeats(key: string): void {
    const repeats = this.forgottenKeys.repeatsOf(key);
    if (repeats === (this.repeats.get(key) ?? 0)) return;
    this.repeats.set(key, repeats);
    this.seen.delete(key);
    this.goneSince.delete(key);
  }

  read(key: string, found: boolean, invokedAt: number, returnedAt: number): void {
    this.followRepeats(key);
    const gone = this.goneSince.get(key);
    if (found) {
      must(
        gone === undefined || gone >= invokedAt,
        24,
        () =>
          `key ${key} had expired at ${gone?.toFixed(3)} ms and is back for a read begun at ${invokedAt.toFixed(3)} ms`,
      );
      this.written(key, returnedAt);
    } else if ((this.seen.get(key) ?? Number.POSITIVE_INFINITY) < invokedAt) {
      this.absences++;
      if (gone === undefined || returnedAt < gone) this.goneSince.set(key, returnedAt);
    }
  }

  asked(group: GroupId, askedAtMs: number): BarrierRequest {
    return { askedAtMs, before: this.times.get(group) };
  }

  barrier(group: GroupId, { askedAtMs, before }: BarrierRequest, { barrier, atMs }: GivenTime): void {
    if (before !== undefined) {
      const passedMs = askedAtMs - before.atMs;
      const gain = barrier.time - before.barrier.time;
      const from = `from a time given out ${passedMs.toFixed(0)} ms before, node ${barrier.node} has gone on by ${gain} ms in group ${group}`;
      must(gain >= 0, 24, () => from);
      const isSameLeader = barrier.term === before.barrier.term && barrier.node === before.barrier.node;
      if (isSameLeader && !this.mayStandStill) must(gain >= SLOWEST_RATE * passedMs - BEHIND_MS_MAX, 24, () => from);
    }
    if (barrier.time > (this.times.get(group)?.barrier.time ?? 0)) this.times.set(group, { barrier, atMs });
  }
}
