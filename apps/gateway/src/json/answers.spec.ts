import { expect, test } from '@jest/globals';
import { asLogTime, asOffset } from '#kernel';
import { pageToJson } from './answers.js';

test('serializing a long page yields to the event loop', async () => {
  const records = Array.from({ length: 1000 }, (_, i) => ({
    offset: asOffset(i + 1),
    timestamp: 1,
    logTime: asLogTime(1),
    key: Buffer.from(`key ${i}`),
    value: Buffer.from('x'.repeat(1000)),
    headers: [],
  }));
  const page = { records, nextOffset: asOffset(1001), commitOffset: asOffset(1000), logStartOffset: asOffset(1) };
  let turns = 0;
  const countTurn = (): void => {
    turns++;
    next = setImmediate(countTurn);
  };
  let next = setImmediate(countTurn);
  const text = await pageToJson(page as never, 3, { isJson: () => true } as never);
  clearImmediate(next);
  expect(turns).toBeGreaterThanOrEqual(8);
  const json = JSON.parse(text) as { records: object[] };
  expect(json.records).toHaveLength(1000);
  expect(json.records[999]).toMatchObject({ partition: 3, offset: 1000, key: 'key 999' });
});
