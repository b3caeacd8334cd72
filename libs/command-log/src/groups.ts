import { TidelineError, type NodeId } from '#kernel';
import { serviceClient, type ServiceClient } from '#net';
import { groupServiceV1 } from '#wire';

/** Requests of members of consumer groups to their coordinator. */
export type GroupCalls = ServiceClient<typeof groupServiceV1>;

/** The longest time that one join call waits for the other members, ms. The member then repeats the call and keeps its place. */
export const GROUP_JOIN_MS_MAX = 2_000;

/** A log node of this process. Its group coordinator is set later, by the gateway, which starts after the log node. */
export interface GroupHost {
  readonly id: NodeId;
  /** True if the process also runs views and a gateway. */
  readonly isWholeNode: boolean;
  groupCoordinator: GroupCalls | null;
}

/** Forwards group calls to the host's coordinator once it is set. A process with only a log never has one. */
export const hostedGroups = (host: GroupHost): GroupCalls =>
  serviceClient(groupServiceV1, async (_call, request, name) => {
    const { groupCoordinator, isWholeNode } = host;
    if (groupCoordinator !== null) return (groupCoordinator[name] as (request: unknown) => Promise<unknown>)(request);
    if (isWholeNode) throw new TidelineError('not-ready', `node ${host.id} is starting`);
    const message = `consumer groups need whole nodes, and node ${host.id} is a log by itself`;
    throw new TidelineError('method-not-allowed', message);
  });
