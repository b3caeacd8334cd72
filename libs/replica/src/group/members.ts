import { NO_NODE, TidelineError, nodeOfCopy, type NodeId, type Offset } from '#kernel';
import { sameMembers, type Configuration, type ConfigurationTarget } from '#raft';
import { changeRefused, notLeader, overloaded } from './group-errors.js';
import type { Group } from './group.js';

/** A leadership transfer that took longer than this, in election timeouts, has failed. */
const TRANSFER_TIMEOUTS = 2;

export type MembersCallback = (error: TidelineError | null) => void;

/** Members by the names of their copies. */
export interface MembersChange {
  /** The members before the change. The change is rejected if they differ by now. */
  readonly from: ConfigurationTarget;
  readonly to: ConfigurationTarget;
}

interface Waiting {
  readonly target: ConfigurationTarget;
  readonly done: MembersCallback;
}

/** Changes the members and the leader of a group, one change and one transfer at a time. */
export class Members {
  private transfer: { readonly to: NodeId; readonly deadline: number; readonly done: MembersCallback } | null = null;
  /** Pending changes. All have the same target, unless the members changed twice within a turn. */
  private changes: Waiting[] = [];

  constructor(private readonly group: Group) {}

  /** Calls back when `node` leads. Errors: `not-leader`, `not-a-member`, `overloaded` (another transfer is pending), `timeout`. */
  transferLeadership(node: NodeId, done: MembersCallback): void {
    const { group } = this;
    const { core, failure, ticks, host } = group;
    const to = group.configuration.voters.find((copy) => nodeOfCopy(copy) === node);
    if (failure !== null) done(failure);
    else if (core.role !== 'leader') done(notLeader(group.id, core.leader));
    else if (to === group.name) done(null);
    else if (to === undefined) done(new TidelineError('not-a-member', `node ${node} has no vote`));
    else if (this.transfer !== null) done(overloaded('another transfer of the leadership is under way'));
    else {
      this.transfer = { to, deadline: ticks + TRANSFER_TIMEOUTS * host.electionTicks, done };
      core.step({ type: 'transfer-leadership', to });
      group.wake();
    }
  }

  /** Calls back when another voter leads or none can, and at once if this copy does not lead. */
  handOver(done: () => void): void {
    if (this.group.isLeader) this.yieldLeadership(done);
    else done();
  }

  /** Hands over the leadership if this node's disk is full while a majority has room. */
  handOverWhenFull(): void {
    const { appends } = this.group;
    const full = appends.fullVoters();
    if (full.length > 0 && appends.canCommitWithout(full)) this.yieldLeadership(() => undefined);
  }

  /** Transfers the leadership to the active voter with the longest log among those with room on their disks. */
  private yieldLeadership(done: () => void): void {
    const { core, configuration, host } = this.group;
    const [successor] = core
      .status()
      .peers.filter(
        ({ id, recentlyActive }) =>
          recentlyActive && configuration.voters.includes(id) && host.fullDisks.stateOf(id) === 'open',
      )
      .sort((a, b) => b.match - a.match);
    if (successor === undefined || this.transfer !== null) done();
    else this.transferLeadership(nodeOfCopy(successor.id), () => done());
  }

  /**
   * Changes the group's members. Calls back when the final configuration is committed. Errors: `not-leader`, `membership-change-pending`,
   * `not-ready` (the leader is too new), `learner-lagging`, `bad-request`, `leadership-lost`.
   */
  proposeConfiguration(target: ConfigurationTarget, done: MembersCallback): void {
    const { group } = this;
    if (group.failure !== null) {
      done(group.failure);
      return;
    }
    const proposed = group.core.proposeConfiguration(target);
    if (proposed.ok) this.changes.push({ target, done });
    else done(changeRefused(group.id, proposed));
    group.wake();
  }

  /**
   * Like proposeConfiguration, but only if the present members are `from`. A change that is complete or in progress succeeds once it is
   * committed. Further error: `condition-failed` (details: the present members).
   */
  changeMembers({ from, to }: MembersChange, done: MembersCallback): void {
    const { failure, core, configuration, id } = this.group;
    if (failure !== null) done(failure);
    else if (core.role !== 'leader') done(notLeader(id, core.leader));
    else if (hasMembers(configuration, to)) {
      this.changes.push({ target: to, done });
      this.group.wake();
    } else if (hasMembers(configuration, from)) this.proposeConfiguration(to, done);
    else done(membersDiffer(configuration));
  }

  tick(): void {
    if (this.transfer !== null && this.group.ticks >= this.transfer.deadline) {
      this.endTransfer(new TidelineError('timeout', 'leadership was not taken over in time'));
    }
  }

  /** Answers the transfer and the changes whose outcome is known. */
  answerUpTo(commit: Offset): void {
    if (this.transfer !== null) this.answerTransfer(this.transfer.to);
    for (const change of this.changes.splice(0)) this.answerChange(change, commit);
  }

  private answerTransfer(to: NodeId): void {
    const { core, name } = this.group;
    const { leader } = core;
    if (leader === NO_NODE || leader === name) return;
    const error = new TidelineError('leadership-lost', `node ${nodeOfCopy(leader)} leads, not ${nodeOfCopy(to)}`);
    this.endTransfer(leader === to ? null : error);
  }

  private answerChange(change: Waiting, commit: Offset): void {
    const { role, configuration, configurationOffset } = this.group.core;
    if (role !== 'leader')
      change.done(new TidelineError('leadership-lost', 'the leader changed while the members were being changed'));
    else if (!hasMembers(configuration, change.target)) change.done(membersDiffer(configuration));
    else if (configurationOffset > commit || configuration.outgoing.length > 0) this.changes.push(change);
    else change.done(null);
  }

  stop(error: TidelineError): void {
    this.endTransfer(error);
    for (const { done } of this.changes.splice(0)) done(error);
  }

  private endTransfer(error: TidelineError | null): void {
    const { transfer } = this;
    this.transfer = null;
    transfer?.done(error);
  }
}

/** Whether the configuration has these members, or is the joint configuration that leads to them. */
const hasMembers = (configuration: Configuration, { voters, learners }: ConfigurationTarget): boolean =>
  sameMembers(configuration.voters, voters) && sameMembers(configuration.learners, learners);

const membersDiffer = ({ voters, learners }: Configuration): TidelineError =>
  new TidelineError('condition-failed', 'the members are others than the change assumes', {
    details: { voters, learners },
  });
