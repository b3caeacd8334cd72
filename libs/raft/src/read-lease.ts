import type { CoreState } from './core-state.js';
import type { Progress } from './progress.js';
import type { HeartbeatResponse, VoteRequest } from './types.js';

/**
 * Reads without a round of their own (Raft dissertation, section 6.4.1), an option.
 *
 *      leader                                          follower
 *        │ round n, at s on the leader's clock ─────────► │ at r on its own
 *        │ ◄──── answer n, "no vote for promiseMs" ────── │   no vote, no campaign before r + promiseMs
 *        │                                                │
 *        │ until s + promiseMs × (1 − CLOCK_DRIFT_MAX)    │
 *        │   this follower helps nobody else to lead      │
 *        ▼
 *      while a quorum stands by its promises, what is committed here is the newest there is: a read is answered at once
 *
 * **Assumption:** while one clock counts `promiseMs`, no other clock of the group counts more than `promiseMs / (1 − CLOCK_DRIFT_MAX)`, and
 * none stands still (as that of a suspended or migrated virtual machine may). Without the option nothing depends on clocks.
 *
 * The promises also delay a failover: followers wait the full election timeout, even if they have seen the leader's connection end.
 *
 * What keeps it sound:
 *  - A lease counts from the sending of the round, not from the response. Each read checks the lease against a fresh clock reading, so a
 *    leader that was paused finds its lease expired.
 *  - A promise outlasts new terms, new leaders, the loss of the connection to the leader, and restarts: a starting node does not know what
 *    it had promised, so it behaves as if it had just promised.
 *  - Only responses that carry a promise count. A follower without the option sends none.
 *  - A TimeoutNow (leadership transfer) allows votes at once. Its sender has no lease for the rest of its term, since that message and the
 *    resulting vote requests may be delayed for any time.
 *  - The configuration in force at the leader decides whose promises count, with both majorities while it is joint. The quorum that elects
 *    any other leader shares a voter with them, as for commits.
 */

/** How much faster than the leader's a follower's clock may run, as a share of its time. */
export const CLOCK_DRIFT_MAX = 0.1;
/** Rounds whose sending times are remembered; an answer to an older one extends no lease. */
export const LEASE_ROUNDS_MAX = 64;

/** Records a reading of the driver's monotonic clock. */
export const updateClock = (state: CoreState, monotonicMs: number): void => {
  if (monotonicMs > state.nowMs) state.nowMs = monotonicMs;
};

/* ---- follower ---- */

/** The time until which a starting node neither votes nor campaigns. A node that has always been the only voter has made no promise. */
export const startupPromiseEndMs = ({ id, options }: Pick<CoreState, 'id' | 'options'>): number => {
  const { readLease, log } = options;
  const { voters, outgoing } = log.configuration;
  const wasAlwaysAlone =
    log.configurationOffset === 0 && outgoing.length === 0 && voters.length === 1 && voters[0] === id;
  return readLease === undefined || wasAlwaysAlone ? 0 : readLease.startMs + readLease.promiseMs;
};

/** Promises not to vote, as part of a heartbeat response. Returns the promise's length in ms, or 0 without leases. */
export const makePromise = (state: CoreState): number => {
  const { readLease } = state.options;
  if (readLease === undefined) return 0;
  state.promisedUntilMs = Math.max(state.promisedUntilMs, state.nowMs + readLease.promiseMs);
  return readLease.promiseMs;
};

/** Whether this node may neither vote nor campaign yet. */
export const isPromised = (state: CoreState): boolean => state.nowMs < state.promisedUntilMs;

export const isVotePromised = (state: CoreState, request: VoteRequest): boolean =>
  !request.transfer && isPromised(state);

/** Ticks until the promise ends. */
export const promisedTicks = (state: CoreState): number => {
  const { readLease, electionTicks } = state.options;
  if (readLease === undefined || !isPromised(state)) return 0;
  return Math.ceil(((state.promisedUntilMs - state.nowMs) * electionTicks) / readLease.promiseMs);
};

/* ---- leader ---- */

export const recordRoundSent = (state: CoreState): void => {
  state.roundSentMs[state.round % LEASE_ROUNDS_MAX] = state.nowMs;
};

/** Records a follower's promise, which counts from the sending of the round that it answers. */
export const recordPromise = (state: CoreState, peer: Progress, { round, promiseMs }: HeartbeatResponse): void => {
  if (state.options.readLease === undefined || promiseMs === undefined) return;
  if (round > state.round || state.round - round >= LEASE_ROUNDS_MAX) return;
  const untilMs = state.roundSentMs[round % LEASE_ROUNDS_MAX] + promiseMs * (1 - CLOCK_DRIFT_MAX);
  if (untilMs > peer.promisedUntilMs) peer.promisedUntilMs = untilMs;
};

/** Whether a quorum's promises rule out any other leader at this moment. */
export const holdsLease = (state: CoreState): boolean => {
  if (state.options.readLease === undefined || !state.committedInTerm || state.leaseGivenUp) return false;
  return state.nowMs < state.quorumOf('promisedUntilMs');
};
