import { IDEMPOTENCY_KEY_MS, LEVEL_OF, META_GROUP, NO_OFFSET, asLogTime, type LogTime, type Offset } from '#kernel';
import { ControlKind } from '#wire';
import { LOG_TIME_LEAD_MS } from '../log-state/log-time.js';
import type { Group } from './group.js';

/** A shorter pause counts as working time. Each longer one costs an offset, and makes the views rewrite their receipts. */
const LOST_MS_MIN = 5_000;
/** An idle leader is ticked only once in an election timeout (group-ticks.ts), so a few of those are no pause either. */
const LOST_TIMEOUTS_MIN = 3;

/**
 * Makes a leader's log tell the time in which it could take writes from the time in which it could not. Only the first kind ages
 * idempotency keys, producers, answers and receipts. Replicas and views read the records (libs/wire outage-records.ts), and so all agree.
 *
 * - A new term declares all the time since the log's last batch as lost, because nobody knows when the last leader stopped working.
 * - Within a term, the leader notes the log time at each tick at which it works. If log time gets far ahead of that note, the process was
 *   stopped, the machine suspended, the disk full or stuck, or the clocks have leapt. The leader records that before any other batch.
 * - By the first rule, a restart would undo the ageing of an idle log. So when the keys of the last write have had their time, the leader
 *   appends one time record, which ends them for good.
 */
export class WorkingTime {
  /** The log time up to which this leader has worked, or has recorded that it has not. */
  private knownUntil = 0;
  /** The log time from which a batch ends all keys of the log; Infinity once the log has such a batch. */
  private keysEndAt = Infinity;
  /** The offset of this leader's last record of lost time. */
  private recordOffset = NO_OFFSET;

  constructor(private readonly group: Group) {}

  /** Whether the log gets records of lost time. The metadata has nothing that ages. */
  get isRecorded(): boolean {
    const { host, id } = this.group;
    return host.level >= LEVEL_OF.lostTime && id !== META_GROUP;
  }

  /** Returns the time before `now` that is lost and not yet recorded, in ms. */
  lostMsAt(now: LogTime): number {
    const lostMs = now - this.knownUntil;
    if (lostMs < LOST_MS_MIN || !this.isRecorded) return 0;
    const { clock, electionTimeoutMs } = this.group.host;
    return lostMs < LOST_TIMEOUTS_MIN * electionTimeoutMs || clock.skipsWorkingTime === true ? 0 : lostMs;
  }

  /** Returns the log time at which the session table must judge a batch. The table knows only the lost time that it has applied. */
  timeOfCheck(now: LogTime): LogTime {
    const { state } = this.group;
    return state.lastOffset < this.recordOffset || this.lostMsAt(now) > 0 ? state.logTime : now;
  }

  /**
   * Returns the log time for a batch that Raft has made, and that no record can precede. The batch is stamped before any lost time, but not
   * before a barrier that an earlier leader may have given out.
   */
  timeOfConfiguration(now: LogTime): LogTime {
    if (this.lostMsAt(now) === 0) return now;
    const { logTime } = this.group.uncommitted;
    this.knownUntil = Math.min(now, Math.max(this.knownUntil, logTime + LOG_TIME_LEAD_MS));
    return asLogTime(this.knownUntil);
  }

  /** Notes that a group is revived. Its term begins with a configuration, so the next record declares the time since the last batch. */
  revived(): void {
    this.knownUntil = this.group.uncommitted.logTime;
  }

  /** Notes that the batch at this offset begins a term, or records lost time. */
  recorded(offset: Offset, logTime: LogTime): void {
    if (this.isRecorded) this.recordOffset = offset;
    this.knownUntil = logTime;
    this.written(logTime);
  }

  /** Notes a write, which may have a key, an answer or a receipt. */
  written(logTime: LogTime): void {
    this.keysEndAt = logTime + IDEMPOTENCY_KEY_MS;
  }

  /** Called at each tick at which the leader takes writes. */
  tick(now: LogTime): void {
    const { group } = this;
    if (this.lostMsAt(now) > 0) return group.recordOutage(now);
    this.knownUntil = now;
    if (now < this.keysEndAt || !this.isRecorded) return;
    const isEnded = group.uncommitted.logTime >= this.keysEndAt;
    if (isEnded || group.propose([group.controlBatch(ControlKind.TimeRecord)], now).ok) this.keysEndAt = Infinity;
  }
}
