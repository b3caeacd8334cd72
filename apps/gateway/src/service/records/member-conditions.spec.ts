import { expect, test } from '@jest/globals';
import { byElements, meetsConditions, parseConditions, textOfConditions } from './member-conditions.js';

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
  ['"first name"^=An "first name"*=nn', true],
  ['"first name"^=nn', false],
  ['"first name"*=an', false],
  ['"first name"~*=aN "first name"~^=a "first name"~=ANN', true],
  ['"first name"~!=ann', false],
  ['größe^=3', false],
  ['missing=zzz or größe=3 a.b=2', true],
  ['missing=zzz OR größe=3 a.b=1', false],
  ['list=5', false],
  ['list!=5', true],
])('the conditions %s are %s of a value, which has the text that a search looks for first', (line, isMet) => {
  const conditions = parseConditions(line);
  expect(meetsConditions(Buffer.from(VALUE), conditions)).toBe(isMet);
  if (isMet) expect(VALUE).toContain(textOfConditions(conditions) ?? '');
});

test.each([
  ['list=5 list=6', true],
  ['list=5 list=7', false],
  ['list!=5', false],
  ['list!=7 missing!=7', true],
  ['list>5 list<7', true],
  ['list>5 list<6', false],
])('compared by elements, the conditions %s are %s of a value', (line, isMet) => {
  expect(meetsConditions(Buffer.from(VALUE), byElements(parseConditions(line)))).toBe(isMet);
});

test.each(['or a=1', 'a=1 or', 'a=1 or or b=1', 'a~>1', 'qty', 'qty>', '=1', 'a..b=1', 'a"b"=1'])(
  '%s is no condition',
  (line) => {
    expect(() => parseConditions(line)).toThrow('where is a list of conditions');
  },
);

test('many conditions on one long text or list are refused, and so are too many and an open quote in a long line', () => {
  const value = Buffer.from(JSON.stringify({ text: 'x'.repeat(1_000_000) }));
  const anyOf = (count: number): string => Array.from({ length: count }, (_, n) => `text*=y${n}`).join(' or ');
  expect(meetsConditions(value, parseConditions(anyOf(200)))).toBe(false);
  expect(() => meetsConditions(value, parseConditions(anyOf(300)))).toThrow('more than 268435456 characters');
  expect(() => parseConditions('a=1 '.repeat(100_001))).toThrow('at most 100000 conditions');
});

test('a quote without an end separates conditions, also in a long line', () => {
  const conditions = parseConditions(`a="x y""${'b=\\"'.repeat(50_000)}`).flat();
  expect([conditions.length, conditions[0].wanted, conditions.at(-1)!.wanted]).toEqual([50_001, 'x y', '\\']);
});
