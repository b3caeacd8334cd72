import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { CsvRows } from './csv-rows.js';
import { RowReader } from './row-reader.js';

const rowsOf = (text: string, isTable: boolean | null = null): [number, unknown][] => {
  const reader = new RowReader(isTable);
  return [...reader.push(text), ...reader.end()].map(({ line, json, value }) => {
    expect(JSON.parse(json)).toEqual(value);
    return [line, value];
  });
};

describe('a CSV table', () => {
  test('parses to its original cells, however the input is chunked', async () => {
    const cell = fc.stringMatching(/^[a",;\t\r\n é]*$/);
    const table = fc.array(fc.array(cell, { minLength: 1, maxLength: 4 }), { minLength: 1, maxLength: 5 });
    await fc.assert(
      fc.property(table, fc.constantFrom(',', ';', '\t'), fc.integer({ min: 1, max: 9 }), (rows, delimiter, size) => {
        const lines = rows.map((cells) => cells.map((text) => `"${text.replaceAll('"', '""')}"`).join(delimiter));
        const text = lines.join('\r\n');
        const csv = new CsvRows(delimiter);
        const found = [];
        for (let at = 0; at < text.length; at += size) found.push(...csv.push(text.slice(at, at + size)));
        expect([...found, ...csv.end()].map(({ cells }) => cells)).toEqual(rows);
      }),
    );
  });

  test('is recognised with commas, semicolons and tabs, and its cells stay strings', () => {
    const ann = { id: '01', name: 'Ann', price: '1,50' };
    expect(rowsOf('id,name,price\n01,Ann,"1,50"\n')).toEqual([[2, ann]]);
    expect(rowsOf('id;name;price\r\n01;Ann;1,50')).toEqual([[2, ann]]);
    expect(rowsOf('"id"\t"name"\t"price"\n01\tAnn\t1,50\n')).toEqual([[2, ann]]);
    expect(rowsOf('sep=;\r\nid;name;price\r\n01;Ann;1,50\r\n')).toEqual([[3, ann]]);
    expect(rowsOf('id, name, price\n01, Ann, 1.50\n  \n')).toEqual([[2, { ...ann, price: '1.50' }]]);
    expect(rowsOf('id|name|price\n01|Ann|1,50\n')).toEqual([[2, ann]]);
    expect(rowsOf('a|b,c\nd|e,f\n')).toEqual([[2, { 'a|b': 'd|e', c: 'f' }]]);
    expect(rowsOf('sep=^\rid^name^price\r01^Ann^1,50\r')).toEqual([[3, ann]]);
    expect(rowsOf('id\n1\n', true)).toEqual([[2, { id: '1' }]]);
  });

  test('may have quoted line breaks, empty rows and empty columns', () => {
    expect(rowsOf('id,text,\n1,"a ""b""\r\nc",\n\n2,d,\n,,\n')).toEqual([
      [2, { id: '1', text: 'a "b"\r\nc' }],
      [5, { id: '2', text: 'd' }],
    ]);
  });

  test('keeps the order of its columns in the JSON text, also when they are years', () => {
    const reader = new RowReader(null);
    reader.push('name,2026,2025\na,1,2\n');
    expect(reader.end()[0].json).toBe('{"name":"a","2026":"1","2025":"2"}');
  });

  test('skips a repeated header, and takes a total only if its format is named', () => {
    expect(rowsOf('id,n\na,1\nid,n\nb,2\n').map(([line]) => line)).toEqual([2, 4]);
    expect(rowsOf('id,n\na,1\nTotal,1\n', true)).toHaveLength(2);
    expect(rowsOf('firm,city\nShell,London\nTotal,Paris\n')).toHaveLength(2);
  });

  test('that is malformed or ambiguous is rejected with the line and the cause', () => {
    const problems: readonly (readonly [string, RegExp])[] = [
      ['id,name\n1,Ann\n2,Bob,3\n', /^line 3: cell 3 has no name/],
      ['id,name\n1,Ann\n2\n', /^line 3: there are 1 cells, and 2 in the header/],
      ['Orders 2026,,\nid,name,qty\n1,Ann,2\n', /^line 2: .*title/],
      ['Orders 2026\n\nid,name,qty\n1,Ann,2\n', /^line 3: .*title/],
      ['1,Ann\n2,Bob\n', /^line 1 looks like data \("1"\); say --no-header .* or --header/],
      ['order-1,tea\norder-2,rice\n', /^line 1 looks like data \("order-1"\)/],
      ['Ann,ann@example.com\n', /^line 1 looks like data/],
      ['id,name,n\n1,Ann,2\n,Total:,"1,200.50"\n,,\n', /^line 3 looks like a total/],
      ['// orders, by day\n[{"id":1}]', /^line 1 is not JSON: it has a comment/],
      ['{"count":1,"data":[{"id":1}]}', /one object that wraps the array "data"; jq .data FILE/],
      ['```json\n[\n{\n"id": 1,\n"n": 2\n}\n]\n```\n', /^line 1 is neither JSON nor/],
      ['a,b;c\n1,2;3\n', /"," and ";"; a first line sep=,/],
      ['id,name\n1,"Ann\n', /^line 2: a quote opens a cell that does not end/],
      ['id,name\n1,"Ann" B\n', /^line 2: " " follows the quote/],
      ['some text\nmore\n', /^line 1 is neither JSON nor the header of a CSV table: "some text"/],
    ];
    for (const [text, problem] of problems) expect(() => rowsOf(text)).toThrow(problem);
  });
});
