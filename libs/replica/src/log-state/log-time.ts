import { asLogTime, nodeOfCopy, type Clock, type LogTime, type NodeId } from '#kernel';

/** How far a barrier's time may be ahead of the last committed log time, and how far ahead a new leader's first stamp is of its log. */
export const LOG_TIME_LEAD_MS = 1000;
/** Minimum time between two comparisons of the clocks. */
const COMPARE_EVERY_MS = 100;
/** The fraction by which a clock runs fast or slow to correct a difference. A time to live is wrong by at most this fraction. */
const CORRECTION_RATE = 0.1;
/** The rate at which a new leader's lead is corrected. It is higher because the lead is a second and leaders may change often. */
const LEAD_CORRECTION_RATE = 0.5;
/** A shorter suspension of the machine is corrected like any other difference. */
const SUSPENSION_MS_MIN = 1000;
/** After a suspension, a leader waits up to this long for the other clocks to confirm it. They may have been suspended too. */
const WAKING_MS = 1000;
/** It takes this many clocks to outvote a wrong one. */
const OUTVOTING_CLOCKS_MIN = 3;

/**
 * The wall clocks of this node and its peers; every frame carries its sender's. Each clock is stored as its lead over this node's monotonic
 * clock, so it keeps running while its node is silent. A delayed frame makes a clock seem slow, never fast.
 *
 * This node's own clock starts from the system's wall clock and advances with the monotonic one. When the wall clock is set, it follows by
 * 10 % of the elapsed time: a time to live is a promise about elapsed time, and a lock that expired because a clock was set would have two
 * holders. Only a suspension of the machine counts at once, since that time has really passed.
 *
 * Once two peers' clocks are known, the own clock jumps to the median of the three. So a node that restarts while its peers are still
 * correcting for a clock that was set continues from where they are.
 */
export class WallClocks {
  private readonly leads = new Map<NodeId, number>();
  private ownLead: number;
  private comparedAtMs: number;
  private suspendedMs: number;
  /** The lead of the system's wall clock when it was last read. */
  private wallLead: number;
  /** The last suspension, with its end by the monotonic clock. It is null from WAKING_MS after that end. */
  private waking: { readonly suspendedMs: number; readonly atMs: number } | null = null;
  private hasMedian = false;
  /** The last result of `clusterMs` as a lead, and when it was found by the monotonic clock. */
  private clusterLead = -Infinity;
  private clusterLeadAtMs = 0;

  /** `clusterVoters` returns the voters of the metadata. Their clocks decide for a partition that has too few voters to outvote a clock. */
  constructor(
    private readonly own: NodeId,
    private readonly clock: Clock,
    private readonly clusterVoters: () => readonly NodeId[] = () => [],
  ) {
    this.ownLead = this.leadOf(clock.wallMs());
    this.wallLead = this.ownLead;
    this.comparedAtMs = clock.monotonicMs();
    this.suspendedMs = clock.suspendedMs?.() ?? 0;
  }

  recordPeer(peer: NodeId, wallMs: number): void {
    this.leads.set(peer, this.leadOf(wallMs));
    if (this.hasMedian || this.leads.size < 2) return;
    this.hasMedian = true;
    this.ownLead = [this.ownLead, ...this.leads.values()].sort((a, b) => a - b)[1];
  }

  /** Whether other clocks could outvote this node's, and none of them has been heard yet. */
  get isUnconfirmed(): boolean {
    return this.leads.size === 0 && this.clusterVoters().length >= OUTVOTING_CLOCKS_MIN;
  }

  /**
   * The median of the clocks of the metadata's voters. Like log time, it goes back only by running slower, because the frames that have
   * waited for a stalled process make all other clocks seem slow for a moment. It is null until a second clock is known, unless this node is
   * the only voter.
   */
  clusterMs(): number | null {
    const voters = this.clusterVoters();
    const leads = this.leadsOf(voters);
    const isAlone = voters.length === 1 && nodeOfCopy(voters[0]) === this.own;
    if (leads.length === 1 && !isAlone) return null;
    const nowMs = this.clock.monotonicMs();
    const slowedLead = this.clusterLead - CORRECTION_RATE * (nowMs - this.clusterLeadAtMs);
    const slower = leads[(leads.length - 1) >> 1];
    const faster = leads[leads.length >> 1];
    this.clusterLead = Math.max(slower, slowedLead, Math.min(this.clusterLead, faster));
    this.clusterLeadAtMs = nowMs;
    return Math.floor(nowMs + this.clusterLead);
  }

