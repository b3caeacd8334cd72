import { expect, test } from '@jest/globals';
import type { TopicConstraints } from '#api';
import { keyOfText } from './bytes';
import { parseFilter } from './filter';
import { findQueryOf } from './find-query';
import { deletedKeyOf } from './records';
import { childFilterOf, constraintsServedBy, parentsOf } from './relations';

const constraints: TopicConstraints = {
  unique: [{ fields: ['team', 'name'] }, { fields: ['email'], where: { deletedAt: null } }],
  belongsTo: [
    { field: 'team', topic: 'teams', onDelete: 'delete' },
    { field: 'by.id', topic: 'users', onDelete: 'null' },
    { field: 'plan', topic: null, onDelete: 'refuse' },
  ],
  referencedBy: [],
};

test('a row names its parents by texts and numbers, and none by null or in a topic that the user may not know', () => {
  expect(parentsOf({ value: { team: null, by: { id: 7 }, plan: 'gold' } }, constraints)).toEqual([
    { field: 'by.id', topic: 'users', key: keyOfText('7') },
  ]);
});

test.each([
  ['acme/1', ['acme/1']],
  ['7', [7, '7']],
  ['007', ['007']],
  ['null', ['null']],
  ['a or b="c" \n*', ['a or b="c" \n*']],
])('the filter for the rows of the key %j finds exactly that key', (key, values) => {
  const { where, contains } = parseFilter(childFilterOf({ field: 'by.user id' }, key));
  expect(contains).toBeNull();
  expect(findQueryOf(where, '', { keys: [], hasNullsLast: false })).toEqual({ where: { 'by.user id': values } });
});

test.each([
  [['name', 'team', 'at'], ['unique team, name']],
  [['team', 'at'], ['belongsTo team']],
  [['email', 'deletedAt'], ['unique email where {"deletedAt":null}']],
  [['at', 'team'], []],
])('the index %j serves %j', (index, served) => {
  expect(constraintsServedBy(index, constraints)).toEqual(served);
});

test.each([
  ['{"key":"k","value":null}', 'aw'],
  ['{"keyBase64":"/w==","op":{"name":"GETDEL"}}', '_w'],
  ['{"key":"k","value":"null"}', null],
  ['{"key":"k","valueBase64":""}', null],
  ['{"key":"k","op":{"name":"incr"}}', null],
  ['{"value":null}', null],
  ['null', null],
  ['{', null],
])('the record %s deletes the key %s', (json, key) => {
  expect(deletedKeyOf(json)).toBe(key);
});
