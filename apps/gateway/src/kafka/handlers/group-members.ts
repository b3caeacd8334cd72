import { randomUUID } from 'node:crypto';
import { heartbeat, joinGroup, leaveGroup, syncGroup } from '#kafka';
import { TidelineError, toTidelineError } from '#kernel';
import type { GroupCoordinator } from '#groups';
import { KafkaError, groupErrorNumberOf } from '../errors.js';
import { handler, type KafkaCall } from './handler.js';

/** The first versions in which a new member must rejoin with its assigned id, and in which an absent protocol is null. */
const KNOWN_ID_SINCE = 4;
const NO_PROTOCOL_SINCE = 7;
const NO_BYTES = Buffer.alloc(0);

/** @throws TidelineError `forbidden` · `bad-request` · `not-leader` */
export const coordinatorFor = (group: string, { server, client }: KafkaCall): GroupCoordinator => {
  const { groups } = server.services;
  groups.allow(client.user, group);
  if (groups.coordinator !== null) return groups.coordinator;
  throw new TidelineError('not-leader', 'this node coordinates no groups');
};

const joinErrorNumberOf = (error: TidelineError): number =>
  error.details['parameter'] === 'sessionTimeoutMs' ? KafkaError.invalidSessionTimeout : groupErrorNumberOf(error);

export const joinGroupHandler = handler({
  api: joinGroup,
  async answer({ groupId, memberId, groupInstanceId, protocolType, protocols, ...times }, call) {
    const { version, clientId, client } = call;
    const { sessionTimeoutMs } = times;
    try {
      const joining = coordinatorFor(groupId, call).join(groupId, {
        memberId,
        newMemberId: `${groupInstanceId ?? clientId}-${randomUUID()}`,
        needsKnownId: version >= KNOWN_ID_SINCE,
        instanceId: groupInstanceId,
        clientId,
        clientHost: client.host,
        sessionTimeoutMs,
        rebalanceTimeoutMs: times.rebalanceTimeoutMs <= 0 ? sessionTimeoutMs : times.rebalanceTimeoutMs,
        protocolType,
        // The metadata is copied because it outlives the request's buffer.
        protocols: protocols.map(({ name, metadata }) => ({ name, metadata: Buffer.from(metadata) })),
      });
      const joined = await call.server.services.streams.untilClosed(joining);
      return {
        errorCode: KafkaError.none,
        generationId: joined.generation,
        protocolType: joined.protocolType,
        protocolName: joined.protocol,
        leader: joined.leader,
        memberId: joined.memberId,
        members: joined.members.map(({ id, instanceId, metadata }) => ({
          memberId: id,
          groupInstanceId: instanceId,
          metadata,
        })),
      };
    } catch (thrown) {
      const error = toTidelineError(thrown);
      const given = error.details['memberId'];
      if (error.code === 'overloaded' || error.code === 'group-full') call.server.noteRefusal(clientId, error.message);
      return {
        errorCode: joinErrorNumberOf(error),
        protocolName: version >= NO_PROTOCOL_SINCE ? null : '',
        memberId: typeof given === 'string' ? given : memberId,
      };
    }
  },
});

export const syncGroupHandler = handler({
  api: syncGroup,
  async answer({ groupId, generationId, memberId, groupInstanceId, protocolType, protocolName, assignments }, call) {
    try {
      coordinatorFor(groupId, call);
      const syncing = call.server.services.groups.added!.sync(groupId, {
        memberId,
        instanceId: groupInstanceId,
        generation: generationId,
        protocolType,
        protocol: protocolName,
        assignments: assignments.map((each) => ({ ...each, assignment: Buffer.from(each.assignment) })),
      });
      const synced = await call.server.services.streams.untilClosed(syncing);
      const { protocol, assignment } = synced;
      return { errorCode: KafkaError.none, protocolType: synced.protocolType, protocolName: protocol, assignment };
    } catch (error) {
      return { errorCode: groupErrorNumberOf(error), assignment: NO_BYTES };
    }
  },
});

/** Runs the task and returns its Kafka error number. */
const errorNumberOfTask = (task: () => Promise<void>): Promise<number> =>
  Promise.resolve()
    .then(task)
    .then(() => KafkaError.none, groupErrorNumberOf);

export const heartbeatHandler = handler({
  api: heartbeat,
  async answer({ groupId, generationId: generation, memberId, groupInstanceId: instanceId }, call) {
    const caller = { memberId, instanceId, generation };
    return { errorCode: await errorNumberOfTask(() => coordinatorFor(groupId, call).heartbeat(groupId, caller)) };
  },
});

export const leaveGroupHandler = handler({
  api: leaveGroup,
  async answer({ groupId, memberId, members }, call) {
    const leave = (id: string, instanceId: string | null): Promise<number> =>
      errorNumberOfTask(() => coordinatorFor(groupId, call).leave(groupId, { memberId: id, instanceId }));
    if (members.length === 0) return { errorCode: await leave(memberId, null) };
    const left = [];
    for (const { memberId: id, groupInstanceId } of members)
      left.push({ memberId: id, groupInstanceId, errorCode: await leave(id, groupInstanceId) });
    // A coordinator error applies to the whole request. If a member has an error too, kafkajs ends its process with an unhandled rejection.
    const refused = left.find(({ errorCode }) => COORDINATOR_ERRORS.has(errorCode));
    return refused ? { errorCode: refused.errorCode, members: [] } : { errorCode: KafkaError.none, members: left };
  },
});

const COORDINATOR_ERRORS: ReadonlySet<number> = new Set([
  KafkaError.notCoordinator,
  KafkaError.coordinatorNotAvailable,
]);