  /** This node's smoothed wall clock, as it is sent to its peers. */
  wallMs(): number {
    return Math.floor(this.clock.monotonicMs() + this.followedLead());
  }

  private followedLead(): number {
    const nowMs = this.clock.monotonicMs();
    this.noticeWaking(nowMs);
    const passedMs = nowMs - this.comparedAtMs;
    if (passedMs < COMPARE_EVERY_MS) return this.ownLead;
    this.comparedAtMs = nowMs;
    const wallLead = this.leadOf(this.clock.wallMs());
    if (Math.abs(wallLead - this.ownLead) >= SUSPENSION_MS_MIN) this.countSuspension(nowMs);
    const correctionMax = CORRECTION_RATE * passedMs;
    this.ownLead = Math.min(Math.max(wallLead, this.ownLead - correctionMax), this.ownLead + correctionMax);
    return this.ownLead;
  }

  /**
   * Counts a new suspension, and returns whether the machine has just woken from one. Writes have waited for that moment, so it must not
   * go unnoticed until the next comparison. The length of a suspension is costly to read, so it is read only when the wall clock has jumped.
   */
  noticeWaking(nowMs: number): boolean {
    const wallLead = this.clock.wallMs() - nowMs;
    if (wallLead - this.wallLead >= SUSPENSION_MS_MIN) this.countSuspension(nowMs);
    this.wallLead = wallLead;
    if (this.waking !== null && nowMs - this.waking.atMs > WAKING_MS) this.waking = null;
    return this.waking !== null;
  }

  /**
   * Whether the machine has just woken, and the median of these voters' clocks is still from before the suspension. A record would get that
   * time, and its time to live would end as soon as the median leaps. This node cannot add the gap to the other clocks itself, since
   * then one wrong clock could move log time.
   */
  awaitsPeers(voters: readonly NodeId[]): boolean {
    const { waking } = this;
    if (waking === null) return false;
    const leads = this.leadsOf(voters);
    return this.ownLead - leads[(leads.length - 1) >> 1] > waking.suspendedMs / 2;
  }

  private countSuspension(nowMs: number): void {
    const suspendedMs = this.clock.suspendedMs?.() ?? 0;
    if (suspendedMs - this.suspendedMs < SUSPENSION_MS_MIN) return;
    this.waking = { suspendedMs: suspendedMs - this.suspendedMs, atMs: nowMs };
    this.ownLead += this.waking.suspendedMs;
    this.suspendedMs = suspendedMs;
  }

  /** Leads of this node's clock and of the known ones of the voters' nodes in ms, the slowest clock first. */
  leadsOf(voters: readonly NodeId[]): number[] {
    const leads = [this.followedLead()];
    const clusterVoters = voters.length < OUTVOTING_CLOCKS_MIN ? this.clusterVoters() : voters;
    for (const copy of clusterVoters.length < OUTVOTING_CLOCKS_MIN ? voters : clusterVoters) {
      const node = nodeOfCopy(copy);
      const lead = node === this.own ? undefined : this.leads.get(node);
      if (lead !== undefined) leads.push(lead);
    }
    return leads.sort((a, b) => a - b);
  }

  /** The median of the voters' clocks. Of two middle clocks, the slower one counts. */
  medianMs(voters: readonly NodeId[]): number {
    const leads = this.leadsOf(voters);
    return Math.floor(leads[(leads.length - 1) >> 1] + this.clock.monotonicMs());
  }

  private leadOf(wallMs: number): number {
    return Math.ceil(wallMs - this.clock.monotonicMs());
  }
}

