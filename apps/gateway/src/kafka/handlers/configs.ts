import { TidelineError, toTidelineError } from '#kernel';
import { BROKER_RESOURCE, TOPIC_RESOURCE, alterConfigs, describeConfigs, incrementalAlterConfigs } from '#kafka';
import { KafkaError, errorNumberOf } from '../errors.js';
import {
  TOPIC_CONFIGS,
  changedConfigs,
  configsOf,
  settingsOfConfigs,
  type ConfigChange,
  type ConfiguredSettings,
  type TopicConfig,
} from '../topic-configs.js';
import { handler, type AnyHandler, type KafkaCall } from './handler.js';

/** Kafka's numbers for the source of a configuration value. */
const SOURCE = { topic: 1, default: 5 };

/** Settings of brokers that clients look for before they create topics. */
const BROKER_CONFIGS: Readonly<Record<string, string>> = {
  'auto.create.topics.enable': 'true',
  'default.replication.factor': '3',
  'delete.topic.enable': 'true',
  'num.partitions': '1',
};

interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
}

const topicOf = async (name: string, { server, client }: KafkaCall): Promise<ConfiguredSettings> => {
  client.user.know(name);
  // This call fetches a topic that this node has not cached yet.
  await server.services.topics.topic(name);
  const { topics } = await server.services.topics.describe(client.user);
  const found = topics.find((topic) => topic.name === name);
  if (found === undefined) throw new TidelineError('unknown-topic', `there is no topic ${name}`);
  return found;
};

const configsOfResource = async (
  { resourceType, resourceName }: Resource,
  call: KafkaCall,
): Promise<readonly TopicConfig[]> => {
  if (resourceType === TOPIC_RESOURCE) return configsOf(await topicOf(resourceName, call));
  call.client.user.enter();
  if (resourceType === BROKER_RESOURCE) return Object.entries(BROKER_CONFIGS).map(([name, value]) => ({ name, value }));
  throw new TidelineError('bad-request', 'only topics and brokers have configurations here');
};

const describeHandler = handler({
  api: describeConfigs,
  async answer({ resources }, call) {
    const results = resources.map(async ({ configurationKeys, ...resource }) => {
      try {
        const configs = await configsOfResource(resource, call);
        return {
          ...resource,
          errorCode: KafkaError.none,
          errorMessage: null,
          configs: configs
            .filter(({ name }) => configurationKeys?.includes(name) ?? true)
            .map((config) => {
              const isDefault =
                resource.resourceType === BROKER_RESOURCE || TOPIC_CONFIGS[config.name] === config.value;
              const configSource = isDefault ? SOURCE.default : SOURCE.topic;
              const readOnly = resource.resourceType === BROKER_RESOURCE;
              return { ...config, isDefault, configSource, readOnly, isSensitive: false };
            }),
        };
      } catch (error) {
        return { ...resource, ...rejectionOf(error), configs: [] };
      }
    });
    return { results: await Promise.all(results) };
  },
});

const rejectionOf = (error: unknown): { readonly errorCode: number; readonly errorMessage: string } => ({
  errorCode: errorNumberOf(error),
  errorMessage: toTidelineError(error).message,
});

/** Applies configuration changes. A topic's retention can change, but its view cannot. */
const alter = async (
  { resourceType, resourceName: name }: Resource,
  changes: readonly ConfigChange[],
  validateOnly: boolean,
  call: KafkaCall,
): Promise<{ readonly errorCode: number; readonly errorMessage: string | null }> => {
  const { server, client } = call;
  try {
    client.user.allowAll('admin', name);
    if (resourceType !== TOPIC_RESOURCE) throw new TidelineError('bad-request', 'brokers take no configurations');
    const before = await topicOf(name, call);
    const { view, retention } = settingsOfConfigs(changedConfigs(configsOf(before), changes));
    if (view.kind !== before.view.kind)
      throw new TidelineError(
        'bad-option',
        'cleanup.policy says whether a topic has a view, and stays as it was created',
      );
    const touchesRetention = changes.some((change) => change.name.startsWith('retention.'));
    if (touchesRetention && !validateOnly) await server.services.topics.alter(client.user, name, { retention });
    return { errorCode: KafkaError.none, errorMessage: null };
  } catch (error) {
    return rejectionOf(error);
  }
};

const SET = 0;

const alterHandler = handler({
  api: alterConfigs,
  async answer({ resources, validateOnly }, call) {
    const responses = resources.map(async ({ configs, ...resource }) => {
      // Settings that are not named return to their defaults, except those that cannot change.
      const named = new Set(configs.map(({ name }) => name));
      const others = ['retention.ms', 'retention.bytes'].filter((name) => !named.has(name));
      const changes = [...configs, ...others.map((name) => ({ name, value: null }))];
      const set = changes.map((change) => ({ ...change, operation: SET }));
      return { ...resource, ...(await alter(resource, set, validateOnly, call)) };
    });
    return { responses: await Promise.all(responses) };
  },
});

const incrementalHandler = handler({
  api: incrementalAlterConfigs,
  async answer({ resources, validateOnly }, call) {
    const responses = resources.map(async ({ configs, ...resource }) => ({
      ...resource,
      ...(await alter(resource, configs, validateOnly, call)),
    }));
    return { responses: await Promise.all(responses) };
  },
});

export const CONFIG_HANDLERS: readonly AnyHandler[] = [describeHandler, alterHandler, incrementalHandler];
