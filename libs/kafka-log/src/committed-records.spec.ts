import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { writeBatch } from '#kafka';
import { asOffset, systemClock } from '#kernel';
import { batchIsControl, batchLastOffset, batchLength, checkBatch, decodeRecords, forEachBatch } from '#wire';
import { CommittedRecords } from './committed-records.js';
import { Documents } from './schemas/documents.js';
import { SchemaRegistry, type SchemaWithImports } from './schemas/schema-registry.js';
import { TopicFindings } from './topic-findings.js';

const newCommittedRecords = (registry: SchemaRegistry | null = null): CommittedRecords => {
  const findings = new TopicFindings('rows', { findingsChanged: () => undefined, report: () => undefined });
  const documents = new Documents({ topic: 'rows', registry, clock: systemClock, findings });
  return new CommittedRecords(systemClock, { leaders: [1], findings, documents, settings: { retentionMs: null } }, 0);
};

const ABORT = Buffer.from([0, 0, 0, 0]);
const COMMIT = Buffer.from([0, 0, 0, 1]);

const batch = (offset: number, value: string, producerId = -1): Buffer =>
  writeBatch({
    records: [{ offset, timestamp: offset, key: Buffer.from('k'), value: Buffer.from(value), headers: [] }],
    producerId,
    isTransactional: producerId >= 0,
  });
const marker = (offset: number, key: Buffer, producerId: number): Buffer =>
  writeBatch({
    records: [{ offset, timestamp: offset, key, value: Buffer.alloc(6), headers: [] }],
    producerId,
    isTransactional: true,
    isControl: true,
  });

const take = async (records: Buffer, abortedTransactions: { producerId: number; firstOffset: number }[]) => {
  const committed = newCommittedRecords();
  const { batches, nextOffset } = await committed.take({ records, abortedTransactions }, asOffset(1));
  const values: string[] = [];
  let last = 0;
  forEachBatch(batches, (at) => {
    last = batchLastOffset(batches, at);
    if (!batchIsControl(batches, at)) values.push(...decodeRecords(batches, at).map(({ value }) => String(value)));
  });
  return { values, last, nextOffset };
};

test('a decoded value has a header that names the branch of a union which its JSON hides', async () => {
  class OneSchema extends SchemaRegistry {
    override async find(): Promise<SchemaWithImports> {
      return { schema: { schema: '["string","bytes"]' }, imports: [], missing: [] };
    }
  }
  const committed = newCommittedRecords(new OneSchema({ urls: [], login: null, tls: {} }));
  const records = batch(0, '\0\0\0\0\x01\x02\x04ab');
  const { batches } = await committed.take({ records, abortedTransactions: [] }, asOffset(1));
  const [{ value, headers }] = decodeRecords(batches, 0);
  const header = headers.find(({ name }) => name === 'tideline-avro-branches');
  expect([String(value), String(header?.value)]).toEqual(['"YWI="', expect.stringMatching(/^{"":"bytes \w+"}$/)]);
});

test('records of aborted transactions are dropped, those of the same producer before and after are not', async () => {
  const log = Buffer.concat([
    batch(0, 'committed', 7),
    marker(1, COMMIT, 7),
    batch(2, 'aborted', 7),
    batch(3, 'plain'),
    batch(4, 'of another', 8),
    marker(5, ABORT, 7),
    batch(6, 'committed again', 7),
    marker(7, COMMIT, 7),
    marker(8, COMMIT, 8),
  ]);
  const { values, last, nextOffset } = await take(log, [{ producerId: 7, firstOffset: 2 }]);
  expect(values).toEqual(['committed', 'plain', 'of another', 'committed again']);
  // A view reaches the end of the log, although the last offsets hold only markers.
  expect([last, nextOffset]).toEqual([9, 10]);
});

test('a batch that is damaged is an error and not a gap', async () => {
  const log = batch(0, 'value');
  log[log.length - 1] ^= 1;
  await expect(take(log, [])).rejects.toMatchObject({ code: 'bad-request' });
});

test('every record keeps its key, value, headers and timestamp, also when some are absent', async () => {
  const bytes = fc.uint8Array({ maxLength: 1_500 }).map((value) => Buffer.from(value));
  const arbitraryRecord = fc.record({
    gap: fc.nat(2),
    timestamp: fc.integer({ min: -1, max: 1_000 }),
    key: fc.option(bytes),
    value: fc.option(bytes),
    headers: fc.array(fc.record({ name: fc.string({ minLength: 1, maxLength: 5 }), value: bytes }), { maxLength: 2 }),
  });
  await fc.assert(
    fc.property(fc.array(arbitraryRecord, { minLength: 1, maxLength: 20 }), async (list) => {
      let next = 0;
      const records = list.map(({ gap, ...record }) => ({ ...record, offset: (next += gap + 1) }));
      const committed = newCommittedRecords();
      const log = { records: writeBatch({ records }), abortedTransactions: null };
      const { batches } = await committed.take(log, asOffset(1));
      const read: object[] = [];
      forEachBatch(batches, (at) => {
        checkBatch(batches.subarray(at, at + batchLength(batches, at)));
        for (const { offset, timestamp, key, value, headers } of decodeRecords(batches, at))
          read.push({ offset: offset - 1, timestamp, key, value, headers });
      });
      // A record without a time has 0, whatever the others of its batch have.
      const withTime = records.map((record) => ({
        ...record,
        timestamp: Math.max(0, record.timestamp),
      }));
      expect(read).toEqual(withTime);
    }),
  );
});

test('a timestamp ahead of the clock moves log time only to the clock, and one in nanoseconds stays readable', async () => {
  const times = [Date.now() + 3_000_000, 1.7e18];
  const records = times.map((timestamp, offset) =>
    writeBatch({ records: [{ offset, timestamp, key: null, value: null, headers: [] }] }),
  );
  const { batches } = await newCommittedRecords().take(
    { records: Buffer.concat(records), abortedTransactions: null },
    asOffset(1),
  );
  const read: number[] = [];
  forEachBatch(batches, (at) => {
    const [{ timestamp, logTime }] = decodeRecords(batches, at);
    expect(logTime).toBeLessThanOrEqual(Date.now());
    read.push(timestamp);
  });
  expect(read).toEqual([times[0], Date.parse('9999-12-31T23:59:59.999Z')]);
});
