import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { count, events, timeWarningsOf, topic, topicsOf, viewDefinitionOf, type Events } from '../index.js';

const n = { n: count() };
const warningsOf = (chain: Events<any>, options = {}): string[] => {
  const definitions = [viewDefinitionOf(chain.to('out', { name: 'last', version: 1, ...options }))];
  return timeWarningsOf(definitions, topicsOf({ definitions, topics: [] }));
};
const rekeyed = (options: object) =>
  events(topic('in', { events: { tap: z.number() }, ...options }))
    .keyBy(() => 'all')
    .to('all', { name: 'all', version: 1 });

test('a call that goes by the order of its events is named, with the first topic that lacks delayMs', () => {
  expect(warningsOf(rekeyed({}).deduplicate(1))).toEqual([
    expect.stringMatching(/^view stream\.last: deduplicate\(\) .* on topic in$/),
  ]);
  expect(warningsOf(events('in').fold({ initial: 0, on: () => 1 }))).toEqual([expect.stringContaining('fold() takes')]);
  expect(warningsOf(rekeyed({ delayMs: 1000 }).deduplicate(1))).toEqual([]);
  expect(warningsOf(rekeyed({}).sessions(1, n))).toEqual([]);
  expect(warningsOf(events(topic('in', { value: z.number() })).deduplicate(1))).toEqual([]);
});

test('a state without lateTo is named if an earlier one has it', () => {
  const visits = events('in').sessions(1000, n).to('visits', { name: 'visits', version: 1, lateTo: 'late' });
  const windows = visits.finalWindows({ sizeMs: 1000 }, n);
  expect(warningsOf(windows)).toEqual([
    expect.stringMatching(/^view stream\.last has no lateTo, although stream\.visits/),
  ]);
  expect([warningsOf(windows, { lateTo: 'late-visits' }), warningsOf(visits)]).toEqual([[], []]);
});
