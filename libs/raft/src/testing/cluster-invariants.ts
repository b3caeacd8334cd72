import { NO_OFFSET, asOffset, assert, type NodeId, type Offset, type Term } from '#kernel';
import type { Configuration, Entry, Message, Ready } from '../types.js';
import type { ClusterNode } from './cluster-node.js';

const sameBytes = (a: Uint8Array, b: Uint8Array): boolean =>
  a === b || (a.length === b.length && a.every((byte, i) => byte === b[i]));

const sameEntry = (a: Entry, b: Entry): boolean =>
  a === b ||
  (a.firstOffset === b.firstOffset &&
    a.lastOffset === b.lastOffset &&
    a.term === b.term &&
    a.kind === b.kind &&
    sameBytes(a.bytes, b.bytes));

const isMajority = (voters: readonly NodeId[], holds: (id: NodeId) => boolean): boolean =>
  voters.filter(holds).length * 2 > voters.length;

const isQuorum = ({ voters, outgoing }: Configuration, holds: (id: NodeId) => boolean): boolean =>
  isMajority(voters, holds) && (outgoing.length === 0 || isMajority(outgoing, holds));

/**
 * Checks a cluster's invariants from outside: from messages, readies and disks, not from what a core reports of itself. The numbers are
 * those of the list of invariants in the documentation. Throws AssertionFailure.
 */
export class ClusterInvariants {
  private readonly nodes: ReadonlyMap<NodeId, ClusterNode>;
  private readonly leaderOf = new Map<Term, NodeId>();
  /** votes.get(term).get(voter) = candidate. */
  private readonly votes = new Map<Term, Map<NodeId, NodeId>>();
  /** The one committed log, entry by entry. */
  readonly committed: Entry[] = [];
  private readonly committedAt = new Map<Offset, Entry>();
  /** Term of the leader that committed each of them. */
  private readonly committedIn: Term[] = [];
  private readonly commitOf = new Map<NodeId, Offset>();

  constructor(nodes: ReadonlyMap<NodeId, ClusterNode>) {
    this.nodes = nodes;
  }

  get commitMax(): Offset {
    return this.committed.length > 0 ? this.committed[this.committed.length - 1].lastOffset : NO_OFFSET;
  }

  sent(message: Message): void {
    const sender = this.nodes.get(message.from);
    assert(sender !== undefined, 'a message has a sender');
    const { disk } = sender;
    if (message.type === 'vote-response' && message.granted && !message.preVote) {
      this.countVote(message.term, message.from, message.to);
      const { term, vote } = disk.hardState;
      assert(
        term > message.term || (term === message.term && vote === message.to),
        '8: a vote is durable when it leaves',
      );
    }
    if (message.type === 'vote-request' && !message.preVote) {
      this.countVote(message.term, message.from, message.from);
      assert(disk.hardState.term >= message.term, '8: a candidate wrote down its term before it asked');
    }
    if (
      message.type === 'append-request' ||
      message.type === 'heartbeat' ||
      message.type === 'snapshot-request' ||
      message.type === 'timeout-now'
    ) {
      assert(disk.hardState.term >= message.term, '7: a leader wrote down its term before it led');
    }
    if (message.type === 'append-response' && message.success) {
      assert(disk.lastOffset >= message.offset, '9: an acknowledgement is covered by the disk');
      assert(this.leaderOf.get(message.term) === message.to, 'entries are acknowledged to the leader of the term');
      const leader = this.nodes.get(message.to);
      if (leader?.isUp === true && leader.core.role === 'leader' && leader.core.term === message.term) {
        const [followerTerm, leaderTerm] = [disk, leader.volatile].map((image) => image.termAt(message.offset));
        const known = followerTerm !== undefined && leaderTerm !== undefined;
        assert(!known || followerTerm === leaderTerm, "9: what is acknowledged is the leader's log");
      }
    }
  }

  private countVote(term: Term, voter: NodeId, candidate: NodeId): void {
    let votesInTerm = this.votes.get(term);
    if (votesInTerm === undefined) this.votes.set(term, (votesInTerm = new Map()));
    const before = votesInTerm.get(voter);
    assert(before === undefined || before === candidate, '8: one vote in a term');
    votesInTerm.set(voter, candidate);
  }

