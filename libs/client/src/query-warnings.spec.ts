import { expect, test } from '@jest/globals';
import type { QueryOptions } from '#views';
import { warningOfQuery } from './query-warnings.js';

const FIRST = { limit: 1, total: false };

test.each<[QueryOptions, string | undefined]>([
  [{ prefix: undefined }, 'TIDELINE_UNDEFINED_PREFIX'],
  [{ ...FIRST, where: { token: null } }, 'TIDELINE_WIDE_LOOKUP'],
  [{ ...FIRST, where: { token: ['a', 'b'] } }, 'TIDELINE_WIDE_LOOKUP'],
  [{ prefix: '' }, undefined],
  [{ where: { token: null } }, undefined],
  [FIRST, undefined],
  [{ ...FIRST, where: { assignee: null }, orderBy: 'at' }, undefined],
  [{ ...FIRST, where: { email: 'a', deletedAt: null } }, undefined],
  [{ ...FIRST, where: { or: [{ a: 1 }, { b: 1 }] } }, undefined],
])('only a query that may select more than was meant has a warning (%#)', (options, code) => {
  expect(warningOfQuery(options)?.code).toBe(code);
});
