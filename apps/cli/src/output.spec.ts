import { expect, test } from '@jest/globals';
import { encodeOp } from '#client/internal';
import { asLogTime, asOffset } from '#kernel';
import { recordLine } from './output.js';

const record = {
  partition: 1,
  offset: asOffset(7),
  timestamp: 0,
  logTime: asLogTime(0),
  key: null,
  type: undefined,
  ttlMs: undefined,
  op: undefined,
};
const start = '{"partition":1,"offset":7,"timestamp":"1970-01-01T00:00:00.000Z","logTime":0,"key":null,';

test.each([
  ['application/json', '{"a":[1]}', '"value":{"a":[1]},'],
  ['application/json', '\n{"a":\r\n 12345678901234567890}\n', '"value": {"a":  12345678901234567890} ,'],
  ['application/vnd.order+json; charset=utf-8', '5', '"value":5,'],
  ['application/json', '{"a":', '"value":"{\\"a\\":","valueBase64":"eyJhIjo=",'],
  ['text/plain', '{"a":1}', '"value":"{\\"a\\":1}",'],
  [null, '{"a":1}', '"value":"{\\"a\\":1}"}'],
  [null, Buffer.from([255, 0]), '"valueBase64":"/wA="}'],
  [null, null, '"value":null}'],
])('a value of type %s is printed on one line as REST shows it: %s', (contentType, value, shown) => {
  const headers = contentType === null ? [] : [{ name: 'Content-Type', value: Buffer.from(contentType) }];
  const line = recordLine({ ...record, value: value === null ? null : Buffer.from(value), headers });
  const typed = contentType === null ? '' : `"headers":{"Content-Type":"${contentType}"}}`;
  expect(line).toBe(start + shown + typed);
});

test('a printed record shows its headers, its user and its command', () => {
  const headers = [
    { name: 'tideline-user', value: Buffer.from('ada') },
    { name: 'trace', value: Buffer.from([255]) },
  ];
  const line = recordLine({ ...record, value: null, headers, op: encodeOp('incrby', [Buffer.from('5')]) });
  expect(JSON.parse(line)).toMatchObject({
    value: null,
    user: 'ada',
    headers: { 'tideline-user': 'ada', trace: { base64: '/w==' } },
    op: { name: 'incrby', args: ['5'] },
  });
});

test('terminal control characters are escaped, and the line parses to the same JSON', () => {
  const text = '\u001b[31m\u009b2J\u202eabc\u0007';
  const [key, value] = [Buffer.from(text), Buffer.from(JSON.stringify({ text: '\u009b2J' }))];
  const headers = [{ name: 'content-type', value: Buffer.from('application/json') }];
  const line = recordLine({ ...record, key, value, headers });
  expect(line).toMatch(/^[\x20-\x7e]+$/);
  expect(JSON.parse(line)).toMatchObject({ key: text, value: { text: '\u009b2J' } });
});
