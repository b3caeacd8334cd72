import { NO_NODE, type NodeId } from '#kernel';
import type { Progress } from './progress.js';
import type { CoreState } from './core-state.js';

/**
 * Leadership transfer (Raft dissertation, section 3.10): stop taking proposals, bring the target up to date, tell it to campaign at once.
 * If the target has not taken over after an election timeout, the leader accepts proposals again.
 */
export const transferLeadership = (state: CoreState, to: NodeId): void => {
  if (state.role !== 'leader' || to === state.transferTo) return;
  const target = state.peer(to);
  // A transfer to the present leader cancels the pending one. A learner cannot lead.
  state.transferTo = NO_NODE;
  if (target === undefined || !state.configuration.voters.includes(to)) return;
  state.transferTo = to;
  state.transferSince = state.now;
  state.replicationDue = true;
  sendTimeoutNowIfCaughtUp(state, target);
};

/** Sends TimeoutNow once the transfer's target has every entry. Later responses of the target make the leader send it again. */
export const sendTimeoutNowIfCaughtUp = (state: CoreState, peer: Progress): void => {
  if (peer.id !== state.transferTo || peer.match !== state.log.lastOffset) return;
  state.timeoutNowSentAt = state.now;
  state.leaseGivenUp = true;
  state.outbox.send({ type: 'timeout-now', from: state.id, to: peer.id, term: state.term });
};

/** Cancels a transfer that has lasted an election timeout, and returns whether it did. */
export const abortLateTransfer = (state: CoreState): boolean => {
  if (state.transferTo === NO_NODE || state.now - state.transferSince < state.options.electionTicks) return false;
  state.transferTo = NO_NODE;
  return true;
};
