import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { topic } from '../topics/topic.js';
import { avg, collect, count, countDistinct, max, median, sum, top } from './aggregate-calls.js';
import { groupKey } from './grouping.js';
import { events, table } from './sources.js';
import type { Table } from './table.js';
import { testViews } from './test-views.js';

interface Row {
  readonly path: string | boolean | null;
}

const v1 = { name: 'v', version: 1 };
const pages = table<Row>('pages');
const pathOf = ({ path }: Row) => path;

/** Gives each page and each hit the key of its place in the list. */
const filled = <Result>(rows: Table<Result>, paths: Row['path'][], hits: Row['path'][]) => {
  const view = rows.view(v1);
  const views = testViews([view]);
  for (const [i, path] of paths.entries()) views.put('pages', `${i}`, { path });
  for (const [i, path] of hits.entries()) views.put('hits', `${i}`, { path });
  expect(views.deadLetters(view)).toEqual([]);
  return { views, rows: () => views.rows(view), values: () => Object.values(views.rows(view)) };
};

describe.each([
  ['a table', table<Row>('hits')],
  ['events', events<Row>('hits') as unknown as Table<Row>],
])('a join with an aggregate of %s', (_, hits) => {
  const byPath = hits.groupBy(({ path }) => ({ path })).aggregate({ n: count() });
  const counts = byPath.map(({ n }) => n);
  const countOf = (_page: unknown, n: number | null) => n ?? 0;

  test.each([
    ['a map', counts],
    ['a view and a filter', counts.view({ name: 'inner', version: 1 }).filter((n) => n > 0)],
    [
      'another join',
      byPath.leftJoin(
        pages,
        () => null,
        ({ n }) => n,
      ),
    ],
  ])("finds the group of each text behind %s, and not that of null for the text 'null'", (_, groups) => {
    const joined = pages.leftJoin(groups, pathOf, countOf);
    const paths = ['', 'null', null, 'a/%2F', true, '""'];
    expect(filled(joined, paths, ['', '', null, 'a/%2F', true, '""']).values()).toEqual([2, 0, 0, 1, 1, 1]);
    expect(filled(joined, paths, [null, 'null', 'null', '""']).values()).toEqual([0, 2, 0, 0, 0, 1]);
  });

  test('goes by the same rule in whereExists, and where the first table has groups too', () => {
    const [paths, given] = [
      ['', 'null'],
      ['', null],
    ];
    expect(filled(pages.whereExists(byPath, pathOf), paths, given).values()).toEqual([{ path: '' }]);
    const groups = pages.groupBy(({ path }) => ({ path })).aggregate({});
    expect(filled(groups.leftJoin(counts, pathOf, countOf), paths, given).rows()).toEqual({ '""': 1, null: 0 });
  });

  test("finds the group of null by groupKey, and by another group's key", () => {
    const [paths, given] = [
      ['', null],
      ['', null, null],
    ];
    const named = pages.leftJoin(counts, ({ path }) => groupKey({ path }), countOf);
    expect(filled(named, [...paths, 'null'], given).values()).toEqual([1, 2, 0]);
    const groups = pages.groupBy(({ path }) => ({ path })).aggregate({});
    expect(
      filled(
        groups.leftJoin(counts, (_, key) => key, countOf),
        paths,
        given,
      ).rows(),
    ).toEqual({ '""': 1, null: 2 });
  });

  test('leaves the keys and the rows of the groups as they are', () => {
    const keys = byPath.map((_, key) => key);
    const both = keys.union(pages.join(keys, pathOf, (_, key) => key));
    expect(filled(both, ['', 'null'], ['', 'null']).rows()).toEqual({
      '0/""': '""',
      '0/null': 'null',
      '1/0': '""',
      '1/1': 'null',
    });
  });

  const one = () => 1;
  const all = hits.aggregate({
    n: count(),
    values: count(pathOf),
    kinds: countDistinct(pathOf),
    total: sum(one),
    mean: avg(one, { scale: 2 }),
    most: max(one),
    middle: median(one),
    first: top(1, one),
    paths: collect(pathOf),
  });
  const EMPTY = { n: 0, values: 0, kinds: 0, total: null, mean: null, most: null, middle: null, first: [], paths: [] };
  const second = (_: unknown, other: unknown) => other;

  test.each<[string, Table<unknown>]>([
    ['join', pages.join(all, () => 'all', second)],
    ['leftJoin', pages.leftJoin(all.map((row) => row).view({ name: 'inner', version: 1 }), () => 'all', second)],
    [
      'joinMany',
      pages.joinMany(
        all.filter(({ n }) => n === 0),
        () => 0,
        ({ n }) => n,
        second,
      ),
    ],
    ['whereExists', all.whereExists(pages, one, one)],
    ['union', all.union(pages.filter(() => false))],
  ])("gets SQL's row in %s while there is nothing to count", (_, rows) => {
    expect(filled(rows, ['a'], []).values()).toEqual([EMPTY]);
  });

  test('leaves a view of the aggregate alone without a row', () => {
    expect(
      filled(
        all.view({ name: 'inner', version: 1 }).map(({ n }) => n),
        [],
        [],
      ).rows(),
    ).toEqual({});
  });

  test("in a stream's lookup finds the group of the empty text", () => {
    const stream = events<Row>('pages')
      .lookup(counts.view(v1), pathOf, (_, n) => ({ n }))
      .to('out', { name: 's', version: 1 });
    const views = testViews([stream]);
    views.put('hits', 'k', { path: '' });
    views.put('pages', 'k', { path: '' });
    expect(views.records(stream)).toMatchObject([{ value: { n: 1 } }]);
  });
});

test('a join has the count 0 again when the last row has gone', () => {
  const joined = pages.join(
    table('hits').aggregate({ n: count() }),
    () => 'all',
    (_, { n }) => n,
  );
  const { views, values } = filled(joined, ['a'], ['a']);
  expect(values()).toEqual([1]);
  views.delete('hits', '0');
  expect(values()).toEqual([0]);
});

test('a date is refused as the key of a followed table, whose keys have another form', () => {
  const days = topic('days', { value: z.object({}), postgres: { table: 'days' } });
  const view = pages
    .join(
      table(days),
      () => new Date(0),
      () => 1,
    )
    .view(v1);
  const views = testViews([view]);
  views.put('pages', 'k', { path: '' });
  expect(views.deadLetters(view)).toMatchObject([{ error: expect.stringContaining('which no Date equals') }]);
});

test('a grouping gives the rows of a chain of joinMany the keys of its fields', () => {
  const visits = pages
    .joinMany(table<Row>('hits'), pathOf, pathOf, ({ path }, _hit, page, hit) => ({ path, page, hit }))
    .joinMany(pages, pathOf, pathOf, (visit, _twin, _key, twin) => ({ ...visit, twin }));
  expect(Object.keys(filled(visits, ['a'], ['a']).rows())).toEqual(['0%2F0/0']);
  const keyed = visits
    .groupBy(({ page, hit, twin }) => ({ page, hit, twin }))
    .aggregate({ rows: collect((visit) => visit) })
    .map(({ rows }) => rows[0]);
  expect(filled(keyed, ['a'], ['a']).rows()).toEqual({ '0/0/0': { path: 'a', page: '0', hit: '0', twin: '0' } });
});