  /** Called before the ready is carried out. */
  observe(node: ClusterNode, ready: Ready): void {
    const { role, term } = node.core;
    if (role === 'leader' || ready.roleChange?.role === 'leader') this.observeLeader(node, term);
    if (ready.truncateAfter !== null) {
      assert(ready.truncateAfter >= node.volatile.commit, '11: nothing committed is cut');
      assert(role !== 'leader', 'a leader never overwrites its log');
    }
    if (ready.snapshot !== null) assert(role !== 'leader', '12: a leader never installs a snapshot');
    if (ready.commit !== null) this.observeCommit(node, ready);
  }

  private observeLeader(node: ClusterNode, term: Term): void {
    const known = this.leaderOf.get(term);
    if (known !== undefined) {
      assert(known === node.id, '1: one leader in a term');
      return;
    }
    this.leaderOf.set(term, node.id);
    // The ready that reports the election has not been processed, so the log is as it was at the election.
    for (let i = 0; i < this.committed.length; i++) {
      const entry = this.committed[i];
      // The leader of an earlier term may learn of its election late.
      if (this.committedIn[i] >= term || entry.lastOffset <= node.volatile.baseOffset) continue;
      const own = node.volatile.entryAt(entry.firstOffset);
      assert(own !== undefined && sameEntry(own, entry), '6: a leader has everything committed before');
    }
  }

  private observeCommit(node: ClusterNode, ready: Ready): void {
    const commit = ready.commit ?? NO_OFFSET;
    assert(commit >= (this.commitOf.get(node.id) ?? 0) || !node.isUp, '7: the commit offset does not go back');
    let seen = node.volatile;
    if (ready.persist !== null) {
      seen = node.volatile.copy();
      seen.write(ready);
    }
    assert(commit <= seen.lastOffset, 'what is committed is in the log');
    assert(
      commit === seen.baseOffset || seen.entryAt(commit)?.lastOffset === commit,
      'an entry is committed as a whole',
    );
    for (let i = seen.indexOf(this.commitOf.get(node.id) ?? NO_OFFSET); i < seen.entries.length; i++) {
      const entry = seen.entries[i];
      if (entry.lastOffset > commit) break;
      const agreed = this.committedAt.get(entry.firstOffset);
      if (agreed !== undefined) assert(sameEntry(agreed, entry), '4: committed logs agree');
      else {
        assert(entry.firstOffset === this.commitMax + 1, '4: entries are committed in order');
        this.assertDurable(seen.configurationAt(seen.lastOffset).configuration, entry);
        this.committed.push(entry);
        this.committedIn.push(node.core.term);
        this.committedAt.set(entry.firstOffset, entry);
      }
    }
    assert(commit <= this.commitMax, 'a snapshot holds committed entries only');
    this.commitOf.set(node.id, commit);
  }

  private assertDurable(configuration: Configuration, entry: Entry): void {
    const holds = (id: NodeId): boolean => {
      const disk = this.nodes.get(id)?.disk;
      if (disk === undefined) return false;
      if (disk.baseOffset >= entry.lastOffset) return true;
      const own = disk.entryAt(entry.firstOffset);
      return own !== undefined && sameEntry(own, entry);
    };
    assert(isQuorum(configuration, holds), '5: what is committed is on the disks of a quorum');
  }

  /** Invariant 3: logs with the same term at an offset are equal up to there. */
  checkLogs(): void {
    const nodes = [...this.nodes.values()];
    for (let i = 0; i < nodes.length; i++) {
      for (let j = i + 1; j < nodes.length; j++) this.checkPair(nodes[i], nodes[j]);
    }
  }

  private checkPair(a: ClusterNode, b: ClusterNode): void {
    let offset = Math.min(a.volatile.lastOffset, b.volatile.lastOffset);
    // Entries that both have committed were compared when they were committed.
    const common = Math.min(a.volatile.commit, b.volatile.commit);
    const base = Math.max(a.volatile.baseOffset, b.volatile.baseOffset, common);
    while (offset > base && a.volatile.termAt(asOffset(offset)) !== b.volatile.termAt(asOffset(offset))) offset--;
    for (; offset > base; offset--) {
      const left = a.volatile.entryAt(asOffset(offset));
      const right = b.volatile.entryAt(asOffset(offset));
      assert(
        left !== undefined && right !== undefined && sameEntry(left, right),
        '3: logs that meet are the same before',
      );
      offset = left.firstOffset;
    }
  }
}
