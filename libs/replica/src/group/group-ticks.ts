import type { GroupId } from '#kernel';
import type { Group } from './group.js';

/** A group rests after this many election timeouts without work. It has saved its commit offset by then. */
const REST_AFTER_TIMEOUTS = 2;
/** The heartbeats of fewer groups cost too little to give up any of the time that a leader may stall. */
export const MANY_GROUPS = 64;
/** The followers of a resting leader get at least this many heartbeats in an election timeout. */
const RESTING_HEARTBEATS_MIN = 3;

interface Pace {
  /** The tick at which the group last had work. */
  wokenAt: number;
  /** The group gets one tick out of this many. */
  stride: number;
}

/**
 * Ticks the groups of a node. An idle leader *rests*. Without other members it is ticked once in an election timeout, which keeps its log
 * clock up to date. With peers it rests only on a node with many groups, and then sends fewer heartbeats. Followers get every tick, so an
 * election begins no later than in a busy group.
 */
export class GroupTicks {
  private ticks = 0;
  private readonly paces = new Map<GroupId, Pace>();
  /** True during a tick or a heartbeat's response, which are not work for a leader. */
  isRoutine = false;

  constructor(
    private readonly groups: ReadonlyMap<GroupId, Group>,
    private readonly electionTicks: number,
    private readonly heartbeatTicks: number,
  ) {}

  /** Notes that a group has been opened or has work. */
  wake(group: Group): void {
    if (this.isRoutine && group.isLeader) return;
    const pace = this.paces.get(group.id);
    if (pace === undefined) this.paces.set(group.id, { wokenAt: this.ticks, stride: 1 });
    else {
      pace.wokenAt = this.ticks;
      pace.stride = 1;
    }
  }

  tick(): void {
    const isForAll = ++this.ticks % this.electionTicks === 0;
    this.isRoutine = true;
    this.paces.forEach((pace, id) => {
      if (this.ticks % pace.stride !== 0) return;
      const group = this.groups.get(id);
      if (group === undefined) return void this.paces.delete(id);
      if (isForAll && this.ticks - pace.wokenAt > REST_AFTER_TIMEOUTS * this.electionTicks)
        pace.stride = this.restingStride(group);
      group.tick();
    });
    this.isRoutine = false;
  }

  private restingStride({ isLeader, configuration: { voters, outgoing, learners }, checkpoints }: Group): number {
    if (!isLeader || checkpoints.saveError !== null) return 1;
    if (voters.length + outgoing.length + learners.length === 1) return this.electionTicks;
    if (this.groups.size < MANY_GROUPS) return 1;
    return Math.max(1, Math.floor(this.electionTicks / (RESTING_HEARTBEATS_MIN * this.heartbeatTicks)));
  }
}
