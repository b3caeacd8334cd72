import { Logger } from '@nestjs/common';
import type { TopicSource } from '#command-log';
import { ClientProperties, KafkaTopicSource, type BrokerAccess } from '#kafka-log';
import type { Platform, TidelineOptions } from '#platform';

export interface KafkaAccess {
  readonly access: BrokerAccess;
  readonly registry: ReturnType<ClientProperties['registry']>;
  readonly warnings: readonly string[];
  readonly compressionWarning: string | null;
}

/** The access of each node in this process. All parts of a node share it, and so its tokens. */
const accesses = new WeakMap<TidelineOptions, KafkaAccess>();

/** Returns how the node reaches the external Kafka cluster. @throws TidelineError `bad-option` */
export const kafkaAccessOf = (options: TidelineOptions): KafkaAccess => {
  if (!accesses.has(options)) accesses.set(options, readAccess(options));
  return accesses.get(options)!;
};

/** Warns of the settings that turn off a check of TLS, or that the node does not use. Call it once the node's logger is set. */
export const warnOfKafkaSettings = (options: TidelineOptions): void => {
  const { warnings = [], compressionWarning } = accesses.get(options) ?? {};
  const logger = new Logger('Kafka');
  for (const warning of warnings) logger.warn(warning);
  if (compressionWarning && (options.kafkaWrite || options.kafkaPublish.length > 0)) logger.warn(compressionWarning);
};

/** Ends the node's sources of tokens. */
export const closeKafkaAccess = (options: TidelineOptions): void => {
  const { access, registry } = accesses.get(options) ?? {};
  if (access?.sasl?.mechanism === 'OAUTHBEARER') access.sasl.tokens.close();
  registry?.bearer?.tokens.close();
};

/** Returns the function that opens the source of `--kafka-follow`. @throws TidelineError `bad-option` */
export const kafkaSourceOf = ({ options, machine: { clock, scheduler } }: Platform): (() => TopicSource) => {
  const topics = options.kafkaFollow.map(({ name }) => name);
  const report = (message: string): void => new Logger('Intake').warn(message);
  const given = { ...kafkaAccessOf(options), topics, isWritable: options.kafkaWrite, clock, scheduler, report };
  return () => new KafkaTopicSource(given);
};

const readAccess = ({ kafka, kafkaConfig, kafkaToken }: TidelineOptions): KafkaAccess => {
  const properties = kafkaConfig === null ? null : new ClientProperties(kafkaConfig);
  const access = properties?.access(kafka, kafkaToken) ?? { seeds: kafka, tls: null, sasl: null };
  const registry = properties?.registry(access.sasl) ?? null;
  return {
    access,
    registry,
    warnings: properties?.warnings ?? [],
    compressionWarning: properties?.compressionWarning ?? null,
  };
};
