import { describe, expect, test } from '@jest/globals';
import { asLogTime } from '#kernel';
import { RecordCursor, encodeBatch, type RecordInput } from '#wire';
import { JSON_HEADER, eventOf, type ViewEvent } from './view-event.js';

const eventsOf = (...records: RecordInput[]): ViewEvent[] => {
  const cursor = new RecordCursor().reset(encodeBatch(records, { createTime: 7 }));
  const events: ViewEvent[] = [];
  while (cursor.next()) events.push(eventOf(cursor, 3, asLogTime(9)) as ViewEvent);
  // No event may refer to its batch.
  cursor.bytes.fill(0);
  return events;
};

const TRACE = { name: 'trace', value: Buffer.from('1') };

describe.each([
  { form: 'no header', headers: [], isJson: false },
  { form: 'only the content type', headers: [JSON_HEADER], isJson: true },
  { form: 'a further header', headers: [JSON_HEADER, TRACE], isJson: true },
])("a projection's event with $form", ({ headers, isJson }) => {
  const recordOf = (text: string): RecordInput => ({ key: Buffer.of(0xff), value: Buffer.from(text), headers });

  test('rounds a long whole number and replaces the invalid bytes of its key, unlike that of a stream', () => {
    const record = recordOf('[9007199254740993]');
    expect(eventsOf(record)).toMatchObject([
      { key: '\ufffd', keyBytes: record.key, value: [2 ** 53], bytes: record.value },
    ]);
  });

  test('has a scalar, and fails for bad JSON, only by its content type', () => {
    const [scalar, bad] = eventsOf(recordOf('7'), recordOf('{"a"'));
    expect(scalar.value).toEqual(isJson ? 7 : Buffer.from('7'));
    expect(bad).toEqual(
      isJson ? expect.stringContaining('is not JSON') : expect.objectContaining({ value: Buffer.from('{"a"') }),
    );
  });

  test('has headers of its own, which a method may change', () => {
    const [first, second] = eventsOf(recordOf('{}'), recordOf('{}'));
    Object.assign(first.headers, { seen: 'yes' });
    expect(Object.entries(second.headers)).toEqual(headers.map(({ name, value }) => [name, String(value)]));
    expect(Object.getPrototypeOf(second.headers)).toBeNull();
  });
});

test('each event has its own type, however similar that of the event before is', () => {
  const types = ['paid', 'paid', 'pair', undefined, 'pai', 'Ã©', 'é'];
  const events = eventsOf(...types.map((type) => ({ key: Buffer.from('k'), value: Buffer.from('{}'), type })));
  expect(events.map(({ type }) => type ?? undefined)).toEqual(types);
});
