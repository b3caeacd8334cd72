import { TidelineError, nodeOfCopy, type GroupId, type NodeId } from '#kernel';
import type { ChangeResult } from '#raft';

/** The errors that a group rejects calls with. */

/** The error's details name the leader's node, not its copy. */
export const notLeader = (group: GroupId, leader: NodeId): TidelineError =>
  new TidelineError('not-leader', `this node does not lead group ${group}`, {
    details: { leader: nodeOfCopy(leader) },
  });

export const storageFull = (copies: readonly NodeId[], advice: string): TidelineError => {
  const nodes = copies.map(nodeOfCopy);
  return new TidelineError(
    'storage-full',
    `the ${nodes.length === 1 ? 'disk of node' : 'disks of nodes'} ${nodes.join(', ')} ${nodes.length === 1 ? 'is' : 'are'} full. ${advice}`.trimEnd(),
    { details: { nodes } },
  );
};

export const overloaded = (why: string): TidelineError => new TidelineError('overloaded', `${why}; slow down`);

export const leadershipLost = (outcome: 'rejected' | 'unknown'): TidelineError =>
  new TidelineError('leadership-lost', 'the leader changed while the append was under way', { outcome });

export const storageError = (error: Error): TidelineError =>
  error instanceof TidelineError ? error : new TidelineError('internal', error.message, { cause: error });

type Rejection = Extract<ChangeResult, { ok: false }>;

export const changeRefused = (group: GroupId, { reason, leader }: Rejection): TidelineError => {
  switch (reason) {
    case 'not-leader':
      return notLeader(group, leader);
    case 'pending':
      return new TidelineError('membership-change-pending', 'another membership change is under way');
    case 'no-commit-in-term':
      return new TidelineError('not-ready', 'the leader has not committed anything in its term yet');
    case 'lagging':
      return new TidelineError('learner-lagging', 'the learner is too far behind to become a voter');
    case 'invalid':
      return new TidelineError('bad-request', 'the members asked for are not valid');
  }
};

export const beingSplit = (): TidelineError => new TidelineError('not-ready', 'the partition is being split');

/** The node ends after this error, so callers may treat it like a lost node. `details.failedLog` tells it from a defect. */
export const logFailed = (group: GroupId, cause: Error): TidelineError =>
  new TidelineError('internal', `the log of group ${group} cannot be written`, {
    cause,
    details: { failedLog: group },
  });
