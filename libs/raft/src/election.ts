import { NO_NODE, asTerm, assert, randomBelow, type Term } from '#kernel';
import { isVoter, membersOf } from './configuration.js';
import { TERM_MAX, type CoreState } from './core-state.js';
import { tally } from './quorum.js';
import { isPromised, isVotePromised, promisedTicks } from './read-lease.js';
import { becomeFollower } from './roles.js';
import type { Role, TimeoutNow, VoteRequest, VoteResponse } from './types.js';

/**
 * Elections, with PreVote and leader stickiness (Raft dissertation, sections 3.4, 9.6 and 4.2.3).
 *
 *      follower ── timeout ──► pre-candidate ── majority would vote ──► candidate ── majority voted ──► leader
 *          └────────────────── told to by the leader (transfer) ───────────┘
 */

/**
 * Followers that lost the connection to their leader campaign one after another, in the order of their ids, this many ticks apart: all of
 * them notice at the same moment, and two that campaign together split the vote, which costs an election timeout.
 */
export const LOST_LEADER_STAGGER_TICKS = 3;

export const campaign = (state: CoreState): void => {
  if (state.role === 'leader' || !state.promotable || isPromised(state)) return;
  startElection(state, 'pre-candidate', false);
};

/** Starts an election on the leader's order: without PreVote, and the voters waive leader stickiness. */
export const handleTimeoutNow = (state: CoreState, message: TimeoutNow): void => {
  if (state.role === 'leader' || !state.promotable) return;
  assert(message.term === state.term, 'an order of another term was dropped');
  startElection(state, 'candidate', true);
};

const startElection = (state: CoreState, role: 'pre-candidate' | 'candidate', transfer: boolean): void => {
  state.role = role;
  state.leader = NO_NODE;
  state.votes.clear();
  state.resetElectionTimer();
  const preVote = role === 'pre-candidate';
  if (preVote) state.votes.set(state.id, true);
  else {
    assert(state.term < TERM_MAX, 'terms fit 32 bits');
    state.term = nextTerm(state);
    state.vote = state.id;
    state.hardStateChanged = true;
    // The node counts its own vote, and sends its requests, only once the vote is durable.
    state.ownVoteUnit = state.durability.given + 1;
  }
  for (const to of membersOf(state.configuration)) {
    if (to === state.id || !isVoter(state.configuration, to)) continue;
    const request: VoteRequest = {
      type: 'vote-request',
      from: state.id,
      to,
      term: preVote ? nextTerm(state) : state.term,
      preVote,
      transfer,
      lastOffset: state.log.lastOffset,
      lastTerm: state.log.lastTerm,
    };
    if (preVote) state.outbox.send(request);
    else state.outbox.sendAfterPersist(request);
  }
  countVotes(state);
};

const nextTerm = (state: CoreState): Term => asTerm(state.term + 1);

const countVotes = (state: CoreState): void => {
  const result = tally(state.configuration, state.votes);
  if (result === 'lost') becomeFollower(state, state.term, NO_NODE);
  else if (result === 'won' && state.role === 'pre-candidate') startElection(state, 'candidate', false);
  else if (result === 'won' && state.role === 'candidate') becomeLeader(state);
};

/** Counts a candidate's vote for itself once the persist unit that holds the vote is done. */
export const countOwnVote = (state: CoreState): void => {
  if (state.role !== 'candidate' || state.durability.done < state.ownVoteUnit || state.votes.has(state.id)) return;
  state.votes.set(state.id, true);
  countVotes(state);
};

const becomeLeader = (state: CoreState): void => {
  assert(state.role === 'candidate', 'a leader was a candidate');
  enterLeaderRole(state);
  state.termFirstOffset = state.appendControl('noop');
  state.logEnds = [state.termFirstOffset];
};

/**
 * Makes this copy the leader and only voter without an election, because the other voters are lost for good. The caller ensures that no
 * message of a lost voter is accepted any more, and that only one copy of the group is revived. `term` exceeds any term that the lost
 * voters can reach, and the first entry skips `offsets` offsets, so no record of theirs shares a position with this log.
 */
