import { expect, test } from '@jest/globals';
import { meetsConditions, parseConditions, textOfConditions } from './member-conditions.js';

const VALUE = '{"id":12345678901234567891,"first name":"Ann","a.b":1,"a":{"b":2},"größe":3,"list":[5,6]}';

test.each([
  ['id>12345678901234567890', true],
  ['id<=12345678901234567890', false],
  ['id>=12345678901234567891 id<12345678901234567892', true],
  ['"first name"=Ann', true],
  ['"a.b"=1 a.b=2 a."b"=2', true],
  ['"a.b"=2', false],
  ['größe>2', true],
  ['list.1>5', true],
  ['list.length>1', true],
  ['missing>0', false],
  ['missing!=0', true],
])('the conditions %s are %s of a value, which has the text that a search looks for first', (line, isMet) => {
  const conditions = parseConditions(line);
  expect(meetsConditions(Buffer.from(VALUE), conditions)).toBe(isMet);
  if (isMet) expect(VALUE).toContain(textOfConditions(conditions) ?? '');
});

test.each(['qty', 'qty>', '=1', 'a..b=1', 'a"b"=1'])('%s is no condition', (line) => {
  expect(() => parseConditions(line)).toThrow('where is a list of conditions');
});
