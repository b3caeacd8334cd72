import { LEVEL_OF, NO_NODE, nodeOfCopy, type Clock, type NodeId } from '#kernel';
import { ALL_SINCE_LAST_BATCH, RETRY_MS_AFTER, encodeOutage } from '#wire';
import type { Group } from './group.js';

/** A shorter stall leaves an event within the second in which it counts as punctual. */
const STALL_MS_MIN = 700;

/** A time in which no append got through, by the monotonic clock. */
interface Stall {
  readonly fromMs: number;
  readonly untilMs: number;
}

const NO_STALL: Stall = { fromMs: -Infinity, untilMs: -Infinity };

/** Notices from the gaps between a node's ticks that its process has stood still. */
export class ProcessStalls {
  private ranAtMs = Infinity;
  private stall = NO_STALL;

  constructor(private readonly clock: Clock) {}

  tick(): void {
    this.stall = this.last;
    this.ranAtMs = this.clock.monotonicMs();
  }

  /** A process that goes on may handle an append before its next tick, so this looks at the clock too. */
  get last(): Stall {
    const untilMs = this.clock.monotonicMs();
    if (untilMs - this.ranAtMs >= STALL_MS_MIN)
      [this.stall, this.ranAtMs] = [{ fromMs: this.ranAtMs, untilMs }, untilMs];
    return this.stall;
  }
}

/** Finds out when and why a group could not take writes, and gives its leader the records that say so (outage-records.ts in libs/wire). */
export class Outages {
  /** The last leader, and how it has gone if this replica is elected next. */
  private leader: NodeId = NO_NODE;
  private end: 'restart' | 'silence' = 'restart';
  private handedOverAtTick = -Infinity;
  /** The commit offset at the last tick, and since when the leader has taken no writes. */
  private commit = 0;
  private blockedAtMs = Infinity;
  private stall = NO_STALL;
  private recordedAtMs = -Infinity;

  constructor(private readonly group: Group) {}

  /** Called after the core has handled a message. */
  received({ type, from }: { readonly type: string; readonly from: NodeId }): void {
    if (type === 'timeout-now') this.handedOverAtTick = this.group.ticks;
    if (from !== this.group.core.leader) return;
    this.leader = from;
    this.end = 'silence';
  }

  peerLost(node: NodeId): void {
    if (nodeOfCopy(this.leader) === node) this.end = 'restart';
  }

  /** A leader takes no writes while the disks are full, or while appends wait and nothing is committed. Returns whether it takes some. */
  leaderTick(): boolean {
    const { appends, commitOffset: commit, host } = this.group;
    const nowMs = host.clock.monotonicMs();
    const isBlocked = (appends.pending > 0 && commit === this.commit) || appends.fullVoters().length > 0;
    this.commit = commit;
    this.blockedAtMs = isBlocked ? Math.min(this.blockedAtMs, nowMs) : Infinity;
    if (nowMs - this.blockedAtMs >= STALL_MS_MIN) this.stall = { fromMs: this.blockedAtMs, untilMs: nowMs };
    return !isBlocked;
  }

  /** Returns the payload of a new term's noop. One without a payload stands for a restart. */
  beginTerm(): Uint8Array | undefined {
    const { ticks, host, name, workingTime } = this.group;
    const end = ticks - this.handedOverAtTick < host.electionTicks ? 'handover' : this.end;
    [this.leader, this.end, this.blockedAtMs] = [name, 'silence', Infinity];
    const outage = { retryMs: RETRY_MS_AFTER[end], lastedMs: 0 };
    if (workingTime.isRecorded) return encodeOutage({ ...outage, lostMs: ALL_SINCE_LAST_BATCH });
    return end === 'restart' || !this.isUnderstood ? undefined : encodeOutage(outage);
  }

  /** Returns the payload of a time record that must come before the next batch, or null. `lostMs` is from `WorkingTime`. */
  takeRecord(lostMs: number): Uint8Array | null {
    const lastedMs = Math.max(this.takeStallMs(), lostMs);
    if (lastedMs === 0) return null;
    return encodeOutage({ retryMs: RETRY_MS_AFTER.stall, lastedMs, lostMs: lostMs > 0 ? lostMs : undefined });
  }

  /**
   * Returns how long ago an unrecorded stall began, or 0. Its record takes an offset, so only the logs of streams get one for a short stall,
   * and only while producers may still be repeating their appends.
   */
  private takeStallMs(): number {
    const { host, state } = this.group;
    const { last } = host.stalls;
    const { fromMs, untilMs } = last.untilMs > this.stall.untilMs ? last : this.stall;
    if (untilMs <= this.recordedAtMs) return 0;
    const nowMs = (this.recordedAtMs = host.clock.monotonicMs());
    if (nowMs - untilMs > RETRY_MS_AFTER.restart || !this.isUnderstood || !state.sessions.bookmarks.hasStreams)
      return 0;
    return Math.ceil(nowMs - fromMs);
  }

  private get isUnderstood(): boolean {
    return this.group.host.level >= LEVEL_OF.healthyTime;
  }
}
