import { mapInTurns, LEVEL_OF, TidelineError } from '#kernel';
import { BROKER_RESOURCE, TOPIC_RESOURCE, alterConfigs, describeConfigs, incrementalAlterConfigs } from '#kafka';
import type { GatewayLimits } from '../../service/gateway-options.js';
import { CONFIG_TABLE } from '../config-table.js';
import { KafkaError, rejectionOf, type Rejection } from '../errors.js';
import {
  alteration,
  configsOf,
  raisesTtl,
  replacingAll,
  type ConfigEdit,
  type ConfiguredTopic,
  type DescribedConfig,
} from '../topic-configs.js';
import { handler, type AnyHandler, type KafkaCall } from './handler.js';
import { oncePerName } from './repeated-names.js';

/** Kafka's numbers for the source of a configuration value. */
const SOURCE = { topic: 1, default: 5 };

export const configAnswerOf = ({ name, value, isSet }: DescribedConfig) => ({
  name,
  value,
  isDefault: !isSet,
  configSource: isSet ? SOURCE.topic : SOURCE.default,
  configType: CONFIG_TABLE.get(name)?.type ?? 0,
  readOnly: !CONFIG_TABLE.has(name),
  isSensitive: false,
});

/** Kafka has no value for offsets that never expire, so its users give the largest number that the setting takes. */
const NEVER_MINUTES = 2 ** 31 - 1;

/** Returns the settings of brokers that clients and tools look for. */
const brokerConfigsOf = ({ kafkaOffsetsRetentionMs }: GatewayLimits): Readonly<Record<string, string>> => ({
  'auto.create.topics.enable': 'true',
  'default.replication.factor': '3',
  'delete.topic.enable': 'true',
  'num.partitions': '1',
  'offsets.retention.minutes': String(Math.ceil(kafkaOffsetsRetentionMs / 60_000) || NEVER_MINUTES),
});

interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
}

export const topicOf = async (name: string, { server, client }: KafkaCall): Promise<ConfiguredTopic> => {
  client.user.know(name);
  // This call fetches a topic that this node has not cached yet.
  await server.services.topics.topic(name);
  const { topics } = await server.services.topics.describe(client.user);
  const found = topics.find((topic) => topic.name === name);
  if (found === undefined) throw new TidelineError('unknown-topic', `there is no topic ${name}`);
  const hasEvents = server.services.declared.byName.get(name)?.kind === 'events';
  return { ...found, hasEvents, partitions: found.partitions.length, replicas: found.partitions[0].replicas.length };
};

const configsOfResource = async (
  { resourceType, resourceName }: Resource,
  call: KafkaCall,
): Promise<readonly DescribedConfig[]> => {
  if (resourceType === TOPIC_RESOURCE) return configsOf(await topicOf(resourceName, call));
  call.client.user.enter();
  if (resourceType === BROKER_RESOURCE)
    return Object.entries(brokerConfigsOf(call.server.services.limits)).map(([name, value]) => ({
      name,
      value,
      isSet: false,
    }));
  throw new TidelineError('bad-request', 'only topics and brokers have configurations here');
};

const describeHandler = handler({
  api: describeConfigs,
  async answer({ resources }, call) {
    const answersOf = oncePerName((resourceType: number) =>
      oncePerName(async (resourceName: string) =>
        (await configsOfResource({ resourceType, resourceName }, call)).map(configAnswerOf),
      ),
    );
    const results = mapInTurns(resources, async ({ configurationKeys, ...resource }) => {
      try {
        const configs = await answersOf(resource.resourceType)(resource.resourceName);
        return {
          ...resource,
          errorCode: KafkaError.none,
          errorMessage: null,
          configs:
            configurationKeys === null ? configs : configs.filter(({ name }) => configurationKeys.includes(name)),
        };
      } catch (error) {
        return { ...resource, ...rejectionOf(error), configs: [] };
      }
    });
    return { results: await results };
  },
});

const alter = async (
  { resourceType, resourceName: name }: Resource,
  editsOf: (topic: ConfiguredTopic) => readonly ConfigEdit[],
  validateOnly: boolean,
  call: KafkaCall,
): Promise<Rejection | { readonly errorCode: 0; readonly errorMessage: null }> => {
  const { server, client } = call;
  try {
    client.user.allowAll('admin', name);
    if (resourceType !== TOPIC_RESOURCE) throw new TidelineError('bad-request', 'brokers take no configurations');
    const topic = await topicOf(name, call);
    const { topics, level, deletion } = server.services;
    const { configs, retention } = alteration(topic, editsOf(topic));
    if (retention !== null && raisesTtl(topic, configs))
      level.assert(LEVEL_OF.changedTtl, 'a longer retention of a compacted topic');
    if (!validateOnly) await topics.alter(client.user, name, { retention }, configs);
    if (!validateOnly && retention !== null) await deletion.untilTtlChanged(name);
    return { errorCode: KafkaError.none, errorMessage: null };
  } catch (error) {
    return rejectionOf(error);
  }
};

const alterHandler = handler({
  api: alterConfigs,
  async answer({ resources, validateOnly }, call) {
    const responses = mapInTurns(resources, async ({ configs, ...resource }) => ({
      ...resource,
      ...(await alter(resource, (topic) => replacingAll(topic, configs), validateOnly, call)),
    }));
    return { responses: await responses };
  },
});

const incrementalHandler = handler({
  api: incrementalAlterConfigs,
  async answer({ resources, validateOnly }, call) {
    const responses = mapInTurns(resources, async ({ configs, ...resource }) => ({
      ...resource,
      ...(await alter(resource, () => configs, validateOnly, call)),
    }));
    return { responses: await responses };
  },
});

export const CONFIG_HANDLERS: readonly AnyHandler[] = [describeHandler, alterHandler, incrementalHandler];
