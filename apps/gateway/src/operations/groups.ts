import { Type } from 'typebox';
import type { GroupList } from '#api';
import { partitionsOf } from '#view-reads';
import type { User } from '../access/user.js';
import type { TopicPartition } from '../groups/group-offsets.js';
import { array, done, json, object, ref } from '../json/answer-schemas.js';
import { flag, parameters, wholeNumber } from '../json/request-schema.js';
import type { GatewayServices } from '../service/gateway-services.js';
import { parseStart, type StreamStart } from '../service/streams/stream-position.js';
import { operation } from './operation.js';

/** Operations that describe, reset and delete consumer groups. */
export const groupOperations = ({ groups, records, recordsEnd, topics }: GatewayServices) => {
  const offsetOf = async (user: User, place: TopicPartition, start: StreamStart): Promise<number> => {
    if (start.kind === 'earliest') return records.earliest(user, place);
    return start.kind === 'latest' ? recordsEnd.of(user, place) : records.startOffset(place, start);
  };
  return [
    operation({
      id: 'listGroups',
      route: 'GET /v1/groups',
      pattern: 'groups',
      summary: 'Lists all consumer groups',
      query: parameters({ partitions: flag("Add each group's committed offset and lag in each partition") }),
      answers: { 200: json('Groups', object({ groups: array(ref('Group')) })) },
      run: async ({ partitions }, { user }) => ({
        json: { groups: await (partitions ? groups.listWithPartitions(user) : groups.list(user)) } satisfies GroupList,
      }),
    }),
    operation({
      id: 'getGroup',
      route: 'GET /v1/groups/:group',
      pattern: 'group',
      summary: "Returns a consumer group's members, and its committed offset and lag in each partition",
      description:
        '`lag` counts offsets, which have gaps, so it can slightly exceed the number of records. ' +
        'A group without members is deleted after 7 days.',
      answers: { 200: json('The group', ref('GroupProgress')) },
      run: async ({ group }, { user }) => ({ json: await groups.describe(user, group) }),
    }),
    operation({
      id: 'resetGroup',
      route: 'PUT /v1/groups/:group/offsets',
      pattern: 'resetGroup',
      summary: 'Resets the offsets of a consumer group that has no members; creates the group if it does not exist',
      body: parameters({
        topic: Type.String(),
        partition: wholeNumber('Reset only this partition; by default all'),
        to: Type.String({ description: 'earliest, latest, an offset, or a time (the first record at or after it)' }),
      }),
      answers: { 200: json('The group', ref('GroupProgress')) },
      run: async ({ group, topic, partition, to }, { user }) => {
        groups.allow(user, group);
        user.allowAll('read', topic);
        const start = parseStart(to);
        const partitions = partition === undefined ? partitionsOf(await topics.topic(topic)) : [partition];
        const offsets = partitions.map(async (each) => {
          const place = { topic, partition: each };
          return { ...place, offset: await offsetOf(user, place, start), metadata: '' };
        });
        await groups.reset(user, group, await Promise.all(offsets));
        return { json: await groups.describe(user, group) };
      },
    }),
    operation({
      id: 'deleteGroup',
      route: 'DELETE /v1/groups/:group',
      summary: 'Deletes a consumer group and its offsets; the group must have no members',
      answers: { 204: done('The group is deleted') },
      run: async ({ group }, { user }) => {
        await groups.remove(user, group);
        return { json: null };
      },
    }),
  ];
};
