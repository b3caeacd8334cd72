import { isDeepStrictEqual } from 'node:util';
import { Type } from 'typebox';
import { ErasedKey, TopicList, array, integers, object, ref } from '#api';
import {
  CONSISTENCIES,
  PARTITIONS_MAX,
  TOPIC_COPIES,
  TOPIC_REGIONS_MAX,
  VIEW_LIMITS,
  keptKeysNotice,
  unknownTopic,
} from '#kernel';
import { partitionsOf } from '#view-reads';
import type { User } from '../access/user.js';
import { done, json } from '../json/answer-schemas.js';
import { parameters, reject, wholeNumber } from '../json/request-schema.js';
import { keyEncoding, keyOf } from '../json/requests.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { parseStart } from '../service/streams/stream-position.js';
import { operation } from './operation.js';

const orNone = (minimum: number, maximum: number, description: string) =>
  Type.Optional(Type.Union([Type.Integer({ minimum, maximum }), Type.Null()], { description }));
const changeable = {
  compact: Type.Optional(
    Type.Boolean({
      description:
        'Readers get every record within the retention, one hour by default, and before it the latest record of each live key',
    }),
  ),
  expiredTo: Type.Optional(
    Type.Union([Type.String(), Type.Null()], {
      description:
        'Topic to which every entry that expires or is evicted is appended exactly once; null: none. ' +
        'Setting it takes `admin` on this topic and `write` on the target, and applies to removals from then on (`expiredSince`). ' +
        'The target is a topic of this cluster, and cannot be deleted meanwhile. Circles are refused.\n\n' +
        'Entries of one partition reach each partition of the target in the order of their removal. ' +
        'One that is deleted, overwritten in time, or given an expiry that has already passed is not reported. ' +
        'While the target takes no writes, entries wait in memory, and are archived only after they have arrived.\n\n' +
        "A record has the entry's key and last value, and the log time of the removal as its timestamp. " +
        'Its type and its header `tideline-cause` are `expired` or `evicted`. ' +
        'The headers `tideline-topic`, `tideline-offset` and `content-type` describe the entry, ' +
        'and `tideline-omitted-bytes` has the size of a value above 8 MiB, which is left out. ' +
        'A hash becomes a JSON object, a list or set an array, and a sorted set `[{"member", "score"}]`; ' +
        'one with binary elements, and a stream, stay as stored',
    }),
  ),
  copies: Type.Optional(
    Type.Enum([...TOPIC_COPIES], {
      description: 'Replicas per partition, 3 by default; fewer are kept until the cluster has enough nodes',
    }),
  ),
  retention: Type.Optional(
    Type.Union(
      [
        Type.Literal('state', { description: 'Keep only the records that views and lagging nodes still need' }),
        Type.Object(
          {
            ms: orNone(1, Number.MAX_SAFE_INTEGER, 'Keep records younger than this many milliseconds'),
            bytes: orNone(
              1,
              Number.MAX_SAFE_INTEGER,
              'Keep this many bytes of the newest records, across all partitions',
            ),
          },
          { additionalProperties: false },
        ),
      ],
      { description: 'Which records are guaranteed to be kept; by default all' },
    ),
  ),
  regions: Type.Optional(
    Type.Array(Type.String(), {
      maxItems: TOPIC_REGIONS_MAX,
      description:
        'Regions that hold replicas, with the voters in the first. Empty: every region, with the voters in the home region',
    }),
  ),
  spread: Type.Optional(
    Type.Boolean({ description: 'Place voting replicas in three regions, so the topic survives the loss of any one' }),
  ),
  reads: Type.Optional(
    Type.Object(
      {
        consistency: Type.Enum([...CONSISTENCIES]),
        maxLagMs: Type.Optional(
          Type.Union([Type.Integer({ minimum: 0 }), Type.Null()], {
            description: 'For bounded: maximum staleness in milliseconds',
          }),
        ),
      },
      { additionalProperties: false, description: 'Consistency of reads that specify none; linearizable by default' },
    ),
  ),
};
const { defaultTtlMs, maxIdleMs, maxEntries, maxBytes } = VIEW_LIMITS;
const fixed = {
  partitions: Type.Optional(
    Type.Integer({
      minimum: 1,
      maximum: PARTITIONS_MAX,
      description: 'Number of partitions, 1 by default; it can later grow to a multiple',
    }),
  ),
  view: Type.Optional(
    Type.Object(
      {
        kind: Type.Optional(
          Type.Enum(['map', 'none'], { description: '`map` by default; `none` makes a topic that is only a log' }),
        ),
        archive: Type.Optional(Type.Boolean({ description: 'Entries that expire or are evicted are archived' })),
        defaultTtlMs: orNone(
          defaultTtlMs.min,
          defaultTtlMs.max,
          'Time to live for entries written without one, in milliseconds',
        ),
        maxIdleMs: orNone(
          maxIdleMs.min,
          maxIdleMs.max,
          'Entries expire when not written or touched for this many milliseconds; reads do not count',
        ),
        maxEntries: orNone(
          maxEntries.min,
          maxEntries.max,
          'Maximum number of entries, divided evenly among the partitions; the least recently written or touched are evicted',
        ),
        maxBytes: orNone(
          maxBytes.min,
          maxBytes.max,
          'Like maxEntries, for the total size in bytes; an entry counts as its key, its value and 48 bytes',
        ),
      },
      {
        additionalProperties: false,
        description: "Settings of the topic's own view, which has the same name; cannot be changed later",
      },
    ),
  ),
};

