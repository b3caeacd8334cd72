import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { KafkaCommandLog } from '#kafka-log';
import { asOffset, systemClock, systemScheduler } from '#kernel';
import { batchIsControl, decodeRecords, forEachBatch } from '#wire';
import { commandLogConformance } from '../../../libs/command-log/src/testing/command-log.conformance.js';
import { createAnew } from '../../../libs/kafka-log/src/testing/index.js';
import { reservePorts, type ReservedPorts } from '../../support/free-ports.js';
import { KafkaBrokers, hasKafkaBroker } from '../../support/kafka-brokers.js';

const FETCH = { maxBytes: 1024 * 1024, maxWaitMs: 0 };

if (hasKafkaBroker) {
  let ports: ReservedPorts;
  let brokers: KafkaBrokers;
  let address: { readonly host: string; readonly port: number };

  beforeAll(async () => {
    ports = await reservePorts(1);
    brokers = await KafkaBrokers.start(ports.basePort);
    address = { host: '127.0.0.1', port: ports.basePort };
  });
  afterAll(async () => {
    await brokers.remove();
    ports.release();
  });

  /** Retention is off, since the suite's records are from 1970 and Kafka deletes by record timestamp. */
  const create = (): Promise<void> => createAnew(address, 'orders', 2, { 'retention.ms': '-1' });
  const open = (topics: readonly string[], overrides: object = {}): KafkaCommandLog =>
    new KafkaCommandLog({
      access: { seeds: [address], tls: null, sasl: null, ...overrides },
      topics,
      isWritable: true,
      clock: systemClock,
      scheduler: systemScheduler,
    });

  describe('a real broker', () => {
    commandLogConformance('KafkaCommandLog', async () => {
      await create();
      const log = open(['orders', 'nowhere']);
      return { log, close: () => log.close() };
    });

    test('yields the same state as a Java consumer for aborted transactions, in every codec', async () => {
      await create();
      const printed = await brokers.tool(['test/e2e/kafka-topics/FoldTransactions.java', brokers.addresses, 'orders']);
      const expected = printed
        .split('\n')
        .filter((line) => line !== '')
        .map((line) => line.split('\t'));
      const log = open(['orders']);
      const entries = new Map<string, string>();
      for (const partition of [0, 1]) {
        const { offset: end } = await log.barrier({ topic: 'orders', partition });
        for (let from = asOffset(1); from <= end;) {
          const { batches, nextOffset } = await log.fetch({ topic: 'orders', partition }, from, FETCH);
          forEachBatch(batches, (at) => {
            if (batchIsControl(batches, at)) return;
            for (const { key, value } of decodeRecords(batches, at)) {
              if (value === null) entries.delete(String(key));
              else entries.set(String(key), String(value));
            }
          });
          from = nextOffset;
        }
      }
      await log.close();
      expect(expected.length).toBeGreaterThan(100);
      expect(Object.fromEntries(entries)).toEqual(Object.fromEntries(expected));
    });

    test.each(['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const)('authenticates with %s', async (mechanism) => {
      const sasl = { mechanism, username: 'tide', password: 'line' };
      const seeds = [{ ...address, port: address.port + 20 }];
      const log = open(['orders'], { seeds, sasl });
      expect(await log.topic('orders')).toMatchObject({ partitions: 2 });
      await log.close();
      const stranger = open(['orders'], { seeds, sasl: { ...sasl, password: 'wrong' } });
      await expect(stranger.topic('orders')).rejects.toMatchObject({ code: 'not-ready' });
      expect(stranger.problems[0]).toMatch(/refuses user tide/);
      await stranger.close();
    });
  });
} else test.skip('a real Kafka needs Java, and its libraries in the local Maven repository', () => undefined);
