import { mapInTurns } from '#kernel';
import {
  CONSUMER_PROTOCOL,
  deleteGroups,
  describeGroups,
  listGroups,
  readAssignment,
  readSubscription,
  writeAssignment,
  writeSubscription,
} from '#kafka';
import type { GroupState, GroupRecord } from '#groups';
import type { User } from '../../access/user.js';
import type { Groups } from '../../groups/groups.js';
import { KafkaError, groupErrorNumberOf } from '../errors.js';
import { handler } from './handler.js';
import { oncePerName } from './repeated-names.js';

const STATES: Readonly<Record<GroupState, string>> = {
  empty: 'Empty',
  joining: 'PreparingRebalance',
  assigning: 'CompletingRebalance',
  stable: 'Stable',
};
/** Kafka's name for the state of a group that does not exist. */
const NO_GROUP = 'Dead';
/** The only supported group type, in which the members assign the partitions themselves. */
const TYPE = 'Classic';
const NO_BYTES = Buffer.alloc(0);

const storedState = ({ members, assigned }: GroupRecord): GroupState =>
  members.length === 0 ? 'empty' : assigned ? 'stable' : 'assigning';

interface MemberBytes {
  readonly memberMetadata: Buffer;
  readonly memberAssignment: Buffer;
}

/** Leaves out the topics that the user may not know. The assignor's own bytes may name them too, and are then dropped. */
const knownTo = (user: User, protocolType: string, bytes: MemberBytes): MemberBytes => {
  if (protocolType !== CONSUMER_PROTOCOL) return bytes;
  try {
    const subscribed = bytes.memberMetadata.length === 0 ? [] : readSubscription(bytes.memberMetadata);
    const assigned = readAssignment(bytes.memberAssignment);
    if ([...subscribed, ...assigned.map(({ topic }) => topic)].every((topic) => user.mayKnow(topic))) return bytes;
    return {
      memberMetadata: writeSubscription(subscribed.filter((topic) => user.mayKnow(topic))),
      memberAssignment: writeAssignment(assigned.filter(({ topic }) => user.mayKnow(topic))),
    };
  } catch {
    return { memberMetadata: NO_BYTES, memberAssignment: NO_BYTES };
  }
};

const describeGroup = async (groups: Groups, user: User, groupId: string) => {
  const absentGroup = { groupId, groupState: NO_GROUP, protocolType: '', protocolData: '', members: [] };
  try {
    groups.allow(user, groupId);
    const live = (await groups.coordinator?.live(groupId)) ?? null;
    const stored = live === null ? await groups.store.read(groupId) : null;
    if (stored?.version === 0) return { ...absentGroup, errorCode: KafkaError.none };
    const record = live?.record ?? stored!.record;
    const { protocol, protocolType, members } = record;
    return {
      errorCode: KafkaError.none,
      groupId,
      groupState: STATES[live?.state ?? storedState(record)],
      protocolType,
      protocolData: protocol ?? '',
      members: members.map(({ id, instanceId, clientId, clientHost, protocols, assignment }) => ({
        memberId: id,
        groupInstanceId: instanceId,
        clientId,
        clientHost,
        ...knownTo(user, protocolType, {
          memberMetadata: protocols.find(({ name }) => name === protocol)?.metadata ?? NO_BYTES,
          memberAssignment: assignment,
        }),
      })),
    };
  } catch (error) {
    return { ...absentGroup, groupState: '', errorCode: groupErrorNumberOf(error) };
  }
};

export const describeGroupsHandler = handler({
  api: describeGroups,
  answer: async ({ groups: asked }, { server, client }) => ({
    groups: await mapInTurns(
      asked,
      oncePerName((group: string) => describeGroup(server.services.groups, client.user, group)),
    ),
  }),
});

/** An empty filter passes every value. */
const testOf = (filter: readonly string[]): ((value: string) => boolean) => {
  const wanted = new Set(filter.map((each) => each.toLowerCase()));
  return (value) => wanted.size === 0 || wanted.has(value.toLowerCase());
};

export const listGroupsHandler = handler({
  api: listGroups,
  async answer({ statesFilter, typesFilter }, { server, client }) {
    const { groups } = server.services;
    // Clients ask every broker and merge the answers, so only the coordinator lists the groups.
    if (!groups.coordinator?.leads || !testOf(typesFilter)(TYPE)) return { errorCode: KafkaError.none, groups: [] };
    try {
      const stored = (await groups.store.list()).filter(({ group }) => client.user.mayKnow(group));
      const listed = mapInTurns(stored, async ({ group: groupId, record }) => {
        const live = await groups.coordinator?.live(groupId);
        const groupState = STATES[live?.state ?? storedState(record)];
        return { groupId, protocolType: record.protocolType, groupState, groupType: TYPE };
      });
      const all = await listed;
      const isWanted = testOf(statesFilter);
      return { errorCode: KafkaError.none, groups: all.filter(({ groupState }) => isWanted(groupState)) };
    } catch (error) {
      return { errorCode: groupErrorNumberOf(error), groups: [] };
    }
  },
});

export const deleteGroupsHandler = handler({
  api: deleteGroups,
  async answer({ groups: asked }, { server, client }) {
    const removed = mapInTurns(asked, (groupId) =>
      server.services.groups.remove(client.user, groupId).then(
        () => ({ groupId, errorCode: KafkaError.none }),
        (error: unknown) => ({ groupId, errorCode: groupErrorNumberOf(error) }),
      ),
    );
    return { results: await removed };
  },
});
