import { expect, test } from '@jest/globals';
import { difference } from './difference';
import { timeOf } from './time-field';
import { parseFilter, unknownFields } from './filter';

const emptyFilter = { key: null, keyPrefix: null, type: null, contains: null, where: null };

test.each([
  ['', {}],
  ['tea rice', { contains: 'tea rice' }],
  ['key:order-1 type:placed', { key: 'order-1', type: 'placed' }],
  ['key:order-*', { keyPrefix: 'order-' }],
  ['key:"two words" "key:x"', { key: 'two words', contains: 'key:x' }],
  ['key:"\\"a\\"\\n\\\\*" "C:\\dir"', { key: '"a"\n\\*', contains: 'C:\\dir' }],
  ['"first name"=Ann größe>1 "a=b"', { where: '"first name"=Ann größe>1', contains: 'a=b' }],
  ['qty>=2 tea to.city="New York"', { contains: 'tea', where: 'qty>=2 to.city="New York"' }],
  ['a^=x b~*=y c~!=z HEAD~1 d~>1', { where: 'a^=x b~*=y c~!=z', contains: 'HEAD~1 d~>1' }],
  ['a=1 OR b=2 or tea or rice', { where: 'a=1 OR b=2', contains: 'or tea or rice' }],
  ['a=1 "or" b=2 or key:k', { where: 'a=1 b=2', contains: 'or or', key: 'k' }],
])('the filter %s is parsed', (line, expected) => {
  expect(parseFilter(line)).toEqual({ ...emptyFilter, ...expected });
});

test.each([
  ['2026-03-01 09:30', '2026-03-01T09:30:00.000Z'],
  ['09:30:05.250', '2026-03-02T09:30:05.250Z'],
  ['2026-03-01', '2026-03-01T00:00:00.000Z'],
  ['25:00', '25:00'],
  ['2h ago', '2h ago'],
  ['2026-03-01T09:30+01:00', '2026-03-01T09:30+01:00'],
  ['soon', 'soon'],
])('the typed time %s is read in the display time zone, or passed on unchanged', (typed, expected) => {
  expect(timeOf(typed, { inUtc: true, today: '2026-03-02' })).toBe(expected);
});

test('a diff marks lines as same, removed or added', () => {
  const marked = difference('a\nb\nc\nd', 'a\nx\nc\nd\ne').map(({ kind, text }) => `${kind} ${text}`);
  expect(marked).toEqual(['same a', 'removed b', 'added x', 'same c', 'same d', 'added e']);
});

test('a field is unknown unless it is a known one, a part of one, or holds one', () => {
  const where = 'staus=open staus!=x to.city=Oslo to.cty=Oslo to!=null lines.0.qty>1 "a=b"="c d"';
  expect(unknownFields(where, ['status', 'to.city', 'lines', '"a=b"'])).toEqual(['staus', 'to.cty']);
});
