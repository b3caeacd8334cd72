import { expect, test } from '@jest/globals';
import { Partition } from '../testing/searched-partition.js';
import { ITEM_BYTES_MAX } from './field-index.js';
import { indexPlansOf } from './index-plan.js';
import { QueryMatcher } from './query-matcher.js';
import type { QueryOptions } from './query-types.js';
import { queryOf } from './query.js';

const LONG = 'x'.repeat(100_000);
const PROJECTS = Array.from({ length: 50 }, (_, n) => n);
/** The first two titles are the longest that the index takes beside a number, and the last two are beyond it. */
const LONGEST = 'x'.repeat(ITEM_BYTES_MAX - 12);
const TITLES = [LONGEST, `${LONGEST.slice(1)}y`, 'a', 'x', 'z', LONG, `${LONG}x`];
const rows = TITLES.flatMap((title, n) => [0, 1].map((project) => [`k${n}${project}`, { project, title }] as const));

const indexed = new Partition([
  ['project', 'title'],
  ['title', 'project'],
]);
const plain = new Partition();
for (const partition of [indexed, plain]) partition.put(rows);

const QUERIES: Record<string, QueryOptions> = {
  startsWith: { where: { project: PROJECTS, title: { startsWith: LONG } } },
  equals: { where: { project: PROJECTS, title: LONG } },
  gt: { where: { project: PROJECTS, title: { gt: LONG } } },
  lte: { where: { project: PROJECTS, title: { lte: LONG } } },
  'two bounds': { where: { project: PROJECTS, title: { gte: LONG, lt: `${LONG}y` } } },
  not: { where: { project: PROJECTS, title: { not: [LONG, `${LONG}y`] } } },
  all: { where: { project: PROJECTS, title: { all: [LONG, LONG] } } },
  from: { where: { project: PROJECTS }, orderBy: 'title', from: LONG },
  to: { where: { project: PROJECTS }, orderBy: 'title', order: 'desc', to: LONG },
};

test.each(Object.entries(QUERIES))('a long text in %s finds its rows, and no range has a copy of it', (_, options) => {
  const { keys, total } = plain.find(options);
  expect(total).toBeGreaterThan(0);
  expect(indexed.find(options)).toMatchObject({ keys, total });
  const matcher = new QueryMatcher(queryOf(options));
  const planned = { matcher, filter: matcher.filter, rangesMax: 10_000 };
  const ranges = indexed.table.fields!.all.flatMap((index) => indexPlansOf(index, planned)).flatMap((it) => it.ranges);
  expect(ranges.filter(({ low, high }) => Math.max(low.length, high.length) > 2 * ITEM_BYTES_MAX + 1)).toEqual([]);
});

test('a plan has no range for a combination of values that no row has', () => {
  const matcher = new QueryMatcher(queryOf({ where: { project: PROJECTS, title: [...PROJECTS.map(String), 'a'] } }));
  const [plan] = indexPlansOf(indexed.table.fields!.all[0], { matcher, filter: matcher.filter, rangesMax: 10_000 });
  expect(plan).toMatchObject({ fixed: 2, size: 2, ranges: { length: 2 }, seeks: 50 + 2 * 51 + 2 });
});

test.each(['asc', 'desc'] as const)('pages in %s order continue behind long values and keys', (order) => {
  const partition = new Partition([['project', 'title']]);
  const key = 'k'.repeat(5000);
  partition.put([...rows, ...['a', 'b', 'c'].map((end) => [key + end, { project: 0, title: 'x' }] as const)]);
  const query = { where: { project: PROJECTS }, orderBy: 'title', order, total: false };
  const paged: string[] = [];
  let cursor: string | null = null;
  do {
    const page = partition.find({ ...query, limit: 1, cursor });
    paged.push(...page.keys);
    ({ cursor } = page);
  } while (cursor !== null);
  expect(paged).toHaveLength(rows.length + 3);
  expect(paged).toEqual(partition.find(query).keys);
});
