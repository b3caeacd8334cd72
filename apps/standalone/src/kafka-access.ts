import { Logger } from '@nestjs/common';
import type { TopicSource } from '#command-log';
import { ClientProperties, KafkaTopicSource, type BrokerAccess } from '#kafka-log';
import type { Platform, TidelineOptions } from '#platform';

export interface KafkaAccess {
  readonly access: BrokerAccess;
  readonly registry: ClientProperties['registry'];
  readonly compressionWarning: string | null;
}

/** The access of each node in this process. All parts of a node share it, and so its tokens. */
const accesses = new WeakMap<TidelineOptions, KafkaAccess>();

/** Returns how the node reaches the external Kafka cluster. @throws TidelineError `bad-option` */
export const kafkaAccessOf = (options: TidelineOptions): KafkaAccess => {
  if (!accesses.has(options)) accesses.set(options, readAccess(options));
  return accesses.get(options)!;
};

/** Warns if the node writes to Kafka without the compression that it was asked for. Call it once the node's logger is set. */
export const warnOfCompression = (options: TidelineOptions): void => {
  const warning = accesses.get(options)?.compressionWarning;
  if (warning && (options.kafkaWrite || options.kafkaPublish.length > 0)) new Logger('Kafka').warn(warning);
};

/** Ends the node's source of tokens, if it has one. */
export const closeKafkaAccess = (options: TidelineOptions): void => {
  const sasl = accesses.get(options)?.access.sasl;
  if (sasl?.mechanism === 'OAUTHBEARER') sasl.tokens.close();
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
  return {
    access: properties?.access(kafka, kafkaToken) ?? { seeds: kafka, tls: null, sasl: null },
    registry: properties?.registry ?? null,
    compressionWarning: properties?.compressionWarning ?? null,
  };
};
