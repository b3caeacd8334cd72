export * from './scripted-broker.js';
export * from './token-server.js';
export * from './topic-administration.js';
export { Brokers, errorOfPartition } from '../brokers.js';
export * from './memory-kafka.js';
