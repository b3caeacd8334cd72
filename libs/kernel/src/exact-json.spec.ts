import { expect, test } from '@jest/globals';
import { exactJson, exactText } from './exact-json.js';

test.each(['12345678901234567890', '1.50', '0.0000001', '1E3', '-0', '-2', '"12345678901234567890 \\" 1.0"'])(
  'the JSON text %s is written as it was read',
  (text) => {
    expect(exactText(exactJson(`{"a":[${text}]}`))).toBe(`{"a":[${text}]}`);
  },
);

test('text that begins with the mark of exact numbers stays text', () => {
  const text = '{"\uf8ff1":["\uf8ff phone","\\"\uf8ff1"]}';
  expect(exactText(exactJson(text))).toBe(text);
});
