import { expect, test } from '@jest/globals';
import { SeededRng, randomBelow } from '#kernel';
import { SortedBytes, type TextVisitor } from './sorted-bytes.js';

const textsOf = (walk: (visit: TextVisitor) => void) => {
  const seen: unknown[] = [];
  walk((text, count) => seen.push([text, count]) < 300);
  return seen;
};

test.each([
  { isCounted: false, seed: 1, long: 0 },
  { isCounted: true, seed: 2, long: 0 },
  { isCounted: false, seed: 3, long: 12_000 },
  { isCounted: true, seed: 4, long: 90_000 },
])('a set has what a sorted list has while it grows and shrinks: %j', ({ isCounted, seed, long }) => {
  const rng = new SeededRng(seed);
  const set = new SortedBytes({ isCounted });
  const model = new Map<string, number>();
  const textOf = (n: number) =>
    n === 0 ? '' : `\xff\0${n}`.slice(n % 3) + 'x'.repeat(n % 40 === 1 ? (n * 7919) % (long + 1) : n % 9);
  for (const addedShare of [90, 60, 20, 80, 0, 0, 0]) {
    for (let i = 0; i < 6000; i++) {
      const text = textOf(randomBelow(rng, 3000));
      const count = model.get(text) ?? 0;
      const adds = randomBelow(rng, 100) < addedShare;
      if ((adds ? !set.add(text) : set.remove(text)) !== count > 0) throw new Error(`wrong answer for ${text}`);
      const next = adds ? (isCounted ? count + 1 : 1) : count - 1;
      if (next > 0) model.set(text, next);
      else model.delete(text);
    }
    const sorted = [...model].sort(([a], [b]) => (a < b ? -1 : 1));
    expect([set.size, set.first, set.last]).toEqual([sorted.length, sorted[0]?.[0], sorted.at(-1)?.[0]]);
    for (const bound of ['', '\xff\xff', ...Array.from({ length: 5 }, () => textOf(randomBelow(rng, 3000)))]) {
      expect(set.has(bound)).toBe(model.has(bound));
      expect(textsOf((visit) => set.walk(bound, visit))).toEqual(
        sorted.filter(([text]) => text >= bound).slice(0, 300),
      );
      const below = sorted.filter(([text]) => text < bound).reverse();
      expect(textsOf((visit) => set.walkDown(bound, visit))).toEqual(below.slice(0, 300));
    }
  }
});

test('the bytes follow the items, whether they arrive in order or not, and are given back', () => {
  const idOf = (n: number) => (Math.imul(n, 0x9e3779b1) >>> 0).toString(16).padStart(20, '0');
  const [ordered, mixed] = [new SortedBytes(), new SortedBytes()];
  for (let n = 0; n < 50_000; n++) {
    ordered.add(String(n).padStart(20, '0'));
    mixed.add(idOf(n));
  }
  expect(ordered.bytes / 50_000).toBeLessThan(26);
  expect(mixed.bytes / 50_000).toBeLessThan(37);
  for (let n = 1000; n < 50_000; n++) mixed.remove(idOf(n));
  expect(mixed.bytes / 1000).toBeLessThan(100);
  for (let n = 0; n < 1000; n++) mixed.remove(idOf(n));
  expect(mixed.bytes).toBe(0);
});
