import { NO_NODE, type NodeId } from '#kernel';
import { firstStepOfChange, isJoint, isSameTarget, isValidTarget, isVoter, leaveJoint } from './configuration.js';
import type { CoreState } from './core-state.js';
import type { ChangeResult, ConfigurationTarget } from './types.js';

/**
 * Membership changes (Raft dissertation, chapter 4; joint consensus with learners). Changes happen one at a time. A leader starts its first
 * only after it has committed in its term: otherwise two leaders could each rely on a majority that the other does not know of.
 */

/** Records the log's end at each heartbeat. The oldest end kept dates from an election timeout ago, or from the election if later. */
export const recordLogEnd = ({ logEnds, log, options }: CoreState): void => {
  logEnds.push(log.lastOffset);
  if (logEnds.length * options.heartbeatTicks > options.electionTicks) logEnds.shift();
};

/**
 * A node may become a voter when its log holds what the leader's held an election timeout ago: commits then wait for it no longer than
 * that. Such a node has responded in this term, since the oldest log end includes the first entry of the term.
 */
const isCaughtUp = (state: CoreState, id: NodeId): boolean => {
  const peer = state.peer(id);
  if (peer === undefined || peer.match < state.logEnds[0]) return false;
  return state.now - peer.heardAt < state.options.electionTicks;
};

export const proposeConfiguration = (state: CoreState, target: ConfigurationTarget): ChangeResult => {
  const reject = (reason: 'not-leader' | 'pending' | 'no-commit-in-term' | 'lagging' | 'invalid'): ChangeResult => ({
    ok: false,
    reason,
    leader: state.leader,
  });
  if (state.role !== 'leader') return reject('not-leader');
  if (!isValidTarget(target)) return reject('invalid');
  const { configuration, configurations } = state;
  if (state.transferTo !== NO_NODE || isJoint(configuration) || configurations.currentOffset > state.commit) {
    return reject('pending');
  }
  if (!state.committedInTerm) return reject('no-commit-in-term');
  if (isSameTarget(configuration, target)) return { ok: true, offset: configurations.currentOffset };
  if (target.voters.some((id) => !isVoter(configuration, id) && !isCaughtUp(state, id))) return reject('lagging');
  return { ok: true, offset: state.appendControl('configuration', firstStepOfChange(configuration, target)) };
};

/**
 * Takes the next step once the configuration in force is committed: leaves the joint configuration, or retires a leader that is no longer a
 * voter. It is called whenever the configuration may have been committed.
 */
export const continueChange = (state: CoreState): void => {
  const { configuration, configurations } = state;
  if (state.role !== 'leader' || configurations.currentOffset > state.commit || !state.committedInTerm) return;
  if (isJoint(configuration)) {
    // During a transfer, a new entry would put the target behind again, so the next leader appends it.
    if (state.transferTo === NO_NODE) state.appendControl('configuration', leaveJoint(configuration));
  } else if (!isVoter(configuration, state.id) && state.transferTo === NO_NODE) {
    state.retiring = true;
  }
};
