import { Type } from 'typebox';
import { GroupList, Replayed, ref } from '#api';
import { partitionsOf } from '#view-reads';
import type { User } from '../access/user.js';
import { withFailedRecords } from '../groups/failed-records.js';
import type { TopicPartition } from '../groups/group-offsets.js';
import { done, json } from '../json/answer-schemas.js';
import { flag, parameters, text, wholeNumber } from '../json/request-schema.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { parseStart, type StreamStart } from '../service/streams/stream-position.js';
import { operation } from './operation.js';

/** Operations that describe, reset and delete consumer groups, and replay their dead letters. */
export const groupOperations = (services: ProtocolServices) => {
  const { groups, records, recordsEnd, replays, topics } = services;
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
      answers: { 200: json('Groups', GroupList) },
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
        'A partition has `stuckSince` when a handler has failed twice at one record or has stopped its consumer, or when members commit nothing for `--group-stuck-after` while records wait. ' +
        "A group stays until it is deleted. One that only Kafka's clients have used expires after `--kafka-offsets-retention` without members and commits.",
      answers: { 200: json('The group', ref('GroupProgress')) },
      run: async ({ group }, { user }) => ({
        json: await withFailedRecords(services, await groups.describe(user, group)),
      }),
    }),
    operation({
      id: 'replayGroup',
      route: 'POST /v1/groups/:group/dead-letters/replay',
      summary: 'Gives a consumer group its dead letters again, and no other reader of their topics',
      description:
        'Each letter is queued once, however often this is called; a record that fails again becomes a new letter. ' +
        'The letters stay in their topic, and wait until a consumer with the same `deadLetterTopic` has their partition. ' +
        'At most 40,000 wait for one group. ' +
        'It needs `read` on the group and its topics, and `read` and `write` on their dead-letter topics. ' +
        "A group with a member that is Kafka's client, or of a release before 0.5.0, is refused.",
      query: parameters({
        topic: text('Replay only the records of this topic; by default those of all'),
        cursor: text('The cursor of the previous answer'),
      }),
      answers: {
        200: json('The letters queued within one second; continue until cursor is null', Replayed),
      },
      run: async ({ group, ...asked }, { user }) => ({ json: await replays.replay(user, group, asked) }),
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
        const start = parseStart(to, services.time.clock);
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
