import { describe, expect, test } from '@jest/globals';
import { systemClock, withMedian } from './clock.js';
import { parseRequestTimeMs, parseTimeMs } from './time-text.js';

const NOW = Date.UTC(2026, 2, 1, 12);
const read = (text: string): string | undefined => {
  const ms = parseTimeMs(text, NOW);
  return ms === undefined ? undefined : new Date(ms).toISOString();
};

describe('a time', () => {
  test.each([
    ['2026-03-01T09:30:00Z', '2026-03-01T09:30:00.000Z'],
    ['2026-03-01T09:30:00.1239+01:00', '2026-03-01T08:30:00.123Z'],
    ['2026-03-01 09:30-0530', '2026-03-01T15:00:00.000Z'],
    ['10m', '2026-03-01T11:50:00.000Z'],
    ['2h ago', '2026-03-01T10:00:00.000Z'],
    ['1767225600000', '2026-01-01T00:00:00.000Z'],
  ])('may be %s', (text, expected) => {
    expect(read(text)).toBe(expected);
  });

  test('without a zone is in local time, and so is a bare date', () => {
    expect(parseTimeMs('2026-07-01T09:30', NOW)).toBe(new Date(2026, 6, 1, 9, 30).getTime());
    expect(parseTimeMs('2026-07-01', NOW)).toBe(new Date(2026, 6, 1).getTime());
  });

  test.each([
    'last 5',
    '05.12.2026',
    '12/05/2026',
    '2026-02-30',
    '2026-13-01',
    '2026-03-01T25:00Z',
    '2026-03-01T12:00+99:00',
    '2026-03-01T12:00+01:60',
    'yesterday',
    '',
    'ago',
    '5 March',
  ])('is not parsed from %j', (text) => {
    expect(read(text)).toBeUndefined();
  });
});

test("a bare date in a request is in UTC, whatever the server's zone", () => {
  expect(parseRequestTimeMs('2026-03-01', systemClock)).toBe(Date.UTC(2026, 2, 1));
  expect(parseRequestTimeMs('2026-03-01T10:00Z', systemClock)).toBe(Date.UTC(2026, 2, 1, 10));
});

test("an age in a request counts from log time, and not from the machine's clock", () => {
  expect(
    parseRequestTimeMs(
      '1h',
      withMedian(systemClock, () => NOW),
    ),
  ).toBe(NOW - 3_600_000);
});
