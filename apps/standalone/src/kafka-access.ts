import { ClientProperties, type BrokerAccess } from '#kafka-log';
import type { TidelineOptions } from '#platform';

export interface KafkaAccess {
  readonly access: BrokerAccess;
  readonly registry: ClientProperties['registry'];
}

/** Returns how the node reaches the external Kafka cluster. @throws TidelineError `bad-option` */
export const kafkaAccessOf = ({ kafka, kafkaConfig }: TidelineOptions): KafkaAccess => {
  const properties = kafkaConfig === null ? null : new ClientProperties(kafkaConfig);
  return {
    access: properties?.access(kafka) ?? { seeds: kafka, tls: null, sasl: null },
    registry: properties?.registry ?? null,
  };
};
