import { expect, test } from '@jest/globals';
import { asGroupId, asLogTime, asOffset, asTerm } from '#kernel';
import { encodeBookmarkedBatch } from './bookmark.js';
import { LogTies } from './log-ties.js';
import { batchLastOffset, encodeBatch, stampBatch } from './record-batch-v1.js';
import { LACKING_RANK, POSTGRES_WRITER, UNSEALED_RANK, encodeFirstCopy, encodeSeal } from './seals.js';
import { SampleProducer, roundMarker, sampleRound } from './testing/transaction-samples.js';
import { batchMarker } from './transaction-batches.js';

const RECORD = { value: Buffer.from('x') };
const need = (offset: number, partitionKey = 7) => ({ partitionKey, offset });

/** A log whose view applies each batch at once. */
const follow = (offset = 0, notes?: Map<string, Buffer>) => {
  const ties = new LogTies(offset, notes);
  const ranks: string[] = [];
  ties.listeners.add(({ rank, isForTwins }) => ranks.push(`${isForTwins ? 'twins ' : ''}${rank}`));
  const next = ties.reader();
  const apply = (...batches: Buffer[]) => {
    for (const batch of batches) {
      const place = { firstOffset: asOffset(offset + 1), term: asTerm(1), group: asGroupId(1) };
      stampBatch(batch, { ...place, logTime: asLogTime(1) });
      ties.read(batch, { isFiltered: false });
      ties.advance(offset);
      ties.advance((offset = batchLastOffset(batch)));
    }
    return next();
  };
  const restart = ({ isChild = false, skipped = 0 } = {}) => {
    const written = new Map<string, Buffer>();
    ties.writeTo(written, { isChild });
    return follow(offset + skipped, written);
  };
  return { apply, restart, ranks };
};

test('a marker without needs has the bytes of 0.5.0, and one with needs only adds to them', () => {
  const [plain, longer] = [roundMarker('commit', 1), roundMarker('commit', 1, [need(300, 2 ** 40)])];
  expect(batchMarker(plain)).not.toHaveProperty('needs');
  expect(batchMarker(longer)).toEqual({ ...batchMarker(plain), needs: [need(300, 2 ** 40)] });
  expect(longer.subarray(72, plain.length)).toEqual(plain.subarray(72));
});

test('a round is open until its own marker, and a reader gets each need once', () => {
  const { apply } = follow();
  expect(apply(sampleRound(1, ['a']))).toEqual({ state: 'within', needs: [] });
  expect(apply(roundMarker('commit', 1, [need(5), need(6, 8)]))).toEqual({
    state: 'between',
    needs: [need(5), need(6, 8)],
  });
  expect(apply(sampleRound(2, ['b']), roundMarker('commit', 1, [need(5)]))).toEqual({ state: 'within', needs: [] });
  expect(apply(roundMarker('commit', 2, [need(9), need(6, 8)]))).toEqual({ state: 'between', needs: [need(9)] });
});

test('two logs with different rounds both have their highest rank where the rounds pass 64', () => {
  const ranksOf = (numbers: number[]) => {
    const { apply, ranks } = follow();
    for (const number of numbers) apply(sampleRound(number, ['a']), roundMarker('commit', number));
    return ranks.slice(1);
  };
  expect(ranksOf([61, 62, 63, 64, 65])).toEqual(['2', '1', '7', '1']);
  expect(ranksOf([50, 59, 70, 71])).toEqual(['4', '7', '1']);
});

test('plain batches have a boundary for twins after each 256 offsets', () => {
  const { apply, ranks } = follow();
  for (let n = 0; n < 11; n++)
    apply(
      encodeBatch(
        Array.from({ length: 100 }, () => RECORD),
        { createTime: 1 },
      ),
    );
  expect(ranks).toEqual(['twins 1', 'twins 2', 'twins 1', 'twins 3']);
});

test('records with the id of a transactional producer, but without a begin marker, hold nothing', () => {
  expect(follow().apply(new SampleProducer(1).batch('a')).state).toBe('between');
});

test('only the flag in the bookmark unseals a partition, so the logs of 0.5.0 hold nothing', () => {
  const { apply } = follow();
  const to = (rank: number) => ({ sequence: 2, time: 1, rank });
  const batchAt = (rank: number) => encodeBookmarkedBatch([RECORD], POSTGRES_WRITER, to(rank));
  expect(apply(batchAt(11)).state).toBe('between');
  expect(apply(encodeFirstCopy(to(UNSEALED_RANK)), batchAt(UNSEALED_RANK + 12)).state).toBe('first-copy');
  expect(apply(encodeSeal([need(3)], to(12)))).toEqual({ state: 'between', needs: [need(3)] });
  expect(apply(batchAt(UNSEALED_RANK + 14)).state).toBe('unsealed');
});

test('a seal says whether the topic lacks rows, until the next seal and across a snapshot', () => {
  const { apply, restart } = follow();
  const sealAt = (rank: number) => encodeSeal([], { sequence: 2, time: 1, rank });
  expect(apply(sealAt(LACKING_RANK + 12))).toEqual({ state: 'between', needs: [], lacksRows: true });
  const restarted = restart();
  expect(restarted.apply().lacksRows).toBe(true);
  expect(restarted.apply(sealAt(14))).toEqual({ state: 'between', needs: [] });
});

test('a snapshot keeps the needs, and keeps what is open only for its own offset and partition', () => {
  const { apply, restart } = follow();
  const producer = new SampleProducer(1);
  apply(sampleRound(1, ['a']), roundMarker('commit', 1, [need(5)]), producer.begin(), sampleRound(2, ['b']));
  const restarted = restart();
  expect(restarted.apply()).toEqual({ state: 'within', needs: [need(5)] });
  expect(restarted.apply(roundMarker('commit', 2), producer.batch('c')).state).toBe('within-kafka');
  for (const other of [restart({ isChild: true }), restart({ skipped: 1 })])
    expect(other.apply()).toEqual({ state: 'between', needs: [need(5)] });
});
