import { expect, test } from '@jest/globals';
import { asGroupId, asLogTime, asOffset, asTerm } from '#kernel';
import { encodeBatch, packBatch, stampBatch } from '#wire';
import { Subject } from 'rxjs';
import type { TailChunk } from './command-log.js';
import { PageUnpacker, unpackedTail } from './unpacked-reads.js';

const GROUP = asGroupId(1);
const plain = [1, 2, 3].map((offset) => {
  const batch = encodeBatch([{ value: Buffer.alloc(200_000, offset) }], { createTime: 1 });
  stampBatch(batch, { firstOffset: asOffset(offset), term: asTerm(1), logTime: asLogTime(1), group: GROUP });
  return batch;
});
const stored = { batches: Buffer.concat(plain.map(packBatch)), nextOffset: asOffset(4), commitOffset: asOffset(3) };

test('a page ends where its plain batches reach the limit, and the next read takes as much less from the log', () => {
  const unpacker = new PageUnpacker();
  const page = unpacker.unpack(GROUP, { ...stored, logStartOffset: asOffset(1) }, 500_000);
  expect([page.nextOffset, page.wasPacked, page.batches.equals(Buffer.concat(plain.slice(0, 2)))]).toEqual([
    3,
    true,
    true,
  ]);
  expect(unpacker.storedBytesFor(GROUP, 500_000)).toBeLessThan(10_000);
});

test('a tail unpacks no more than its credit allows, keeps the order, and releases a chunk with its last piece', () => {
  const source = new Subject<TailChunk>();
  const got: TailChunk[] = [];
  let released = 0;
  unpackedTail(source, 1).subscribe((chunk) => got.push(chunk));
  source.next({ ...stored, release: () => released++ });
  source.next({ ...stored, batches: plain[0], nextOffset: asOffset(5), release: () => undefined });
  for (const [i, batch] of plain.entries()) {
    expect([got.length, released, got[i].batches.equals(batch)]).toEqual([i + 1, 0, true]);
    got[i].release();
  }
  expect([released, got.map(({ nextOffset }) => nextOffset)]).toEqual([1, [2, 3, 4, 5]]);
});
