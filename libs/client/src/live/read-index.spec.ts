import { expect, test } from '@jest/globals';
import { SeededRng, randomBelow } from '#kernel';
import { QueryMatcher, cursorAfter, findRequestOf, type FindRequest } from '#views';
import { FoundRange, ReadIndex } from './read-index.js';

type Row = { readonly tags: string[]; readonly at: number };

const changeOf = (key: string, before: object | undefined, after: object | undefined) => ({
  key: Buffer.from(key),
  before: before ? JSON.stringify(before) : null,
  after: after ? JSON.stringify(after) : null,
});

/** Answers a query by sorting all rows. */
const answerOf = (rows: ReadonlyMap<string, Row>, { query, after, offset, limit, counts }: FindRequest) => {
  const matcher = new QueryMatcher(query);
  const all = [...rows].flatMap(([key, row]) => matcher.placeOf(key, row) ?? []).sort();
  if (query.order === 'desc') all.reverse();
  const cursor = after?.toString('latin1');
  const rest = all.filter((place) => !cursor || (query.order === 'asc' ? place > cursor : place < cursor));
  const places = rest.slice(offset, offset + limit);
  const keys = places.map((place) => matcher.order.partsOf(place).key);
  const last = rest.length > offset + limit ? (places.at(-1) ?? null) : null;
  return { keys, last, rows: keys.map((key) => rows.get(key)), total: counts && all.length };
};

test('a change that alters the answer of a query concerns it, whether it comes before or after that answer', () => {
  const rng = new SeededRng(1);
  const below = (count: number): number => randomBelow(rng, count);
  const rowOf = (): Row => ({ tags: ['a', 'b', 'c'].filter(() => below(2) === 0), at: below(6) });
  let [altering, needless] = [0, 0];
  for (let round = 0; round < 2000; round++) {
    const rows = new Map(Array.from({ length: 8 }, () => [`k${below(10)}`, rowOf()]));
    const options = {
      where: [{}, { tags: 'a' }, { tags: ['a', 'b'], at: [1, 2, 3] }, { $key: ['k1', 'k2', 'k3'] }][below(4)],
      orderBy: ['at', '$key'][below(2)],
      order: ['asc', 'desc'][below(2)],
      offset: below(2),
      limit: below(4),
      total: below(2) === 0,
    };
    const first = findRequestOf(options);
    const { last } = answerOf(rows, first);
    const cursor = last !== null && below(2) === 0 ? cursorAfter(Buffer.from(last, 'latin1'), first.query) : null;
    const request = findRequestOf({ ...options, cursor });
    const [index, range, answer] = [new ReadIndex(), new FoundRange(request), answerOf(rows, request)];
    let isConcerned = false;
    index.add({ scope: range, changed: () => (isConcerned = true) });
    const [key, row, isEarly] = [`k${below(10)}`, below(4) === 0 ? undefined : rowOf(), below(2) === 0];
    if (!isEarly) range.answered(answer.keys, answer.last);
    index.apply(changeOf(key, rows.get(key), row));
    if (isEarly) isConcerned ||= range.answered(answer.keys, answer.last);
    if (row) rows.set(key, row);
    else rows.delete(key);
    if (JSON.stringify(answerOf(rows, request)) === JSON.stringify(answer)) needless += Number(isConcerned);
    else {
      altering++;
      expect({ round, isConcerned }).toEqual({ round, isConcerned: true });
    }
  }
  expect(altering).toBeGreaterThan(300);
  expect(needless).toBeLessThan(altering);
});

test('a change visits only a few of 10,000 queries, although all of them want the same value of one field', () => {
  const index = new ReadIndex();
  const concerned: number[] = [];
  for (let n = 0; n < 10_000; n++) {
    const range = new FoundRange(findRequestOf({ where: { state: 'open', owner: n } }));
    range.answered([], null);
    index.add({ scope: range, changed: () => concerned.push(n) });
    index.add({ scope: { prefix: `user:${n}:` }, changed: () => concerned.push(-n) });
  }
  const visited = index.apply(changeOf('user:3:k', { state: 'open', owner: 5 }, { state: 'open', owner: 6 }));
  expect([concerned, visited]).toEqual([[-3, 5, 6], 4]);

  for (const read of index.reads.keys()) index.delete(read);
  expect(index.apply({ key: Buffer.from('user:3:k'), before: '', after: null })).toBe(0);
});
