import { expect, test } from '@jest/globals';
import { count, events, timeWarningsOf, viewDefinitionOf, type Events } from '../index.js';

const n = { n: count() };
const warningsOf = (chain: Events<any>, options = {}): string[] => {
  const definitions = [viewDefinitionOf(chain.to('out', { name: 'last', version: 1, ...options }))];
  return timeWarningsOf(definitions);
};

test('a state without lateTo is named if an earlier one has it', () => {
  const visits = events('in').sessions(1000, n).to('visits', { name: 'visits', version: 1, lateTo: 'late' });
  const windows = visits.finalWindows({ sizeMs: 1000 }, n);
  expect(warningsOf(windows)).toEqual([
    expect.stringMatching(/^view stream\.last has no lateTo, although stream\.visits/),
  ]);
  expect([warningsOf(windows, { lateTo: 'late-visits' }), warningsOf(visits)]).toEqual([[], []]);
});
