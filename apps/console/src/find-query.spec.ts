import { expect, test } from '@jest/globals';
import { findQueryOf, isIndexed } from './find-query';

test('equal values become conditions, and bounds of the order become from and to', () => {
  expect(findQueryOf('tags=a tags="b c" to."zip code"=12 id="7" at>=5 at<9', 'k', 'desc:at')).toEqual({
    where: { tags: ['a', 'b c'], 'to.zip code': [12, '12'], id: ['7'] },
    prefix: 'k',
    orderBy: 'at',
    order: 'desc',
    from: 5,
    to: 9,
  });
});

test.each(['at>5', 'other>=5', 'at!=5'])('%s is no query', (conditions) => {
  expect(findQueryOf(conditions, '', 'asc:at')).toBeNull();
});

test('an index serves a filter that has its first field', () => {
  const by = [['author', 'at']];
  expect(['author=a', 'at=1'].map((line) => isIndexed(findQueryOf(line, '', null)!, by))).toEqual([true, false]);
});
