import { expect, test } from '@jest/globals';
import fc from 'fast-check';
import type { LogTopic } from '#command-log';
import { readBatches, writeBatch, type KafkaBatch, type KafkaRecord } from '#kafka';
import { hiddenKey } from '#kernel';
import { encodeBatch, producerSession } from '#wire';
import type { GatewayLimits } from '../service/gateway-options.js';
import { MESSAGE_BYTES_MAX, TIMESTAMP_AFTER_MS_MAX, TIMESTAMP_BEFORE_MS_MAX } from './config-table.js';
import { plainBatch, producedBatch, type BatchRules } from './produced-batch.js';

const NOW_MS = 1_700_000_000_000;
const SESSION = producerSession({ producerId: 7, epoch: 1, firstNumber: 20 });
const USUAL = { timestamp: NOW_MS, key: Buffer.from('k'), value: Buffer.from('v'), headers: [] };

const rulesOf = (configs: Record<string, string> = {}): BatchRules => ({
  topic: { name: 't', id: '1', partitions: 1, view: { kind: 'map' } as LogTopic['view'], configs },
  limits: { keyBytesMax: 1000, recordBytesMax: 100_000 } as GatewayLimits,
  nowMs: NOW_MS,
});

const batchOf = (records: readonly Partial<KafkaRecord>[]): KafkaBatch =>
  [...readBatches(writeBatch({ records: records.map((record, offset) => ({ ...USUAL, ...record, offset })) }))][0];

test('a plain batch has the same bytes as one that is converted record by record', () => {
  const bytes = fc.option(fc.uint8Array({ maxLength: 600, size: 'max' }).map((array) => Buffer.from(array)));
  const timestamp = fc.oneof(fc.nat(), fc.integer({ min: NOW_MS - 100, max: NOW_MS + 100 }));
  fc.assert(
    fc.property(fc.array(fc.record({ key: bytes, value: bytes, timestamp }), { minLength: 1 }), (given) => {
      const batch = batchOf(given);
      const { records, createTime } = producedBatch(batch, batch.payload, rulesOf());
      const expected = encodeBatch(records, { createTime, session: SESSION });
      expect(plainBatch(batch, batch.payload, rulesOf(), SESSION)?.toString('hex')).toBe(expected.toString('hex'));
    }),
    { seed: 1, numRuns: 50 },
  );
});

test.each<[string, Partial<KafkaRecord>, Record<string, string>]>([
  ['a header', { headers: [{ name: 'a', value: null }] }, {}],
  ['a hidden key', { key: hiddenKey('position', Buffer.from('k')) }, {}],
  ['too long a key', { key: Buffer.alloc(1001) }, {}],
  ['too long a value', { value: Buffer.alloc(100_001) }, {}],
  ['more bytes than its topic allows', { value: Buffer.alloc(100) }, { [MESSAGE_BYTES_MAX]: '100' }],
  ['a record without a time', { timestamp: -1 }, {}],
  ['too early a time', { timestamp: NOW_MS - 11 }, { [TIMESTAMP_BEFORE_MS_MAX]: '10' }],
  ['too late a time', { timestamp: NOW_MS + 11 }, { [TIMESTAMP_AFTER_MS_MAX]: '10' }],
  ['times that its topic replaces', {}, { 'message.timestamp.type': 'LogAppendTime' }],
])('a batch with %s is not plain', (_name, record, configs) => {
  const batch = batchOf([{}, record]);
  expect(plainBatch(batch, batch.payload, rulesOf(configs), SESSION)).toBeNull();
});
