import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asOffset, systemClock } from '#kernel';
import { formatPosition, parsePosition, parseStart as parseStartBy } from './stream-position.js';

const parseStart = (text: string) => parseStartBy(text, systemClock);

describe('a stream position', () => {
  test('is unchanged by formatting and parsing', async () => {
    const offsets = fc.dictionary(fc.nat(255).map(String), fc.nat(), { minKeys: 1 });
    await fc.assert(
      fc.property(offsets, (byPartition) => {
        const position = new Map(Object.entries(byPartition).map(([p, o]) => [Number(p), asOffset(o)]));
        expect(parsePosition(formatPosition(position), 'x')).toEqual(position);
      }),
    );
  });

  test.each(['', '5', '1:', ':1', '1:2,', '1:2,1:3', '1:-2', '0:99999999999999999', '1:2;3:4', 'a:b'])(
    '%j is refused',
    (text) => {
      expect(() => parsePosition(text, 'lastEventId')).toThrow(expect.objectContaining({ code: 'bad-request' }));
    },
  );

  test('throws only bad-request, whatever the text', async () => {
    await fc.assert(
      fc.property(fc.string(), (text) => {
        for (const parse of [parseStart, (t: string) => parsePosition(t, 'x')]) {
          try {
            parse(text);
          } catch (error) {
            expect(error).toMatchObject({ code: 'bad-request' });
          }
        }
      }),
    );
  });
});

describe("a stream's start", () => {
  test('is earliest, latest, an offset or a time', () => {
    expect(parseStart('earliest')).toEqual({ kind: 'earliest' });
    expect(parseStart('latest')).toEqual({ kind: 'latest' });
    expect(parseStart('17')).toEqual({ kind: 'offset', offset: 17 });
    expect(parseStart('2026-11-21T07:00:00Z')).toEqual({ kind: 'time', time: Date.UTC(2026, 10, 21, 7) });
    expect(parseStart('2026-11-21')).toEqual({ kind: 'time', time: Date.UTC(2026, 10, 21) });
  });

  test.each(['now', '-1', '1.5', '2026-13-01', '1960-01-01', '1e3'])('%j is refused', (text) => {
    expect(() => parseStart(text)).toThrow(expect.objectContaining({ code: 'bad-request' }));
  });
});
