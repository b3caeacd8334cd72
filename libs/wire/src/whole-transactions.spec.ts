import { expect, test } from '@jest/globals';
import { asGroupId, asLogTime, asOffset, asTerm } from '#kernel';
import { ALSO, encodeOp } from './op-v1.js';
import {
  ControlKind,
  batchIsContinued,
  batchRecordCount,
  encodeBatch,
  encodeControlBatch,
  stampBatch,
} from './record-batch-v1.js';
import { decodeRecords } from './record-cursor.js';
import { WholeTransactions, batchesOfTransaction, encodeTransaction } from './whole-transactions.js';

const record = (value: string): { value: Buffer } => ({ value: Buffer.from(value) });
const options = { createTime: 0, batchBytesMax: 1 };
const transaction = (...values: string[]): readonly Buffer[] =>
  batchesOfTransaction(encodeTransaction(values.map(record), 'key', options))!;
const batch = (value: string): Buffer => encodeBatch([record(value)], { createTime: 0 });
const NOOP = encodeControlBatch(ControlKind.Noop, Buffer.alloc(0), 0);

/** Returns the batches that are given out for each chunk of a log. */
const takenOf = (...chunks: readonly (readonly Buffer[])[]): string[] => {
  const transactions = new WholeTransactions();
  let offset = 1;
  return chunks.map((batches) => {
    for (const each of batches) {
      stampBatch(each, {
        firstOffset: asOffset(offset++),
        term: asTerm(1),
        logTime: asLogTime(1),
        group: asGroupId(1),
      });
    }
    const taken = transactions.take(Buffer.concat(batches));
    const values: string[] = [];
    for (let at = 0; at < taken.length; at += taken.readUInt32LE(at)) {
      const isControl = taken[at + 6] === 1;
      values.push(isControl ? 'noop' : decodeRecords(taken, at).map(({ value }) => value!.toString())[0]);
    }
    return values.join(' ');
  });
};

test('the batches of a transaction are released only when the last one arrives, across any chunks', () => {
  const [a, b, c] = transaction('a', 'b', 'c');
  expect([a, b, c].map((each) => batchIsContinued(each))).toEqual([true, true, false]);
  expect(takenOf([batch('x'), a, b, c, batch('y')])).toEqual(['x a b c y']);
  expect(takenOf([batch('x'), a], [b], [c, batch('y')])).toEqual(['x', '', 'a b c y']);
  expect(takenOf([a, b], [c, a], [b, c])).toEqual(['', 'a b c', 'a b c']);
});

test('an incomplete transaction is dropped, and the batches after it are kept', () => {
  const [a, b, c] = transaction('a', 'b', 'c');
  expect(takenOf([batch('x'), a, b, NOOP, batch('y')])).toEqual(['x noop y']);
  expect(takenOf([batch('x'), a], [b], [NOOP], [a, b, c])).toEqual(['x', '', 'noop', 'a b c']);
});

test('a command on several keys stays in the batch of the records that name them', () => {
  const also = { key: Buffer.from('k'), op: encodeOp(ALSO, []) };
  const batches = batchesOfTransaction(encodeTransaction([record('a'), also, also, record('b')], 'key', options))!;
  expect(batches.map((each) => batchRecordCount(each))).toEqual([1, 3]);
});

test('batchesOfTransaction returns null unless the bytes are exactly one multi-batch transaction', () => {
  const [a, b] = transaction('a', 'b');
  for (const bytes of [a, Buffer.concat([a, a]), Buffer.concat([b, b]), Buffer.concat([a, b, Buffer.from('x')])])
    expect(batchesOfTransaction(bytes)).toBeNull();
});
