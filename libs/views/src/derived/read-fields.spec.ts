import { runInThisContext } from 'node:vm';
import { expect, test } from '@jest/globals';
import { fieldsReadBy } from './read-fields.js';

const fieldsOf = (text: string, position = 0) => fieldsReadBy(runInThisContext(`(${text})`), position).fields;

test.each<[string, string[], number?]>([
  ['() => 0', []],
  ['(row, key) => key', []],
  ['(row) => row.a', [], 1],
  ['({ a, b: renamed, "c d": e, f = 1, g: { h } }) => [a, renamed, e, f, h]', ['a', 'b', 'c d', 'f', 'g']],
  ['(row) => row.a + row?.b + row["c d"] + row.e.f.g', ['a', 'b', 'c d', 'e']],
  ['e=>e.a.slice(0,7)', ['a']],
  ['(left, right) => ({ x: left.a, y: right?.b ?? null })', ['b'], 1],
  ['(_, other) => (other === null ? 0 : other.a)', ['a'], 1],
  ['(row) => (void 0 == row || !row || typeof row !== "object" ? null : row && row.a)', ['a']],
  ['(row) => { if (row) { const { a, b } = row; return a + b; } }', ['a', 'b']],
  ['function named(row) { return row.a; }', ['a']],
  ['{ method(row) { return row.a; } }.method', ['a']],
  ['(row) => ({ row: 1, other: window.row, text: "row", /* row */ a: `${row.a}` })', ['a']],
  ['(row) => [1, 2].map((n) => n * row.a)', ['a']],
  ['(row, key = row.a) => key', ['a']],
  ['(r\\u006fw) => row.\\u0061', ['a']],
  ['(row) => { row.a.push(1); row.b.c = 2; }', ['a', 'b']],
  ['(row) => new row.a()', ['a']],
])('%s reads only %j', (text, fields, position = 0) => {
  expect(fieldsOf(text, position)).toEqual(fields);
});

test.each([
  '(row) => row',
  '(row) => ({ row })',
  '(row) => ({ ...row })',
  '({ a, ...rest }) => rest',
  '({ [name]: a }) => a',
  '({ 0x1: a }) => a',
  '([a]) => a',
  '(row = {}) => row.a',
  '(...all) => all[0].a',
  '(row) => helper(row)',
  '(row) => row[name]',
  '(row) => other[row]',
  '(row) => "a" in row',
  '(row) => row instanceof Object',
  '(row) => row === other',
  '(row) => row == "[object Object]"',
  '(row) => `${row}`',
  '(row) => (row ?? other).a',
  '(row) => (row || other).a',
  '(row) => (other && row).a',
  '(row) => (other ? row : other).a',
  '(row) => (0, row).a',
  '(row) => row.total()',
  '(row) => (row?.total)()',
  '(row) => row.total?.()',
  '(row) => row.tag`text`',
  '(row) => row.constructor',
  '({ __proto__: all }) => all',
  '(row) => (row.a = 1)',
  '(row) => (row.a ??= 1)',
  '(row) => row.a++',
  '(row) => delete row?.a',
  '(row) => ([row.a] = [1])',
  '(row) => ([...row.a] = [1])',
  '(row) => ({ x: row.a = 1 } = {})',
  '(row) => ({ x: row.a } = {})',
  '(row) => { for (row.a of [1]); }',
  '(row) => { for (const name in row) return name; }',
  '(row) => { const alias = row; return alias.a; }',
  '(row) => { const { a, ...rest } = row; return rest; }',
  '(row) => { let a; return ({ a } = row); }',
  '(row) => { row = other; return row.a; }',
  '(row) => row.list.map((row) => row.a)',
  '(row) => eval("row.a")',
  'function () { return arguments[0].a; }',
  'function () { return (() => arguments)()[0].a; }',
  'function (row) { with (other) return row.a; }',
  'function (row, row) { return row.a; }',
  'function (row) { return this.kind + row.a; }',
  'async (row) => row.a',
  'function* (row) { yield row.a; }',
  '((row) => row.a).bind(null)',
  'new Proxy((row) => row.a, {})',
  'JSON.stringify',
  'class { constructor(row) { row.a; } }',
  'Object.assign((row) => row, { toString: () => "(row) => row.a" })',
])('%s gets the whole row', (text) => {
  expect(fieldsOf(text)).toBeNull();
});

test('only an arrow function that destructures its parameter reads the same fields in every call', () => {
  const texts = ['({ a }) => a', '(row) => row.a', 'function ({ a }) { return a; }'];
  expect(texts.map((text) => fieldsReadBy(runInThisContext(`(${text})`), 0).isFixed)).toEqual([true, false, false]);
});
