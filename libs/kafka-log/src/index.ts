export type { BrokerAccess, BrokerAddress } from './broker-access.js';
export { ClientProperties } from './client-properties.js';
export { KafkaCommandLog } from './kafka-command-log.js';
export { BrokerSink } from './broker-sink.js';
export type * from './topic-sink.js';
export { SchemaRegistry } from './schemas/schema-registry.js';
export { AvroSubjects, type RecordEncoder } from './schemas/avro-subjects.js';
export { KafkaTopicSource } from './kafka-topic-source.js';
