import { describe, expect, test } from '@jest/globals';
import { shapeOf } from './command-shape.js';

describe('argument counts and key positions are derived from the usage', () => {
  test.each([
    ['', [0, 0, 0, 0, 0]],
    ['key', [1, 1, 1, 1, 1]],
    ['key value [NX|XX] [GET]', [2, Infinity, 1, 1, 1]],
    ['key [count]', [1, 2, 1, 1, 1]],
    ['[channel…]', [0, Infinity, 0, 0, 0]],
    ['key member…', [2, Infinity, 1, 1, 1]],
    ['key…', [1, Infinity, 1, -1, 1]],
    ['key… timeout', [2, Infinity, 1, -2, 1]],
    ['(key value)…', [2, Infinity, 1, -1, 2]],
    ['source destination LEFT|RIGHT', [3, 3, 1, 2, 1]],
    ['numkeys key… LEFT|RIGHT [COUNT count]', [3, Infinity, 0, 0, 0]],
    ['[protover [AUTH username password]]', [0, Infinity, 0, 0, 0]],
  ])('%j', (usage, expected) => {
    const { argsMin, argsMax, firstKey, lastKey, keyStep } = shapeOf(usage);
    expect([argsMin, argsMax, firstKey, lastKey, keyStep]).toEqual(expected);
  });
});