export const revive = (
  state: CoreState,
  { term, offsets }: { readonly term: Term; readonly offsets: number },
): void => {
  assert(state.term < TERM_MAX, 'terms fit 32 bits');
  becomeFollower(state, term > state.term ? term : nextTerm(state), NO_NODE);
  state.vote = state.id;
  enterLeaderRole(state);
  const alone = { voters: [state.id], outgoing: [], learners: [] };
  state.termFirstOffset = state.appendControl('configuration', alone, offsets);
  state.logEnds = [state.termFirstOffset];
};

const enterLeaderRole = (state: CoreState): void => {
  state.role = 'leader';
  state.leader = state.id;
  state.elapsed = 0;
  state.ticksSinceHeartbeat = 0;
  state.transferTo = NO_NODE;
  state.retiring = false;
  state.leaseGivenUp = false;
  state.votes.clear();
  state.followConfiguration(true);
};

/** Whether a vote request is ignored, because this node leads, has had a recent message from its leader, or has promised not to vote. */
export const ignoresVoteRequest = (state: CoreState, request: VoteRequest): boolean =>
  isVotePromised(state, request) ||
  (!request.transfer &&
    (state.role === 'leader' || (state.leader !== NO_NODE && state.elapsed < state.options.electionTicks)));

/** Handles a vote request of the current term, or a pre-vote request for a later one. */
export const handleVoteRequest = (state: CoreState, request: VoteRequest): void => {
  // A promise not to vote also holds in a term that another message has started.
  if (isVotePromised(state, request)) return;
  const { log } = state;
  const { from, preVote, lastTerm, lastOffset } = request;
  const isFree =
    state.vote === from ||
    (state.vote === NO_NODE && state.leader === NO_NODE) ||
    (preVote && request.term > state.term);
  const isUpToDate = lastTerm > log.lastTerm || (lastTerm === log.lastTerm && lastOffset >= log.lastOffset);
  const granted = isFree && isUpToDate;
  if (!preVote && granted) {
    // A pre-candidate that votes for another node abandons its own campaign.
    if (state.role !== 'follower') becomeFollower(state, state.term, NO_NODE);
    if (state.vote !== from) {
      state.vote = from;
      state.hardStateChanged = true;
    }
    state.resetElectionTimer();
  }
  // A spare follower lacks the last entries. If it campaigns first after the leader's loss, the others move up by its turn.
  if (preVote && !isUpToDate && state.leader === NO_NODE) state.elapsed += LOST_LEADER_STAGGER_TICKS;
  const response: VoteResponse = {
    type: 'vote-response',
    from: state.id,
    to: from,
    // A granted pre-vote is for a term this node is not in.
    term: preVote && granted ? request.term : state.term,
    preVote,
    granted,
  };
  if (preVote) state.outbox.send(response);
  else state.outbox.sendAfterPersist(response);
};

export const handleVoteResponse = (state: CoreState, response: VoteResponse): void => {
  const expected: Role = response.preVote ? 'pre-candidate' : 'candidate';
  if (state.role !== expected) return;
  if (response.preVote && response.granted && response.term !== nextTerm(state)) return;
  if (!state.votes.has(response.from)) state.votes.set(response.from, response.granted);
  countVotes(state);
};

/** Shortens the election timeout after the connection to the leader has ended. PreVote makes a false alarm harmless. */
export const handleLeaderLost = (state: CoreState): void => {
  const { leader, id, options } = state;
  let before = 0;
  for (const voter of state.configuration.voters) if (voter !== leader && voter < id) before++;
  becomeFollower(state, state.term, NO_NODE);
  state.elapsed = 0;
  const delay = 1 + before * LOST_LEADER_STAGGER_TICKS + randomBelow(state.rng, LOST_LEADER_STAGGER_TICKS - 1);
  // A leader that this node cannot reach may still lead, and serve reads under its lease.
  state.timeout = promisedTicks(state) + Math.min(delay, options.electionTicks);
};
