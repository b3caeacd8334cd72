import { isDeepStrictEqual } from 'node:util';
import { Type } from 'typebox';
import { CONSISTENCIES, PARTITIONS_MAX, TOPIC_COPIES, TOPIC_REGIONS_MAX, VIEW_LIMITS, unknownTopic } from '#kernel';
import type { User } from '../access/user.js';
import { array, done, json, object, ref } from '../json/answer-schemas.js';
import { parameters, reject } from '../json/request-schema.js';
import type { GatewayServices } from '../service/gateway-services.js';
import { operation } from './operation.js';

const orNone = (minimum: number, maximum: number, description: string) =>
  Type.Optional(Type.Union([Type.Integer({ minimum, maximum }), Type.Null()], { description }));
const changeable = {
  copies: Type.Optional(
    Type.Enum([...TOPIC_COPIES], {
      description: 'Nodes that keep each partition, as many as there are until there are so many; 3 unless said',
    }),
  ),
  retention: Type.Optional(
    Type.Union(
      [
        Type.Literal('state', { description: 'Only what views and nodes that are behind need' }),
        Type.Object(
          {
            ms: orNone(1, Number.MAX_SAFE_INTEGER, 'Records younger than this'),
            bytes: orNone(1, Number.MAX_SAFE_INTEGER, 'The newest records, of all partitions together'),
          },
          { additionalProperties: false },
        ),
      ],
      { description: 'Which records are kept at least; all of them unless said' },
    ),
  ),
  regions: Type.Optional(
    Type.Array(Type.String(), {
      maxItems: TOPIC_REGIONS_MAX,
      description: 'Regions with copies; those of the first vote. None: home votes, and all others have copies',
    }),
  ),
  spread: Type.Optional(
    Type.Boolean({ description: 'The copies that vote are in three regions, and the topic survives any of them' }),
  ),
  reads: Type.Optional(
    Type.Object(
      {
        consistency: Type.Enum([...CONSISTENCIES]),
        maxLagMs: Type.Optional(Type.Union([Type.Integer({ minimum: 0 }), Type.Null()], { description: 'Of bounded' })),
      },
      { additionalProperties: false, description: 'Of reads that name no consistency; linearizable unless said' },
    ),
  ),
};
const { defaultTtlMs, maxIdleMs, maxEntries, maxBytes } = VIEW_LIMITS;
const fixed = {
  partitions: Type.Optional(Type.Integer({ minimum: 1, maximum: PARTITIONS_MAX, description: '1 unless said' })),
  view: Type.Optional(
    Type.Object(
      {
        kind: Type.Optional(Type.Enum(['map', 'none'])),
        archive: Type.Optional(Type.Boolean({ description: 'Entries that expire or are evicted are archived' })),
        defaultTtlMs: orNone(defaultTtlMs.min, defaultTtlMs.max, 'Time to live of what is written without one'),
        maxIdleMs: orNone(maxIdleMs.min, maxIdleMs.max, 'An entry goes when it was not written for so long'),
        maxEntries: orNone(maxEntries.min, maxEntries.max, 'The least recently written go above it'),
        maxBytes: orNone(maxBytes.min, maxBytes.max, 'The same, of what entries take'),
      },
      { additionalProperties: false, description: 'The view of its name' },
    ),
  ),
};

const described = { 200: json('The topic', ref('Topic')) };

export const topicOperations = ({ topics }: GatewayServices) => {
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
      summary: 'Creates a topic; answers when it takes writes, also when it is there already with these settings',
      body: parameters({ name: Type.String(), ...fixed, ...changeable }),
      answers: described,
      run: async ({ name, ...settings }, { user }) => {
        await topics.create(user, name, settings);
        return { json: await describe(user, name) };
      },
    }),
    operation({
      id: 'listTopics',
      route: 'GET /v1/topics',
      summary: 'All topics',
      answers: { 200: json('Topics', object({ topics: array(ref('Topic')) })) },
      run: async (_asked, { user }) => ({ json: { topics: await topics.describeTopics(user) } }),
    }),
    operation({
      id: 'getTopic',
      route: 'GET /v1/topics/:topic',
      summary: 'One topic',
      answers: described,
      run: async ({ topic }, { user }) => ({ json: await describe(user, topic) }),
    }),
    operation({
      id: 'alterTopic',
      route: 'PATCH /v1/topics/:topic',
      summary: 'Changes which records of a topic are kept, how many copies, and where; what is left out stays',
      body: parameters({ ...fixed, ...changeable }),
      answers: described,
      run: async ({ topic: name, partitions, view, ...changes }, { user }) => {
        const topic = await describe(user, name);
        const another = 'create a topic with what you need, and write to that one';
        if (partitions !== undefined && partitions !== topic.partitions.length)
          return reject('partitions', `stay as they are, ${topic.partitions.length}: keys would move; ${another}`);
        if (view !== undefined && !isDeepStrictEqual({ ...topic.view, ...view }, topic.view))
          return reject('view', `stays as it was created; ${another}`);
        await topics.alter(user, name, changes);
        return { json: await describe(user, name) };
      },
    }),
    operation({
      id: 'deleteTopic',
      route: 'DELETE /v1/topics/:topic',
      summary: 'Deletes a topic with its records, its views and their archives',
      answers: { 204: done('It is deleted') },
      run: async ({ topic }, { user }) => {
        await topics.delete(user, topic);
        return { json: null };
      },
    }),
  ];
};
