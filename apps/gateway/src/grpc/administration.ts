import type { TObject } from 'typebox';
import { requestCheck } from '../json/request-schema.js';
import { clusterOperations } from '../operations/cluster.js';
import type { AnyOperation } from '../operations/operation.js';
import { topicOperations } from '../operations/topics.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import type { Message } from './messages.js';
import { reading, writing, type Methods } from './method.js';

/** Converts `Retention` of tideline.proto to REST's form, which has the word `state`, and null where gRPC has 0. */
const retentionOf = ({ ms, bytes, state }: Message): unknown =>
  state ? 'state' : { ms: ms || null, bytes: bytes || null };

const retentionMessage = (retention: unknown): unknown => (retention === 'state' ? { state: true } : retention);

/** Returns the settings that were sent. 0 and the empty string mean that a setting is absent. */
const settingsOf = (message: Message): Message => {
  const given = Object.entries(message).filter(([, value]) => value !== 0 && value !== '');
  const { retention, view, ...rest } = Object.fromEntries(given) as Record<string, Message>;
  return { ...rest, ...(retention && { retention: retentionOf(retention) }), ...(view && { view: settingsOf(view) }) };
};

const topicMessage = (topic: Message): Message => ({ ...topic, retention: retentionMessage(topic['retention']) });

/** Reflection cannot describe maps to every client, so addresses are a list. */
const nodeMessage = (node: Message): Message => ({
  ...node,
  addresses: Object.entries(node['addresses'] as object).map(([service, address]) => ({ service, address })),
});

/** The topic and cluster methods, which run REST's operations. */
export const administrationMethods = (services: ProtocolServices): Methods => {
  const operations: readonly AnyOperation[] = [...topicOperations(services), ...clusterOperations(services)];
  const answerOf = (id: string) => {
    const { body, run } = operations.find((operation) => operation.id === id)!;
    const check = body && requestCheck(body as TObject);
    return async (caller: Parameters<typeof run>[1], path: Message, members: Message = {}): Promise<Message> =>
      (await run({ ...path, ...check?.(members) }, caller)).json as Message;
  };
  const [create, list, get, alter, remove, cluster] = [
    'createTopic',
    'listTopics',
    'getTopic',
    'alterTopic',
    'deleteTopic',
    'describeCluster',
  ].map(answerOf);
  return {
    CreateTopic: writing(async (caller, message) => topicMessage(await create(caller, {}, settingsOf(message)))),
    ListTopics: reading(async (caller) => {
      const { topics } = await list(caller, {});
      return { topics: (topics as Message[]).map(topicMessage) };
    }),
    DescribeTopic: reading(async (caller, { name: topic = '' }) => topicMessage(await get(caller, { topic }))),
    AlterTopic: writing(async (caller, { name: topic = '', noExpiredTo, compact, noCompact, ...changes }) =>
      topicMessage(
        await alter(
          caller,
          { topic },
          {
            ...settingsOf(changes),
            ...(noExpiredTo === true && { expiredTo: null }),
            ...((compact === true || noCompact === true) && { compact: compact === true }),
          },
        ),
      ),
    ),
    DeleteTopic: writing(async (caller, { name: topic = '' }) => {
      await remove(caller, { topic });
      return {};
    }),
    DescribeCluster: reading(async (caller) => {
      const { nodes, ...rest } = await cluster(caller, {});
      return { ...rest, nodes: (nodes as Message[]).map(nodeMessage) };
    }),
  };
};
