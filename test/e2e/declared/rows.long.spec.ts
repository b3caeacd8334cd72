import { afterAll, beforeAll, expect, test } from '@jest/globals';
import * as v from 'valibot';
import { z } from 'zod';
import type { DeadLetterPage, EntryPage } from '#api';
import { fold, table, topic } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';

const item = z.object({ n: z.int().refine((n) => n >= 0, 'is negative') });
const items = topic('items', { partitions: 4, value: item });
const steps = topic('steps', { events: { step: item, note: v.string() } });
const latest = fold(steps, {
  name: 'latest',
  version: 1,
  initial: { n: 0 },
  on: { step: (_, it) => it },
  sorted: { n: ({ n }) => n },
});
const small = table(items)
  .map(({ n }) => {
    if (n >= 2495) throw new RangeError('too large');
    return { n };
  })
  .view({ name: 'small', version: 1, partitioned: true });

let node: TestNode;
const call = async (path: string, body?: object): Promise<any> => {
  const init = body && { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  return (await fetch(`${node.url}/v1/${path}`, init)).json();
};
const numbered = (length: number, type?: string) => ({
  records: Array.from({ length }, (_, n) => ({ key: `k${String(n).padStart(4, '0')}`, type, value: { n } })),
});
const pagesOf = async <Page extends { readonly cursor: string | null }>(path: string): Promise<Page[]> => {
  const pages: Page[] = [await call(path)];
  while (pages.at(-1)!.cursor !== null) pages.push(await call(`${path}&cursor=${pages.at(-1)!.cursor}`));
  return pages;
};
const search = async (view: string, query: string): Promise<[string, number]> => {
  const pages = await pagesOf<EntryPage>(`views/${view}/entries?${query}`);
  const keys = pages.flatMap(({ entries }) => entries.map(({ key }) => key));
  return [keys.join(), pages.reduce((sum, { searched }) => sum + searched!, 0)];
};

beforeAll(async () => {
  node = await startTestNode({ views: [items, steps, latest, small], topics: ['past'] });
  await call('topics/items/records', numbered(2500));
  await call('topics/steps/records', numbered(20, 'step'));
});
afterAll(() => node.stop());

test.each([
  ['items', 'where=n>2496&limit=2', 'k2497,k2498,k2499', 2500],
  ['items', 'where=n>1200 n<1202&prefix=k12', 'k1201', 100],
  ['items', 'contains=:2222', 'k2222', 2500],
  ['small', 'where=n>2493', 'k2494', 2495],
  ['latest', 'index=n&from=5&order=desc&where=n<8&limit=1', 'k0007,k0006,k0005', 15],
])('the pages of %s with %s have each match once, and examine each entry once', async (view, query, keys, searched) => {
  expect(await search(view, query)).toEqual([keys, searched]);
});

test('a filter returns values only if they are asked for', async () => {
  expect((await call('views/items/entries?where=n=7')).entries[0]).not.toHaveProperty('value');
  expect((await call('views/items/entries?where=n=7&values=true')).entries).toMatchObject([{ value: { n: 7 } }]);
});

test('the values of a past time are filtered, without the keys that had none', async () => {
  await call('topics/past/records', numbered(3));
  const then = (await call('views/past/entries')).entries[2].logTime;
  await node.advance('1s');
  await call('topics/past/records', { records: ['k0001', 'new'].map((key) => ({ key, value: { n: 9 } })) });
  const path = `views/past/entries?values=true&valuesAt=${then}&where=n>0`;
  expect((await call(path)).entries).toMatchObject([
    { key: 'k0001', value: { n: 1 } },
    { key: 'k0002', value: { n: 2 } },
  ]);
});

test.each([
  ['items/entries?where=n', 'where'],
  ['items/entries?valuesAt=2999-01-01T00:00:00Z', 'valuesAt'],
  ['small/entries?valuesAt=1000', 'valuesAt'],
])('%s is refused', async (path, parameter) => {
  expect(await call(`views/${path}`)).toMatchObject({ code: 'bad-request', details: { parameter } });
});

test('a derived view of several partitions lists and counts each left-out row once', async () => {
  const pages = await pagesOf<DeadLetterPage>('views/small/dead-letters?limit=2');
  const keys = pages.flatMap(({ events }) => events.map(({ key }) => key!));
  expect(keys.sort()).toEqual(['k2495', 'k2496', 'k2497', 'k2498', 'k2499']);
  expect(await call('views/small')).toMatchObject({ deadLetters: 5 });
});

test('a topic has its schemas as JSON Schema, as far as their validators describe them', async () => {
  const jsonSchema = { type: 'object', required: ['n'] };
  expect(await call('topics/items/schemas')).toMatchObject({ schemas: [{ type: null, jsonSchema }] });
  expect((await call('topics/steps/schemas')).schemas).toMatchObject([
    { type: 'step', jsonSchema },
    { type: 'note', jsonSchema: null },
  ]);
  expect(await call('topics/default/schemas')).toEqual({ schemas: [] });
  expect(await call('topics/absent/schemas')).toMatchObject({ code: 'unknown-topic' });
});

test('a check names the first record that does not fit, and appends nothing', async () => {
  const records = [1, -1].map((n) => ({ key: 'checked', value: { n } }));
  expect(await call('topics/items/records/check', { records })).toEqual({
    checked: true,
    misfit: {
      index: 1,
      field: 'n',
      detail: 'topic items, key "checked", field n: is negative',
      issues: [{ field: 'n', problem: 'is negative' }],
    },
  });
  expect(await call('topics/items/records/check', { records: [records[0]] })).toEqual({ checked: true, misfit: null });
  expect(await call('topics/default/records/check', { records })).toEqual({ checked: false, misfit: null });
  expect(await call('views/items/entries/checked')).toMatchObject({ code: 'unknown-entry' });
});
