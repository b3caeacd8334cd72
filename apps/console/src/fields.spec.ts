import { expect, test } from '@jest/globals';
import { parseExact, ExactNumber } from './exact-json';
import {
  COLUMNS_MAX,
  cellText,
  columnOf,
  commonFields,
  fieldAt,
  fieldNames,
  fieldsOf,
  otherFieldsText,
} from './fields';
import { columnsOf, parseFilter, pathOf } from './filter';

const row = (json: string) => ({ value: parseExact(json), contentType: 'application/json' });

test('nested objects become fields, whose names lead back to their values in columns and filters', () => {
  const one = row('{"to":{"city":"Oslo"},"a.b":1,"x, y":[1],"":{},"d":{"e":{"f":{"g":2}}}}');
  const names = [...fieldsOf(one).keys()];
  expect(names).toEqual(['to.city', '"a.b"', '"x, y"', '""', 'd.e.f']);
  expect(columnsOf(names.join(','))).toEqual(names);
  expect(names.map((name) => fieldAt(one, pathOf(name)))).toEqual(['Oslo', 1, [1], {}, { g: 2 }]);
  for (const name of names) expect(parseFilter(`${name}=1`).where).toBe(`${name}=1`);
});

test('only JSON objects have fields, whatever their content type', () => {
  const rows = [
    row('[1]'),
    row('"{\\"a\\":1}"'),
    { value: new ExactNumber('1.50') },
    { value: '{a' },
    { valueBase64: '/w==' },
    { value: '{"a":1}' },
  ];
  expect(rows.map((each) => fieldsOf(each).size)).toEqual([0, 0, 0, 0, 0, 1]);
});

test('a column of numbers has room for every digit', () => {
  const rows = [row('{"id":1}'), row('{"id":null}'), { value: { id: new ExactNumber('12345678901234567891') } }];
  expect(columnOf('id', rows)).toMatchObject({ isNumber: true, chars: 20 });
  expect(cellText(fieldAt(rows[2], ['id']))).toBe('12345678901234567891');
  expect(fieldAt(rows[2], ['id', 'source'])).toBeUndefined();
});

test('a cell tells text from other values', () => {
  expect(['tea', '', '12', 12, 'null', null, ' a', 'a\nb'].map(cellText).join('|')).toBe(
    'tea|""|"12"|12|"null"|null|" a"|"a\\nb"',
  );
});

test("the schema's fields and the most common ones get columns, and the others share one", () => {
  const wide = row(JSON.stringify(Object.fromEntries(Array.from({ length: 13 }, (_, i) => [`f${i}`, i]))));
  const chosen = commonFields(fieldNames([wide, row('{"f12":0}')], ['declared']));
  expect(chosen).toHaveLength(COLUMNS_MAX);
  expect([chosen[0], chosen.at(-1)]).toEqual(['declared', 'f12']);
  expect(otherFieldsText(wide, new Set(chosen))).toBe('f10: 10, f11: 11');
});
