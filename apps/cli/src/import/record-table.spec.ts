import { expect, test } from '@jest/globals';
import { asLogTime, asOffset } from '#kernel';
import type { TailRecord } from '#client';
import { RECORD_TABLE_HEAD, recordRow } from './record-table.js';
import { RecordReader } from './record-reader.js';
import { RowReader } from './row-reader.js';

const record = (given: Partial<TailRecord>): TailRecord => ({
  partition: 0,
  offset: asOffset(1),
  timestamp: 5,
  logTime: asLogTime(5),
  key: null,
  value: null,
  headers: [],
  ttlMs: undefined,
  type: undefined,
  op: undefined,
  ...given,
});

test('an exported CSV table has no cell that a spreadsheet reads as a formula, and imports as the same records', () => {
  const texts = ['=1+1', '+1', '-1', '@x', '\tx', '\rx', "'x", '', ' =1', 'a"b', 'a;b', '"', 'a\nb', '007', '１'];
  const records = [
    ...texts.map((text) => record({ key: Buffer.from(text || 'k'), value: Buffer.from(text), type: text || 't' })),
    record({ key: Buffer.from('gone') }),
    record({ key: Buffer.from([255]), value: Buffer.from([254]), ttlMs: 9 }),
    record({
      value: Buffer.from('{"n":12345678901234567890}'),
      headers: [{ name: 'content-type', value: Buffer.from('application/json') }],
    }),
  ];
  const table = RECORD_TABLE_HEAD.slice(1) + records.map(recordRow).join('');
  expect(table).not.toMatch(/(^|[,\n]"?)(?:[=+\-@\t]|\r(?!\n))/);
  const rows = new RowReader(null);
  const reader = new RecordReader({ shape: null });
  const found = [...rows.push(table), ...rows.end()].map((row) => reader.recordOf(row));
  const bytes = (given: unknown): Buffer | null =>
    given === undefined || given === null ? null : Buffer.from(given as string);
  expect(found.map(({ key, value, type, ttlMs }) => ({ key: bytes(key), value: bytes(value), type, ttlMs }))).toEqual(
    records.map(({ key, value, type, ttlMs }) => ({ key, value, type, ttlMs })),
  );
  expect(found.at(-1)?.headers).toEqual({ 'content-type': ['application/json'] });
});
