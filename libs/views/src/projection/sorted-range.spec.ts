import { deepStrictEqual } from 'node:assert/strict';
import { expect, test } from '@jest/globals';
import { SeededRng, randomBelow } from '#kernel';
import { MapView } from '#maps';
import { BatchSource } from '../../../maps/src/testing/index.js';
import type { SortedRange } from '../queries/selection.js';
import { Apply, View, definitionOf } from './definition.js';
import { projectionMapOptions } from './indexed-table.js';
import { Projection } from './projection.js';
import type { ViewEvent } from './view-event.js';

type By = number | string | null;

@View<{ by: By }>({
  topic: 't',
  name: 'v',
  version: 1,
  indexes: { is: ({ by }) => by },
  sorted: { by: ({ by }) => by },
})
class Latest {
  @Apply()
  any(_state: unknown, { value }: ViewEvent): unknown {
    return value;
  }
}

const start = () => {
  const definition = definitionOf(Latest);
  const projection = new Projection(definition, new MapView(projectionMapOptions(definition)), 0);
  const source = new BatchSource();
  const headers = [{ name: 'content-type', value: Buffer.from('application/json') }];
  const put = (key: string, by: unknown): void =>
    projection.applyBatches(
      source.records([{ key: Buffer.from(key), value: Buffer.from(JSON.stringify({ by })), headers }]),
    );
  const page = { limit: 37, bytesMax: 1e9, values: false, time: projection.logTime };
  const keys = (range: Partial<SortedRange>, index = 'by'): string[] => {
    const found: string[] = [];
    let after: Buffer | null = null;
    for (;;) {
      const { entries, more } = projection.table.page(
        { kind: 'range', index, from: null, to: null, descending: false, ...range },
        { ...page, after },
      );
      found.push(...entries.map(({ key }) => String(key)));
      if (!more) return found;
      after = entries.at(-1)!.place!;
    }
  };
  return { projection, put, keys, page };
};

test('numbers come before texts, equal values go by key, and null is left out', () => {
  const { put, keys } = start();
  const values = { a: 'b', b: 10, c: -1.5, d: 'a\0', e: null, f: 9, g: 'a', h: 9, i: '' };
  for (const [key, by] of Object.entries(values)) put(key, by);
  expect(keys({}).join('')).toBe('cfhbigda');
  expect(keys({ descending: true }).join('')).toBe('adgibhfc');
  expect(keys({ from: 'a', to: 'b' }).join('')).toBe('gd');
});

test('a bound that looks like a number is text among texts', () => {
  const { put, keys } = start();
  for (const day of ['2025-12-31', '2026-03-01', '2027-01-01']) put(day, day);
  expect(keys({ from: '2026', to: '2027' })).toEqual(['2026-03-01']);
});

test('a wrong index, bound or value is refused with the reason', () => {
  const { projection, put, keys, page } = start();
  put('a', 1);
  put('b', true);
  expect(() => keys({ from: 'ten' })).toThrow('the index has numbers, and "ten" is none');
  expect(() => keys({}, 'is')).toThrow('index is is not sorted');
  expect(() => keys({}, 'other')).toThrow('no index "other"; there are by');
  expect(() => projection.table.page({ kind: 'lookup', index: 'by', value: '1' }, { ...page, after: null })).toThrow(
    'index by is sorted',
  );
  expect([keys({}), projection.parkedCount]).toEqual([['a'], 1]);
});

test('pages of any range equal a plain sort, after random changes', () => {
  const rng = new SeededRng(38);
  const { put, keys } = start();
  const model = new Map<string, number>();
  const number = (): number => (randomBelow(rng, 400) - 200) / 4;
  for (let n = 0; n < 2500; n++) {
    const key = `k${randomBelow(rng, 1500)}`;
    model.set(key, number());
    put(key, model.get(key));
  }
  const sorted = [...model].sort(([a, x], [b, y]) => x - y || (a < b ? -1 : 1));
  for (let n = 0; n < 20; n++) {
    const [from, to] = [number(), number()];
    const expected = sorted.filter(([, by]) => by >= from && by < to).map(([key]) => key);
    deepStrictEqual(keys({ from: `${from}`, to: `${to}` }), expected);
    deepStrictEqual(keys({ from: `${from}`, to: `${to}`, descending: true }), expected.toReversed());
  }
});
