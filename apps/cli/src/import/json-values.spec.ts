import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { JsonValues, type Row } from './json-values.js';

const rowsOf = (chunks: readonly string[]): Row[] => {
  const values = new JsonValues();
  return [...chunks.flatMap((chunk) => values.push(chunk)), ...values.end()];
};
const linesAndValues = (text: string): unknown[] => rowsOf([text]).map(({ line, value }) => [line, value]);

const splitAt = (text: string, positions: readonly number[]): string[] => {
  const cuts = [0, ...positions.map((position) => position % (text.length + 1)).toSorted((a, b) => a - b), text.length];
  return cuts.slice(1).map((cut, i) => text.slice(cuts[i], cut));
};

describe('JSON values', () => {
  test('parse the same as NDJSON, pretty-printed or in an array, however the input is chunked', async () => {
    const layouts: ((values: readonly unknown[]) => string)[] = [
      (values) => values.map((value) => `${JSON.stringify(value)}\n`).join(''),
      (values) => values.map((value) => JSON.stringify(value, null, 2)).join('\r\n'),
      (values) => JSON.stringify(values),
      (values) => `\n${JSON.stringify(values, null, 2)}\n`,
    ];
    const anyObject = fc.dictionary(fc.string(), fc.jsonValue(), { maxKeys: 4 });
    await fc.assert(
      fc.property(
        fc.array(anyObject, { maxLength: 5 }),
        fc.constantFrom(...layouts),
        fc.array(fc.nat(), { maxLength: 9 }),
        (values, layout, positions) => {
          const given = values.map((value) => JSON.parse(JSON.stringify(value)) as unknown);
          expect(rowsOf(splitAt(layout(values), positions)).map(({ value }) => value)).toEqual(given);
        },
      ),
    );
  });

  test('carry the number of the line they start on', () => {
    expect(linesAndValues('1\n\n"a\\n"\n{\n "a":\n1}\n[2]')).toEqual([
      [1, 1],
      [3, 'a\n'],
      [4, { a: 1 }],
      [7, [2]],
    ]);
    expect(linesAndValues('[1,\n 2\n,{}]')).toEqual([
      [1, 1],
      [2, 2],
      [3, {}],
    ]);
  });

  test('that are malformed are rejected with the line and the cause', () => {
    const problems: readonly (readonly [string, RegExp])[] = [
      ['1\n{"a":NaN}\n', /^line 2 is not JSON: .*NaN/],
      ['{"a":1}\n{"a":2\n', /^line 2 .* does not end/],
      ['{"a":1}\n"abc', /^line 2 .* does not end/],
      ['[1,2', /the array does not end/],
      ['[1,2,]', /a value is missing/],
      ['[,1]', /a value is missing/],
      ['[1\n2]', /^line 2 .*a comma is missing/],
      ['[1]\n[2]', /^line 2 .*something follows the array/],
      ['{"a":1},\n{"a":2}', /^line 1/],
    ];
    for (const [text, problem] of problems) expect(() => rowsOf([text])).toThrow(problem);
  });

  test('that never end are rejected before they exhaust memory', () => {
    const values = new JsonValues();
    const megabyte = 'x'.repeat(1024 * 1024);
    values.push('1\n"');
    expect(() => {
      for (let i = 0; i < 34; i++) values.push(megabyte);
    }).toThrow(/^line 2 .* longer than 33554432 characters/);
  });
});
