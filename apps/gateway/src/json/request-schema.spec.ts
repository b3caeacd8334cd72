import { expect, test } from '@jest/globals';
import { Type } from 'typebox';
import { flag, parameters, requestCheck, text, wholeNumber, wholeNumberOr } from './request-schema.js';

const check = requestCheck(
  parameters({
    limit: wholeNumberOr(100, 'at most', 1, 1000),
    offset: wholeNumber('from'),
    kind: Type.Optional(Type.Enum(['a', 'b'])),
    values: flag('with values'),
    from: text('where'),
  }),
);

test('strings are coerced to numbers and flags, and missing parameters get their defaults', () => {
  expect(check({})).toEqual({ limit: 100, values: false });
  expect(check({ limit: '7', offset: '9007199254740991', values: 'true', kind: 'b', from: '5' })).toEqual({
    limit: 7,
    offset: Number.MAX_SAFE_INTEGER,
    values: true,
    kind: 'b',
    from: '5',
  });
  expect(check({ limit: 7, values: true, from: 5, kind: null })).toEqual({ limit: 7, values: true, from: '5' });
});

test.each([
  ...['0', '1001', '1e2', '0x10', ' 5', '5 ', '5.0', '1.5', '+5', '-1', '', 'ten', true, 0, 1.5, [5], {}].map(
    (limit) => ({ limit }),
  ),
  ...['9007199254740992', '9999999999999999', '99999999999999999'].map((offset) => ({ offset })),
  ...['c', 'A', '', 0, ['a', 'a']].map((kind) => ({ kind })),
  ...['yes', 'TRUE', 'constructor', 1, ['true']].map((values) => ({ values })),
  ...[['x', 'y'], {}, true].map((from) => ({ from })),
  { limits: 5 },
  { constructor: 5 },
  JSON.parse('{"__proto__":5}') as object,
])('%j is rejected, naming the parameter', (given) => {
  const [parameter] = Object.keys(given);
  expect(() => check(given)).toThrow(expect.objectContaining({ code: 'bad-request', details: { parameter } }));
});

const nested = requestCheck(
  parameters({
    kept: Type.Optional(
      Type.Union([
        Type.Literal('state'),
        Type.Object({ ms: Type.Optional(Type.Integer({ minimum: 1 })) }, { additionalProperties: false }),
      ]),
    ),
  }),
);

test.each([
  ['all', 'kept must be state or must be object'],
  [{ ms: 0 }, 'kept.ms must be >= 1'],
  [{ days: 1 }, 'kept.days is unknown here'],
])('%j is rejected with the error of the closest union member', (kept, message) => {
  expect(() => nested({ kept })).toThrow(message);
  expect(nested({ kept: { ms: 1 } })).toEqual({ kept: { ms: 1 } });
});

test.each([null, undefined, 5, 'text', []])('%j is rejected because it is not an object', (given) => {
  expect(() => check(given)).toThrow(expect.objectContaining({ code: 'bad-request' }));
});
