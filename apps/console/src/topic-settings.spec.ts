import { expect, test } from '@jest/globals';
import { RETENTION, retentionText } from './topic-settings';

test('a retention is read as the command line reads it, and shown exactly', () => {
  expect(RETENTION.value('1.5 h, 50gib')).toEqual({ ms: 5_400_000, bytes: 50 * 2 ** 30 });
  expect(RETENTION.value('all')).toEqual({ ms: null, bytes: null });
  for (const text of ['', '7', '5M', '1d,2d', 'week']) expect(() => RETENTION.value(text)).toThrow('The retention');
  expect(retentionText({ retention: { ms: 5_400_000, bytes: 1001 } })).toBe('90m, 1001B');
});
