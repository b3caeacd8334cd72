import { expect, test } from '@jest/globals';
import { asGroupId, asLogTime, asOffset, asTerm } from '#kernel';
import { encodeBatch, stampBatch } from '#wire';
import type { OutcomeLog } from '../records/outcome-log.js';
import { BackwardScan } from './backward-scan.js';

const ANY = { bytes: null, wants: () => true };

/** A scan of a log with one record, at offset 1. The nearest replica lacks it, and the leader has it if `isAtLeader`. */
const scanOf = (isAtLeader: boolean): BackwardScan => {
  const batch = encodeBatch([{ value: Buffer.from('latest') }], { createTime: 0 });
  stampBatch(batch, { firstOffset: asOffset(1), term: asTerm(1), logTime: asLogTime(1), group: asGroupId(1) });
  const fetch: OutcomeLog['fetch'] = async (_target, _from, { prefersLeader = false }) => {
    const end = Number(prefersLeader && isAtLeader);
    const batches = end === 1 ? batch : Buffer.alloc(0);
    return { batches, nextOffset: asOffset(end + 1), commitOffset: asOffset(end), logStartOffset: asOffset(1) };
  };
  return new BackwardScan({ fetch }, { topic: 'orders', partition: 0 }, asOffset(1), asOffset(2));
};

test('a scan gets the records that the nearest replica lacks from the leader', async () => {
  expect(await scanOf(true).next(ANY, 1)).toMatchObject([{ offset: 1, value: Buffer.from('latest') }]);
});

test('a scan fails rather than pass over records that no replica gives it', async () => {
  await expect(scanOf(false).next(ANY, 1)).rejects.toMatchObject({ code: 'not-ready' });
});
