import { readFileSync, readdirSync } from 'node:fs';
import { expect, test } from '@jest/globals';

test('no two calls have the same method, since one port serves several services', () => {
  const folder = new URL('.', import.meta.url);
  const sources = readdirSync(folder).map((name) => readFileSync(new URL(name, folder), 'utf8'));
  const methods = sources.flatMap((source) =>
    [...source.matchAll(/Call\(\s*(0x[\da-f]+)/g)].map(([, method]) => method),
  );
  expect(methods.length).toBeGreaterThan(50);
  expect(methods.filter((method, i) => methods.indexOf(method) !== i)).toEqual([]);
});
