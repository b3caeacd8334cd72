import { LEVEL_OF, NO_NODE, nodeOfCopy, type Clock, type NodeId } from '#kernel';
import { RETRY_MS_AFTER, encodeOutage } from '#wire';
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

  /** A leader takes no writes while the disks are full, or while appends wait and nothing is committed. */
  leaderTick(): void {
    const { appends, commitOffset: commit, host } = this.group;
    const nowMs = host.clock.monotonicMs();
    const isBlocked = (appends.pending > 0 && commit === this.commit) || appends.fullVoters().length > 0;
    this.commit = commit;
    this.blockedAtMs = isBlocked ? Math.min(this.blockedAtMs, nowMs) : Infinity;
    if (nowMs - this.blockedAtMs >= STALL_MS_MIN) this.stall = { fromMs: this.blockedAtMs, untilMs: nowMs };
  }

  /** Returns the payload of a new term's noop. One without a payload stands for a restart. */
  beginTerm(): Uint8Array | undefined {
    const { ticks, host, name } = this.group;
    const end = ticks - this.handedOverAtTick < host.electionTicks ? 'handover' : this.end;
    [this.leader, this.end, this.blockedAtMs] = [name, 'silence', Infinity];
    return end === 'restart' || !this.isUnderstood
      ? undefined
      : encodeOutage({ retryMs: RETRY_MS_AFTER[end], lastedMs: 0 });
  }

  /**
   * Returns the payload of a time record that must come before the next batch, or null. The record takes an offset, so only the logs of
   * streams get one, and only while producers may still be repeating their appends.
   */
  takeStall(): Uint8Array | null {
    const { host, state } = this.group;
    const { last } = host.stalls;
    const { fromMs, untilMs } = last.untilMs > this.stall.untilMs ? last : this.stall;
    if (untilMs <= this.recordedAtMs) return null;
    const nowMs = (this.recordedAtMs = host.clock.monotonicMs());
    if (nowMs - untilMs > RETRY_MS_AFTER.restart || !this.isUnderstood || !state.sessions.bookmarks.hasStreams)
      return null;
    return encodeOutage({ retryMs: RETRY_MS_AFTER.stall, lastedMs: Math.ceil(nowMs - fromMs) });
  }

  private get isUnderstood(): boolean {
    return this.group.host.level >= LEVEL_OF.healthyTime;
  }
}
