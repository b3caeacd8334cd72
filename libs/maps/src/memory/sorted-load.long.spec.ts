import { expect, test } from '@jest/globals';
import { SeededRng, randomBelow } from '#kernel';
import { SortedBytes } from './sorted-bytes.js';
import { SortedLoad } from './sorted-load.js';

const loading = (isCounted: boolean) => {
  const [set, direct] = [new SortedBytes({ isCounted }), new SortedBytes({ isCounted })];
  const merges: Generator<void, void, undefined>[] = [];
  const load = new SortedLoad(set, merges);
  const most = { bytes: 0, textsInStep: 0 };
  const run = (work: Iterable<void>): void => {
    let { size } = set;
    for (const _ of work) {
      most.bytes = Math.max(most.bytes, set.bufferBytes + load.bufferBytes);
      most.textsInStep = Math.max(most.textsInStep, set.size - size);
      ({ size } = set);
    }
  };
  const change = (text: string, sign: 1 | -1): void => {
    load.change(text.slice(0, 2), text.slice(2), sign);
    if (sign > 0) direct.add(text);
    else direct.remove(text);
    while (merges.length > 0) run(merges.pop()!);
  };
  return { set, direct, most, change, finish: () => run(load.finish()) };
};

const listed = (set: SortedBytes): string[] => {
  const lines: string[] = [];
  set.walk('', (text, count) => lines.push(`${text} ${count} ${set.has(text)}`) > 0);
  return lines;
};

const idOf = (n: number): string => (Math.imul(n, 0x9e3779b1) >>> 0).toString(16).padStart(20, '0');

test.each([false, true])(
  'a loaded set equals one that is changed directly, also after further changes; counted: %s',
  (isCounted) => {
    const rng = new SeededRng(1);
    const { set, direct, change, finish } = loading(isCounted);
    const textOf = (n: number): string =>
      n < 140 ? '\0'.repeat(n) : `\xff\0${n}`.slice(n % 3) + 'x'.repeat(n % 500 === 1 ? n : n % 9);
    for (const changes of [50_000, 10_000]) {
      for (let i = 0; i < changes; i++) {
        const text = textOf(i % 4 === 0 ? 200 : randomBelow(rng, 12_000));
        change(text, direct.has(text) && (!isCounted || randomBelow(rng, 3) === 0) ? -1 : 1);
      }
      finish();
      expect([set.size, listed(set)]).toEqual([direct.size, listed(direct)]);
    }
  },
);

test.each([60_000, 3000])(
  'a load of %d different texts works in short steps, and its memory follows the set',
  (texts) => {
    const { set, direct, most, change, finish } = loading(true);
    for (let n = 0; n < 60_000; n++) change(idOf(n % texts), 1);
    finish();
    expect(set.bytes).toBeLessThan(direct.bytes);
    expect(most.bytes).toBeLessThan(1.5 * direct.bytes);
    expect(most.textsInStep).toBeGreaterThan(0);
    expect(most.textsInStep).toBeLessThanOrEqual(256);
  },
);
