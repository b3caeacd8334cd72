export { BarrierGate } from './barrier-gate.js';
export * from './beats.js';
export * from './channels.js';
export * from './scripts.js';
export * from './append-holds.js';
export * from './cluster-admin.js';
export {
  isCutOff,
  logTopicOf,
  originOf,
  partitionKeyOf,
  successorIdOf,
  topicIdOf,
  wasDeleted,
  spansRegions,
} from './cluster-map.js';
export * from './command-log.js';
export * from './group-relay.js';
export * from './groups.js';
export { abilitiesOf } from './topic-abilities.js';
export { withExternalTopics } from './log-by-topic.js';
export * from './log-node-directory.js';
export * from './log-node-server.js';
export * from './log-node.js';
export * from './log-ports.js';
export * from './late-services.js';
export * from './recovery.js';
export * from './remote-log-node-directory.js';
export * from './remote-log-node.js';
export * from './roster.js';
export * from './routing-command-log.js';
export { UNCHANGED_HEADER, checkExternalRecord, completedRow, rejectOnExternalTopic } from './external-records.js';
export * from './outcome-filter.js';
export { TopicMap } from './topic-map.js';
export { QuietBarriers } from './quiet-barriers.js';
export * from './topic-source.js';
