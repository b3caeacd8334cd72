import { expect, test } from '@jest/globals';
import { withNullAt } from './null-member.js';

test.each([
  ['{"2":1.10,"1":9007199254740993, "a":"x" }', 'a', '{"2":1.10,"1":9007199254740993, "a":null}'],
  [
    '{"b":{"a":1},"c":["a",{"a":2}],"a":7,"d":"\\"a\\":,}"}',
    'a',
    '{"b":{"a":1},"c":["a",{"a":2}],"a":null,"d":"\\"a\\":,}"}',
  ],
  ['{"\\u0061":1,"a":2}', 'a', '{"\\u0061":1,"a":null}'],
  ['{"a": {"b":"x","c":1e400},"b":"x"}', 'a.b', '{"a": {"b":null,"c":1e400},"b":"x"}'],
  ['{"a.b":"x","a":{"b":"y"}}', 'a.b', '{"a.b":null,"a":{"b":"y"}}'],
  ['{"c":1}', 'a.b', '{"c":1,"a":{"b":null}}'],
  [' { } ', '__proto__', ' { "__proto__":null} '],
  ['["a"]', 'a', '["a"]'],
])('in %s, only the field %s becomes null', (text, field, expected) => {
  expect(withNullAt(text, field)).toBe(expected);
});