/**
 * The leader's clock for one partition. Log time never decreases along a partition, never stands still, and no single wall clock moves it:
 *
 *     stamp   = max(median of the voters' clocks, last stamp, last barrier time handed out)
 *     first stamp of a term ≥ last log time in the log + LOG_TIME_LEAD_MS
 *     barrier time ≤ last committed log time + LOG_TIME_LEAD_MS
 *
 * If the log is ahead of the clocks, because they were set back or were wrong before, log time advances with the monotonic clock, 10 %
 * slower, until they have caught up.
 *
 * A new leader has just received votes from a majority, so a median exists before its first stamp. With two middle clocks, neither is
 * trusted alone: log time starts a term at the slower one, and advances between them with the monotonic clock.
 *
 * A barrier time given out by an earlier leader was at most LOG_TIME_LEAD_MS beyond a committed log time, every new leader has that entry,
 * so its first stamp is not before it: a key once seen expired stays expired.
 */
export class LogClock {
  private floor = 0;
  /** Log time minus the monotonic clock, in ms; null at the start of a term. */
  private lead: number | null = null;
  /** When the wall clocks were last compared, in ms by the monotonic clock. */
  private comparedAt = 0;
  /** When the log's last batch was appended here, in ms by the monotonic clock. */
  private appendedAt: number;

  constructor(
    private readonly clock: Clock,
    private readonly clocks: WallClocks,
  ) {
    this.appendedAt = clock.monotonicMs();
  }

  /** Records that the log has a new last batch. It must be called at once, or `since` counts the time before that batch twice. */
  appended(): void {
    this.appendedAt = this.clock.monotonicMs();
  }

  /** A lower bound of the current log time, given that of the last batch. Every replica can compute it without a leader. */
  since(lastLogTime: LogTime): number {
    return lastLogTime + Math.floor((1 - CORRECTION_RATE) * (this.clock.monotonicMs() - this.appendedAt));
  }

  /** Starts a term on top of a log that ends at `lastLogTime`. */
  begin(lastLogTime: LogTime): void {
    this.floor = Math.max(this.floor, lastLogTime + LOG_TIME_LEAD_MS, this.since(lastLogTime));
    this.lead = null;
  }

  /** Continues from the time of another log, as a child does from its parent's fence. */
  continueFrom(time: LogTime): void {
    this.advance(time);
    this.lead = null;
  }

  /** The log time of a batch that is stamped now. */
  now(voters: readonly NodeId[]): LogTime {
    const nowMs = this.clock.monotonicMs();
    if (this.clocks.noticeWaking(nowMs) || this.lead === null || nowMs - this.comparedAt >= COMPARE_EVERY_MS)
      this.compare(nowMs, voters);
    return asLogTime(Math.max(this.floor, Math.floor(nowMs + this.lead!)));
  }

  /**
   * The log time of a batch whose cause has the time `cause` in another log. It is not earlier, so logs that are cut at one time have no
   * effect without its cause. A cause that is further ahead than changes of leaders explain is ignored, so a wrong time does not spread.
   */
  nowAfter(cause: number | null, voters: readonly NodeId[]): LogTime {
    const now = this.now(voters);
    if (cause === null || cause <= now || cause > now + 2 * LOG_TIME_LEAD_MS) return now;
    this.continueFrom(asLogTime(cause));
    return this.now(voters);
  }

  private compare(nowMs: number, voters: readonly NodeId[]): void {
    const leads = this.clocks.leadsOf(voters);
    const slower = leads[(leads.length - 1) >> 1];
    const faster = leads[leads.length >> 1];
    if (this.lead === null) this.lead = Math.max(slower, this.floor - nowMs);
    else if (this.lead < slower) this.lead = slower;
    else if (this.lead > faster) {
      const rate = this.lead - faster <= 2 * LOG_TIME_LEAD_MS ? LEAD_CORRECTION_RATE : CORRECTION_RATE;
      this.lead = Math.max(faster, this.lead - rate * (nowMs - this.comparedAt));
    }
    this.comparedAt = nowMs;
  }

  /** Records a time that has been stamped or promised. Nothing is stamped below it from now on. */
  advance(time: LogTime): void {
    if (time > this.floor) this.floor = time;
  }
}
