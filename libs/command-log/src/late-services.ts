import { TidelineError, type GroupId, type NodeId } from '#kernel';
import { LateService } from '#net';
import { groupServiceV1, recoveryServiceV1, scriptServiceV1 } from '#wire';

/** The log node of this process. Its gateway starts later, and then provides these services. */
export interface LocalNode {
  readonly id: NodeId;
  readonly groupService: LateService<typeof groupServiceV1>;
  readonly scriptService: LateService<typeof scriptServiceV1>;
  /** Resolves once the node has tried to open its copy of the group. Returns null if no copy waits to be opened. */
  opening?(group: GroupId): Promise<void> | null;
  /** `bytes` is the size of the node's aborted ranges, and of its open records in the topics that have views. */
  readonly transactions?: { bytes(hasViews: (topic: string) => boolean): number };
}

/** Callers retry this error. */
export const lateGroups = (node: NodeId): LocalNode['groupService'] =>
  new LateService(groupServiceV1, () => new TidelineError('not-ready', `node ${node} is starting`));

/** A gateway that gets this error runs the script itself. */
export const lateScripts = (): LocalNode['scriptService'] =>
  new LateService(scriptServiceV1, () => new TidelineError('method-not-allowed', 'this node runs no scripts'));

export const lateRecovery = (): LateService<typeof recoveryServiceV1> =>
  new LateService(recoveryServiceV1, () => new TidelineError('not-ready', 'the node is starting'));
