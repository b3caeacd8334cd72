import { pendingPrefixOf } from '#groups';
import { GROUPS_TOPIC, TidelineError, isTidelineError, logTimeNow, mapInTurns, type ClusterProblem } from '#kernel';
import type { GatewayLimits, GatewayTime } from '../service/gateway-options.js';
import type { SystemServices } from '../service/system-services.js';
import type { GroupLeadership } from './group-leadership.js';
import type { ListedGroup, ViewGroupStore } from './view-group-store.js';

/** The log time between two sweeps, unless the retention is shorter. */
const SWEEP_EVERY_MS = 60_000;
/** A sweep begins within this time after a start, a failure or a leap of log time. */
const CHECK_EVERY_MS = 1_000;
const WRITES_AT_ONCE = 16;

interface GroupRetentionParts {
  readonly system: SystemServices;
  readonly store: ViewGroupStore;
  readonly leadership: GroupLeadership;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
}

const adviceAt = (limit: number): string =>
  `a cluster keeps at most ${limit} consumer groups, and each stays until it is deleted: ` +
  'find unused ones with `tideline group list`, and remove them with `tideline group delete GROUP`';

const isKept = ({ record }: ListedGroup): boolean => record.usedBy !== 'kafka';

/**
 * Decides how long groups last. A group that has lost its offsets does all its work again, so a group stays until somebody deletes it, and
 * a limit bounds their number. Kafka's tools make up a group for each run and count on the broker to forget it. So the coordinator deletes
 * a group that only Kafka's clients have used, once it has had no member and no commit for `kafkaOffsetsRetentionMs`.
 *
 * Members leave the record only when a running coordinator has missed them, so an outage does not expire a group that had members.
 */
export class GroupRetention {
  /** The groups that stay: those of the last listing, and one for each call of `admit` since. Only a new listing refuses a group. */
  private keptCountMax = 0;
  /** The groups that stayed at the last sweep. */
  private keptCount = 0;
  private sweptAtMs = Number.NEGATIVE_INFINITY;
  private cancelNext = (): void => undefined;
  private isClosed = false;

  constructor(private readonly parts: GroupRetentionParts) {}

  /** Every gateway sweeps, because each needs the count, and because during an upgrade the coordinator may still give groups an expiry. */
  start(): void {
    if (this.isClosed) return;
    const again = (): void => this.start();
    this.cancelNext = this.parts.time.scheduler.after(CHECK_EVERY_MS, () => void this.sweepIfDue().then(again, again));
  }

  close(): void {
    this.isClosed = true;
    this.cancelNext();
  }

  /** Warns long before the limit, because an application that makes up a group's name at each start gets there slowly. */
  get problems(): readonly ClusterProblem[] {
    const limit = this.parts.limits.keptGroupsMax;
    if (2 * this.keptCount < limit) return [];
    return [{ code: 'groups-many', detail: `there are ${this.keptCount} consumer groups, and ${adviceAt(limit)}` }];
  }

  /** Checks that the group exists, or that there is room for one more that stays. @throws (rejects) TidelineError `no-room` */
  async admit(group: string): Promise<void> {
    const { store, limits } = this.parts;
    const limit = limits.keptGroupsMax;
    if (this.keptCountMax++ < limit || (await store.read(group)).version > 0) return;
    this.keptCountMax = (await store.list()).filter(isKept).length;
    if (this.keptCountMax++ < limit) return;
    throw new TidelineError('no-room', `group ${group} cannot be created, because ${adviceAt(limit)}`, {
      details: { limit },
    });
  }

  private async sweepIfDue(): Promise<void> {
    const { system, limits, time } = this.parts;
    const nowMs = logTimeNow(time.clock);
    const everyMs = Math.min(SWEEP_EVERY_MS, limits.kafkaOffsetsRetentionMs || Infinity);
    if (Math.abs(nowMs - this.sweptAtMs) < everyMs || system.topics.known(GROUPS_TOPIC) === null) return;
    await this.sweep();
    this.sweptAtMs = nowMs;
  }

  private async sweep(): Promise<void> {
    const { system, store, leadership, limits } = this.parts;
    const groups = await store.list();
    this.keptCount = groups.filter(isKept).length;
    this.keptCountMax = this.keptCount;
    const expiring = groups.filter(({ hasExpiry }) => hasExpiry);
    await mapInTurns(expiring, ({ group }) => store.read(group), WRITES_AT_ONCE);
    const empty = groups.filter((each) => !isKept(each) && each.record.members.length === 0);
    if (empty.length === 0 || limits.kafkaOffsetsRetentionMs === 0 || !leadership.isHere) return;
    const sinceMs = (await system.groups.now()) - limits.kafkaOffsetsRetentionMs;
    const idle = empty.filter(({ writtenAtMs }) => writtenAtMs <= sinceMs);
    await mapInTurns(idle, (each) => this.expire(each, sinceMs), WRITES_AT_ONCE);
  }

  private async expire(listed: ListedGroup, sinceMs: number): Promise<void> {
    const { system, store } = this.parts;
    const isInTransaction = (await system.groups.entries(pendingPrefixOf(listed.group))).length > 0;
    if (isInTransaction) return;
    await store.removeUnlessCommitted(listed, sinceMs).catch((error: unknown) => {
      if (!isTidelineError(error, 'condition-failed')) throw error;
    });
  }
}
