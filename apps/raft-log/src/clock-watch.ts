import { clockDifference } from '#cluster';
import { asLogTime, type Clock } from '#kernel';
import type { ReplicaNode } from '#replica';
import type { Beat } from '#wire';

/** The smallest difference that is reported. A smaller one is corrected within two minutes. */
const REPORTED_FROM_MS = 10_000;
/** A comparison visits every group, so its result is kept for a second per this many groups. */
const GROUPS_PER_KEPT_SECOND = 200;

/** Reports when log time differs from this machine's clock, because a clock was set or was wrong when records were written. */
export class ClockWatch {
  private wasWrong = false;
  private last: { readonly atMs: number; readonly keptMs: number; readonly result: Beat['wrongClock'] } | null = null;

  constructor(
    private readonly node: Pick<ReplicaNode, 'groupIds' | 'group'>,
    private readonly clock: Pick<Clock, 'wallMs'>,
    private readonly say: (message: string) => void,
  ) {}

  /** The log time that is furthest from the clock; null if they agree. */
  get wrongClock(): Beat['wrongClock'] {
    const clockTime = asLogTime(this.clock.wallMs());
    const { last } = this;
    if (last !== null && Math.abs(clockTime - last.atMs) < last.keptMs) return last.result;
    const ids = this.node.groupIds();
    let furthest = clockTime;
    for (const id of ids) {
      const logTime = this.node.group(id)!.currentLogTime;
      if (Math.abs(logTime - clockTime) > Math.abs(furthest - clockTime)) furthest = logTime;
    }
    const result = Math.abs(furthest - clockTime) < REPORTED_FROM_MS ? null : { logTime: furthest, clockTime };
    this.last = { atMs: clockTime, keptMs: Math.floor(ids.length / GROUPS_PER_KEPT_SECOND) * 1000, result };
    return result;
  }

  /** A description of the difference; null if log time and the clock agree. */
  get difference(): string | null {
    const { wrongClock } = this;
    return wrongClock && clockDifference(wrongClock);
  }

  /** Logs when a difference appears or disappears. It is called about once a second. */
  check(): void {
    const { difference } = this;
    if (difference !== null && !this.wasWrong) this.say(difference);
    if (difference === null && this.wasWrong) this.say('log time and the clock of this machine agree again');
    this.wasWrong = difference !== null;
  }
}
