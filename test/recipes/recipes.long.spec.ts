import { expect, test } from '@jest/globals';
import { isViewDeclaration } from '#views';
import { imported, inTestViews, live, replayed } from '../support/timed-writes.js';
import { runPage } from './page.js';
import { SQL, expectedOf, sorted, type Recipe } from './reference.js';
import { shopWrites } from './shop.js';

const HOUR_MS = 3_600_000;
const OPENING = Date.UTC(2030, 0, 1, 22, 30);
const RECIPES = Object.keys(SQL) as Recipe[];
const writes = shopWrites(Number(process.env['SIM_SEED'] ?? 1), OPENING, OPENING + 2 * HOUR_MS);

test('the test on the page passes with its first example', () => {
  expect.assertions(5);
  runPage();
});

test('each stream of the page has its SQL, which finds records', () => {
  const exported = Object.entries(runPage()).flatMap(([name, value]) => (isViewDeclaration(value) ? name : []));
  // These two only feed the stream `priced`.
  expect(exported.sort()).toEqual([...RECIPES, 'quoted', 'sold'].sort());
  expect(RECIPES.filter((recipe) => expectedOf(recipe, writes).length < 10)).toEqual([]);
});

test.each([
  ['live on four partitions', live],
  ['as a replay of that log', replayed],
  ['over a history that was imported topic by topic', imported],
  ['in testViews', inTestViews],
])('every recipe sends the records that SQLite finds, %s', async (_, run) => {
  const page = runPage();
  const results = await run({
    views: Object.values(page).filter(isViewDeclaration),
    writes,
    end: OPENING + 4 * HOUR_MS,
  });
  for (const recipe of RECIPES)
    expect({ [recipe]: sorted(await results.records(page[recipe])) }).toEqual({ [recipe]: expectedOf(recipe, writes) });
  expect(await results.troubled()).toEqual([]);
});
