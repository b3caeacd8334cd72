import { expect, test } from '@jest/globals';
import { OID, toJsonOf } from './column-json.js';

const toJson = toJsonOf({ oid: OID.numeric, element: null }, true);

test.each(['99999999999999.99', '-99999999999999.990000000000', '9007199254740990.5', '9007199254740993', 'NaN'])(
  'the numeric %s stays text, because a number would be another amount',
  (text) => expect(toJson(text)).toBe(`"${text}"`),
);

test.each([
  '12.50',
  '0.000001000000000000',
  '0.000000000000000000',
  '99999999999999.50',
  '9007199254740990',
  '1000000000000000.00',
  '0.33333333333333333333',
  '33333333333.33333333',
])('the numeric %s becomes a number', (text) => expect(toJson(text)).toBe(text));
