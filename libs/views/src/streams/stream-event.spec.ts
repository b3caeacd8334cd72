import { expect, test } from '@jest/globals';
import { asLogTime } from '#kernel';
import { RecordCursor, encodeBatch, type RecordInput } from '#wire';
import { JSON_HEADER } from '../projection/view-event.js';
import { streamEventOf } from './stream-event.js';

const eventOf = (record: RecordInput) => {
  const cursor = new RecordCursor().reset(encodeBatch([record], { createTime: 7 }));
  cursor.next();
  return streamEventOf(cursor, 3, asLogTime(9));
};

test('a further header changes nothing else in the event of a record', () => {
  const trace = { name: 'trace', value: Buffer.from('1') };
  const texts = ['{"a":[1,"é\ufffd"]}', '7', '"text"', 'null', 'text', '', '{"__proto__":1}', '[12345678901234567891]'];
  const values = [...texts.map((text) => Buffer.from(text)), Buffer.from([0x22, 0xff, 0x22]), null];
  const lookalike = { name: JSON_HEADER.name, value: Buffer.from('application/cbor') };
  for (const key of [Buffer.from('k'), Buffer.from([0xff]), null])
    for (const value of key === null ? values.slice(0, -1) : values)
      for (const headers of [[], [JSON_HEADER], [lookalike]]) {
        const record = { key, value, type: 'clicked', ttlMs: 5 };
        const [usual, other] = [headers, [...headers, trace]].map((each) => eventOf({ ...record, headers: each }));
        const recordHeaders = [...headers.map(({ name, value: bytes }) => ({ name, value: bytes })), trace];
        expect(other).toEqual(
          typeof usual === 'string' ? usual : { ...usual, headers: { ...usual.headers, trace: '1' }, recordHeaders },
        );
      }
});

test('a whole number that a double would change keeps its digits, wherever it stands in the text', () => {
  for (let length = 0; length < 40; length++) {
    const value = Buffer.from(`["${'1'.repeat(length % 16)}",${' '.repeat(length)}9007199254740993]`);
    expect(eventOf({ value })).toMatchObject({ value: [expect.any(String), '9007199254740993'] });
  }
  expect(eventOf({ value: Buffer.from('9007199254740993') })).toMatchObject({ value: '9007199254740993' });
});
