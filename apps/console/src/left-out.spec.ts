import { expect, test } from '@jest/globals';
import type { DeadLetter } from '#api';
import { joinedLists } from './left-out';

const base = {
  position: '1:7',
  partition: 1,
  logTime: 0,
  offset: 7,
  key: 'a',
  value: 1,
  type: 'placed',
  error: 'bad',
  attempts: 1,
};
const event: DeadLetter = { ...base, topic: 'orders', topicPartition: 1 };
const row: DeadLetter = { ...base, isRow: true };

const viewsOf = (...lists: Parameters<typeof joinedLists>[0]): string[] =>
  joinedLists(lists).map(({ failures }) => failures.map(({ view }) => view).join());

test('an event is one item for all views that have skipped it, whatever they call its position', () => {
  const others = [
    { ...event, topic: 'carts' },
    { ...event, topicPartition: 0 },
  ];
  expect(viewsOf(['a', [event]], ['b', [{ ...event, position: '5:7', error: 'worse' }, ...others]])).toEqual([
    'a,b',
    'b',
    'b',
  ]);
});

test('a row is one item for all views that leave it out', () => {
  expect(
    viewsOf(
      ['a', [row, event]],
      [
        'b',
        [
          { ...row, offset: 99 },
          { ...row, value: 2 },
        ],
      ],
    ),
  ).toEqual(['a,b', 'a', 'b']);
});
