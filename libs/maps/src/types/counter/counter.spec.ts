import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { TypedEntry } from '../../testing/typed-entry.js';
import { BUILT_IN_TYPES } from '../built-in-types.js';

const entry = (): TypedEntry => new TypedEntry(BUILT_IN_TYPES);

test('a counter begins at 0 and is text that GET reads and PUT writes', () => {
  const e = entry();
  expect([e.run('incr'), e.run('incrby', 5), e.run('decrby', 8), e.run('decr'), e.run('incrby', -1)]).toEqual([
    1, 6, -2, -3, -4,
  ]);
  expect(e.entry?.value.toString()).toBe('-4');
  e.put('41');
  expect(e.run('incr')).toBe(42);
});

test('an increment beyond 2^53 − 1 is rejected and leaves the counter unchanged', () => {
  const e = entry();
  e.put(String(Number.MAX_SAFE_INTEGER));
  expect([e.run('incr'), e.run('incrby', Number.MAX_SAFE_INTEGER), e.run('get')]).toEqual([
    'overflow',
    'overflow',
    '9007199254740991',
  ]);
  expect(e.run('decr')).toBe(9007199254740990);
});

test.each(['x', '', '1.5', ' 1', '0x10', '9007199254740993', '-0', '01', '1e3'])('%j is not an integer', (text) => {
  const e = entry();
  expect(e.problem('incrby', text)).toBe('not-an-integer');
  expect(e.run('incrby', text)).toBe('not-an-integer');
  e.put(text);
  expect(e.run('incr')).toBe('not-an-integer');
});

test('incrbyfloat adds and formats doubles as JavaScript does, and rejects infinite results', () => {
  const e = entry();
  expect([e.run('incrbyfloat', '0.1'), e.run('incrbyfloat', '0.2'), e.run('incrbyfloat', '5.0e3')]).toEqual([
    0.1, 0.30000000000000004, 5000.3,
  ]);
  e.put('1e308');
  expect([e.run('incrbyfloat', '1e308'), e.run('incrbyfloat', 'inf'), e.run('incr')]).toEqual([
    'overflow',
    'not-a-number',
    'not-an-integer',
  ]);
});

test('a counter is the sum of its increments', async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: -(2 ** 40), max: 2 ** 40 }), { maxLength: 30 }), (steps) => {
      const e = entry();
      let sum = 0;
      for (const by of steps) expect(e.run(by % 2 ? 'incrby' : 'decrby', by)).toBe((sum += by % 2 ? by : -by) + 0);
    }),
    { numRuns: 50 },
  );
});
