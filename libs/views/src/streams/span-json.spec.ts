import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import type { Spans } from './large-states.js';
import { jsonOfSpans, readSpans } from './span-json.js';

const read = (text: string): Spans | null => readSpans(Buffer.from(`1${text}1`), 1, 1 + Buffer.byteLength(text));

const SPAN = { start: 5, end: 9, rows: 2, inputs: [[], [40]] };

test('a usual state has the bytes of JSON.stringify, and is read back', async () => {
  const whole = fc.oneof(
    fc.maxSafeNat(),
    fc.nat(),
    fc.nat(15).chain((n) => fc.constantFrom(10 ** n, 10 ** n - 1)),
  );
  const few = { maxLength: 3 };
  const span = fc.record({ start: whole, end: whole, rows: whole, inputs: fc.array(fc.array(whole, few), few) });
  await fc.assert(
    fc.property(whole, fc.array(span, few), (clock, open) => {
      const text = JSON.stringify({ clock, open });
      expect(jsonOfSpans({ clock, open })?.toString()).toBe(text);
      expect(JSON.stringify(read(text))).toBe(text);
    }),
    { numRuns: 500 },
  );
});

test('a state with other inputs, a closed time or many spans is neither read nor written', () => {
  const inputs = [0.5, -1, 2 ** 53, 1e21, Number.NaN, '1', null, [1]];
  const states = [
    ...inputs.map((input) => ({ clock: 9, open: [{ ...SPAN, inputs: [[1, input]] }] })),
    { clock: 9, open: [], closed: 3 },
    { clock: 9, open: Array.from({ length: 30 }, () => SPAN) },
  ];
  for (const state of states) expect([jsonOfSpans(state as Spans), read(JSON.stringify(state))]).toEqual([null, null]);
});

test('a state to which a migration has given another form is not read', () => {
  const { start, ...rest } = SPAN;
  const spans = [{ ...SPAN, note: 1 }, { ...rest, start }, rest, { ...SPAN, inputs: [1] }, 7];
  for (const state of [7, [], {}, { clock: 9 }, ...spans.map((span) => ({ clock: 9, open: [span] }))])
    expect(read(JSON.stringify(state))).toBeNull();
});