const described = { 200: json('The topic', ref('Topic')) };

export const topicOperations = (services: ProtocolServices) => {
  const { topics, records, deletion, limits } = services;
  const describe = async (user: User, name: string) => {
    user.know(name);
    const [topic] = await topics.describeTopics(user, name);
    if (topic) return topic;
    throw unknownTopic(name);
  };
  return [
    operation({
      id: 'createTopic',
      route: 'POST /v1/topics',
      summary:
        'Creates a topic and responds once it accepts writes; also succeeds if it already exists with the same settings',
      description: 'If the topic exists with other settings, the answer is `topic-exists`.',
      body: parameters({ name: Type.String(), ...fixed, ...changeable }),
      answers: described,
      run: async ({ name, ...settings }, { user }) => {
        await topics.create(user, name, settings);
        const topic = await describe(user, name);
        const notice = keptKeysNotice(topic);
        return { json: { ...topic, ...(notice !== null && { notice }) } };
      },
    }),
    operation({
      id: 'listTopics',
      route: 'GET /v1/topics',
      summary: 'Lists all topics',
      answers: { 200: json('Topics', TopicList) },
      run: async (_asked, { user }) => ({ json: { topics: await topics.describeTopics(user) } satisfies TopicList }),
    }),
    operation({
      id: 'getTopic',
      route: 'GET /v1/topics/:topic',
      summary: "Returns a topic's settings and partitions",
      answers: described,
      run: async ({ topic }, { user }) => ({ json: await describe(user, topic) }),
    }),
    operation({
      id: 'alterTopic',
      route: 'PATCH /v1/topics/:topic',
      summary:
        "Changes a topic's partitions, retention, compaction, replica count, regions, default read consistency or expiredTo; omitted settings are unchanged",
      description:
        'Changing or removing `expiredTo` drops the entries that wait for the target. ' +
        'A view that is being written is rebuilt for a change of `expiredTo`, which doubles its memory for a while. ' +
        'If a node takes a snapshot before it has heard of the change, entries that expired in between may be missed.',
      body: parameters({
        ...fixed,
        ...changeable,
        unordered: Type.Optional(
          Type.Boolean({ description: 'Lets a topic without views grow to any count; its keys lose their order' }),
        ),
        force: Type.Optional(
          Type.Boolean({
            description: 'Splits a topic although Redis clients use several of its keys together; their job queues end',
          }),
        ),
      }),
      answers: described,
      run: async ({ topic: name, partitions, view, ...changes }, { user }) => {
        const topic = await describe(user, name);
        const another = 'create a topic with what you need, and write to that one';
        if (view !== undefined && !isDeepStrictEqual({ ...topic.view, ...view }, topic.view))
          return reject('view', `stays as it was created; ${another}`);
        const isAsked =
          partitions !== undefined && (partitions !== topic.partitions.length || topic.nextPartitions !== undefined);
        await topics.alter(user, name, { ...changes, ...(isAsked && { partitions }) });
        // A split that takes longer goes on, and the answer has `nextPartitions`.
        if (isAsked) await topics.untilPartitions(name, partitions).catch(() => undefined);
        return { json: await describe(user, name) };
      },
    }),
    operation({
      id: 'trimTopic',
      route: 'POST /v1/topics/:topic/trim',
      summary: 'Deletes the oldest records of a topic; its views keep their entries',
      description:
        'On return, the records are gone for the readers of every replica that answered within 3 s. ' +
        "They leave the disk by whole segments, once the views' snapshots cover them, and a new projection lacks them after that. " +
        "A topic that promises its readers every key is refused: one with a view that retains all records, and a compacted one without a TTL or Kafka's policy `delete`.",
      body: parameters({
        before: Type.String({ description: 'An offset, a time, or latest for all records' }),
        partition: wholeNumber('Trim only this partition; by default all'),
      }),
      answers: {
        200: json('The new starts', object({ partitions: array(object(integers('partition', 'logStartOffset'))) })),
      },
      run: async ({ topic, before, partition }, { user }) => {
        user.allowAll('admin', topic);
        const start = parseStart(before, services.time.clock);
        const numbers = partition === undefined ? partitionsOf(await topics.topic(topic)) : [partition];
        if (start.kind === 'offset' && numbers.length > 1)
          return reject('partition', 'is needed with an offset, since each partition has its own offsets');
        const partitions = numbers.map(async (each) => {
          const target = { topic, partition: each };
          const offset = start.kind === 'latest' ? null : await records.startOffset(target, start);
          return { partition: each, logStartOffset: await deletion.deleteBefore(user, target, offset) };
        });
        return { json: { partitions: await Promise.all(partitions) } };
      },
    }),
    operation({
      id: 'eraseKey',
      route: 'POST /v1/topics/:topic/erase',
      summary: "Deletes a key's entry, and its states, skipped events and archived entries in the topic's views",
      description:
        'It needs the right `admin`, and appends a deletion of the type `tideline.erase`, which no handler of a projection gets. ' +
        'A projection that names its own keys loses the state under this key, too. Aggregates of events do not change. ' +
        'In a topic that follows a table of PostgreSQL, the row must have been deleted. ' +
        "The key's history then begins at that record. Its earlier records stay in the log, and in snapshots, until the topic's retention ends.\n\n" +
        "The rows that belong to the key by `belongsTo` are erased too, at any depth, with their archived rows and their consumers' dead letters. " +
        'That takes a transaction for each 1,000 rows, and the answer comes after the last. After a failure, the same request erases the rest. ' +
        "Rows with `onDelete: 'null'` stay, and a row with `onDelete: 'refuse'` gives `missing-parent` before anything is erased.",
      body: parameters({ key: Type.String({ description: 'The key' }), keyEncoding }),
      answers: {
        200: json(
          "The deletion's place, and the time for which the log keeps records, which is null if it has no limit. " +
            '`dependents` counts what was erased in each further topic that the user may read, and `remains` says what was not',
          ErasedKey,
        ),
      },
      run: async ({ topic, key, keyEncoding: encoding }, { user }) => ({
        json: await services.erase(user, topic, keyOf(key, encoding, limits)),
      }),
    }),
    operation({
      id: 'deleteTopic',
      route: 'DELETE /v1/topics/:topic',
      summary: 'Deletes a topic with its records, its views and their archives',
      answers: { 204: done('The topic is deleted') },
      run: async ({ topic }, { user }) => {
        await topics.delete(user, topic);
        return { json: null };
      },
    }),
  ];
};
