import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asGroupId, asLogTime, asOffset, asTerm } from '#kernel';
import { readBatches, recordsOf } from '#kafka';
import { USER_HEADER, decodeRecords, encodeBatch, stampBatch, type RecordInput } from '#wire';
import { fetchedBatches } from './fetched-batches.js';
import { toKafka } from './records.js';

const CREATE_TIME = 1_700_000_000_000;

const bytes = fc
  .tuple(fc.oneof(fc.nat(12), fc.constantFrom(56, 63, 64, 256, 512, 513, 9000, 20_000)), fc.string({ minLength: 1 }))
  .map(([length, text]) => Buffer.alloc(length, text));
const header = fc.oneof(
  fc.record({ name: fc.constantFrom('a', 'größe', '', 'tideline-usex', USER_HEADER), value: bytes }),
  fc.constant({ name: 'tideline-null-headers', value: Buffer.from('0') }),
);
const record: fc.Arbitrary<RecordInput> = fc.record(
  {
    key: bytes,
    value: bytes,
    headers: fc.array(header, { maxLength: 3 }),
    timestamp: fc.oneof(
      fc.nat(),
      fc.constantFrom(-1, 0, 63, 64, 8191, 8192).map((ms) => CREATE_TIME + ms),
      fc.integer({ min: CREATE_TIME - 100, max: CREATE_TIME + 100 }),
    ),
  },
  { requiredKeys: [] },
);
const anyRecord = fc.oneof(
  { arbitrary: record, weight: 4 },
  { arbitrary: record.map((plain) => ({ ...plain, ttlMs: 5000, type: 'placed' })), weight: 1 },
);

const stamped = (batches: readonly (readonly RecordInput[])[]): Buffer[] => {
  let firstOffset = asOffset(1);
  return batches.map((records, i) => {
    const batch = encodeBatch(records, { createTime: CREATE_TIME });
    stampBatch(batch, { firstOffset, term: asTerm(1), logTime: asLogTime(CREATE_TIME + i), group: asGroupId(1) });
    firstOffset = asOffset(firstOffset + records.length + (i % 2));
    return batch;
  });
};

test('a page is converted to the records that toKafka gives one by one', async () => {
  const pages = fc.array(fc.array(anyRecord, { minLength: 1, maxLength: 8 }), { maxLength: 4 });
  await fc.assert(
    fc.property(pages, fc.nat(6), fc.boolean(), async (given, from, isAppendTime) => {
      const batches = stamped(given);
      const converted = fetchedBatches(Buffer.concat(batches), asOffset(from), { isAppendTime });
      const read = [...readBatches(Buffer.concat(converted.map((batch) => batch.bytes)))];
      expect(read.map(({ baseOffset, lastOffset }) => [baseOffset, lastOffset])).toEqual(
        converted.map(({ firstOffset, lastOffset }) => [firstOffset, lastOffset]),
      );
      const expected = batches
        .flatMap((batch) => decodeRecords(batch))
        .filter(({ offset }) => offset >= from)
        .map((each) => toKafka(isAppendTime ? { ...each, timestamp: each.logTime } : each));
      const records = (await Promise.all(read.map((batch) => recordsOf(batch)))).flat();
      // Comparing as text is a hundred times quicker than comparing buffers deeply.
      const textOf = ({ offset, timestamp, key, value, headers }: (typeof records)[number]): unknown => [
        [offset, timestamp, key?.toString('latin1'), value?.toString('latin1')],
        headers.map(({ name, value: text }) => [name, text?.toString('latin1')]),
      ];
      expect(records.map(textOf)).toEqual(expected.map(textOf));
    }),
    { seed: 1, numRuns: 100 },
  );
});

test('a page of records that grow to several times their size is converted whole', async () => {
  const [page] = stamped([Array.from({ length: 40_000 }, () => ({}))]);
  const converted = fetchedBatches(page, asOffset(1), { isAppendTime: false });
  const read = [...readBatches(Buffer.concat(converted.map((batch) => batch.bytes)))];
  expect(read.map(({ count }) => count)).toEqual([16_384, 16_384, 7232]);
  expect((await recordsOf(read[0])).every(({ offset }, i) => offset === i + 1)).toBe(true);
});
