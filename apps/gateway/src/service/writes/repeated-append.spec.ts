import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { RECORD_BYTES_MAX, THIS_PROGRAM } from '#kernel';
import { flaggedCommand } from '#maps';
import { encodeIdempotentBatch, encodeOp, type RecordInput } from '#wire';
import { MemoryCommandLog } from '../../../../../libs/command-log/src/testing/index.js';
import { appendRepeated, appendRepeatedBatch } from './repeated-append.js';

let log: MemoryCommandLog;
beforeAll(() => void (log = new MemoryCommandLog({ topics: [{ name: 'default' }] })));
afterAll(() => log.close());

const LIMIT = 5000;
const append = (batch: Buffer) => log.append({ topic: 'default', partition: 0 }, batch);

const recordsOf = (by: string, level: number, limit = LIMIT): RecordInput[] => {
  const op = encodeOp('append', [Buffer.from(by)]);
  const plain = { key: Buffer.from('k'), value: Buffer.from('v'), timestamp: 7, ttlMs: 5, type: 'paid' };
  return [plain, { key: Buffer.from('n'), op: flaggedCommand(op, level, limit) }];
};

describe.each([
  [
    'a batch',
    (records: RecordInput[], key: string) => appendRepeatedBatch(encodeIdempotentBatch(records, key, 1), LIMIT, append),
  ],
  [
    'records',
    (records: RecordInput[], key: string) =>
      appendRepeated(records, LIMIT, (sent) => append(encodeIdempotentBatch(sent, key, 1))),
  ],
])('a retry of %s', (name, send) => {
  const levels = Array.from({ length: THIS_PROGRAM.level }, (_, i) => i + 1);
  test.each(levels)('gets the first answer of level %i with the flags of any level', async (first) => {
    const key = `${name} ${first}`;
    const { firstOffset } = await send(recordsOf('5', first), key);
    for (const level of levels) {
      expect(await send(recordsOf('5', level), key)).toMatchObject({ firstOffset, duplicate: true });
      await expect(send(recordsOf('6', level), key)).rejects.toMatchObject({ code: 'idempotency-conflict' });
    }
  });

  test('gets the first answer after the limit on records was changed from its default', async () => {
    const { firstOffset } = await send(recordsOf('5', THIS_PROGRAM.level, RECORD_BYTES_MAX), name);
    expect(await send(recordsOf('5', THIS_PROGRAM.level), name)).toMatchObject({ firstOffset, duplicate: true });
  });
});
