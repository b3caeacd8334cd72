import { expect, test } from '@jest/globals';
import type { NodeHistory } from '#api';
import { mergeHistories } from './history';

const STEP_MS = 10_000;
const NOON = Date.parse('2026-03-01T12:00:00.000Z');

type Values = readonly (number | null)[];

/** `seconds` is the time from noon to the newest values. */
const nodeHistory = (id: number, seconds: number, values: Readonly<Record<string, Values>>): NodeHistory => ({
  node: id,
  stepMs: STEP_MS,
  at: new Date(NOON + seconds * 1000).toISOString(),
  series: Object.entries(values).map(([key, values]) => {
    const [name, of = null] = key.split(' ');
    return { name, of, values };
  }),
});

test('samples of different nodes in the same ten-second step are summed, and gaps remain', () => {
  const merged = mergeHistories([
    nodeHistory(1, 3, { writes: [1, null, null, 4] }),
    nodeHistory(2, 9, { writes: [10, null, 30] }),
  ]);
  expect(merged.values({ name: 'writes' }).slice(-4)).toEqual([1, 10, null, 34]);
  expect(merged.times.at(-1)).toBe(NOON);
});

test('latency and lag are the maximum over the nodes, and free disk space is the minimum', () => {
  const merged = mergeHistories([
    nodeHistory(1, 0, { writeP99: [5], 'viewLag orders': [3], diskFree: [100], memory: [7] }),
    nodeHistory(2, 0, { writeP99: [9], 'viewLag orders': [1], diskFree: [50], memory: [7] }),
  ]);
  const last = (['writeP99', 'viewLag', 'diskFree', 'memory'] as const).map((name) => merged.values({ name }).at(-1));
  expect(last).toEqual([9, 3, 50, 14]);
});

test('a series is available per topic or summed over all topics', () => {
  const merged = mergeHistories([nodeHistory(1, 0, { 'recordsIn orders': [2], 'recordsIn sessions': [3] })]);
  const last = ['orders', 'sessions', 'gone', undefined].map((of) => merged.values({ name: 'recordsIn', of }).at(-1));
  expect(last).toEqual([2, 3, null, 5]);
});

test('the newest step is shown once all nodes have it, without waiting for a node with a wrong clock', () => {
  const late = nodeHistory(2, -4, { writes: [1, 1] });
  expect(mergeHistories([nodeHistory(1, 3, { writes: [1, 1] }), late]).times.at(-1)).toBe(NOON - STEP_MS);
  const wrong = nodeHistory(3, -600, { writes: [1, 1] });
  expect(mergeHistories([nodeHistory(1, 3, { writes: [1, 1] }), wrong]).times.at(-1)).toBe(NOON - STEP_MS);
});

test('the time shown grows from a minute to an hour', () => {
  const minutes = (count: number): number =>
    mergeHistories([nodeHistory(1, 0, { writes: Array<number>(count).fill(1) })]).times.length / 6;
  expect([1, 60, 360, 400].map(minutes)).toEqual([1, 10, 60, 60]);
  expect(mergeHistories([]).times).toEqual([]);
});
