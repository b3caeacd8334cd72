export { EffectPositions } from '../effect-positions.js';
export { encodeRecord } from '../topic-records.js';
export * from './fake-gateway.js';
export * from './fake-partition.js';
export { VirtualTime } from '../../../kernel/src/testing/index.js';
