import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import {
  RESULT_DEPTH_MAX,
  decodeResult,
  encodeResult,
  result,
  resultBytes,
  resultToJson,
  type Result,
} from './result.js';

test('every kind of result converts to plain JSON', () => {
  const text = result.bytes(Buffer.from('a"b'));
  const cases: [Result, string][] = [
    [result.none, 'null'],
    [result.noList, 'null'],
    [result.ok, 'true'],
    [result.word('hash'), '"hash"'],
    [result.integer(-5), '-5'],
    [result.double(1.5), '1.5'],
    [result.double(Infinity), '"inf"'],
    [result.double(-Infinity), '"-inf"'],
    [text, '"a\\"b"'],
    [result.bytes(Buffer.from([0xff])), '{"base64":"/w=="}'],
    [result.list([result.none, text]), '[null,"a\\"b"]'],
    [result.set([result.integer(1)]), '[1]'],
    [result.map([[text, result.none]]), '[["a\\"b",null]]'],
    [result.pairs([[text, result.double(1)]]), '[["a\\"b",1]]'],
    [result.text('a: 1'), '"a: 1"'],
    [result.json('{"a":1}'), '{"a":1}'],
  ];
  for (const [given, json] of cases) expect(resultToJson(given)).toBe(json);
});

test('a result is read as it was written', async () => {
  const { value } = fc.letrec<{ value: Result }>((tie) => ({
    value: fc.oneof(
      { maxDepth: 2 },
      fc.constantFrom(result.none, result.noList, result.ok),
      fc.maxSafeInteger().map(result.integer),
      fc.double({ noNaN: true }).map((number) => result.double(number + 0)),
      fc.string().map(result.word),
      fc.string().map(result.text),
      fc.json().map(result.json),
      fc.uint8Array({ maxLength: 5 }).map((bytes) => result.bytes(Buffer.from(bytes))),
      fc.array(tie('value'), { maxLength: 4 }).map(result.list),
      fc.array(tie('value'), { maxLength: 4 }).map(result.set),
      fc.array(fc.tuple(tie('value'), tie('value')), { maxLength: 4 }).map(result.map),
      fc.array(fc.tuple(tie('value'), tie('value')), { maxLength: 4 }).map(result.pairs),
    ),
  }));
  await fc.assert(
    fc.property(value, (given) => {
      const bytes = encodeResult(given);
      expect(decodeResult(bytes)).toEqual(given);
      expect(resultBytes(given)).toBeGreaterThanOrEqual(bytes.length);
    }),
  );
});

test('invalid bytes and results nested too deeply are malformed', () => {
  const nested = (depth: number): Result => (depth === 0 ? result.ok : result.list([nested(depth - 1)]));
  expect(decodeResult(encodeResult(nested(RESULT_DEPTH_MAX)))).toEqual(nested(RESULT_DEPTH_MAX));
  for (const bytes of [encodeResult(nested(RESULT_DEPTH_MAX + 1)), Buffer.from([99]), Buffer.from([7, 200])])
    expect(() => decodeResult(bytes)).toThrow(expect.objectContaining({ code: 'malformed-frame' }));
});
