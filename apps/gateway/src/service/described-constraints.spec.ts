import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { DeclaredTopics, topic, type DeclaredTopic } from '#views';
import { SYSTEM_USER, type User } from '../access/user.js';
import { constraintsOfViews } from './described-constraints.js';

const value = z.object({ up: z.string().nullable() });
const declaring = (...topics: DeclaredTopic[]): DeclaredTopics =>
  new DeclaredTopics(new Map(topics.map((each) => [each.name, each])));

test('a description names neither a parent nor a child that the user may not know', () => {
  const tenants = topic('tenants', { value });
  const issues = topic('issues', { value, belongsTo: { up: { topic: tenants, onDelete: 'null' } } });
  const comments = topic('comments', { value, belongsTo: { up: issues } });
  const user = { mayKnow: (name: string): boolean => name === 'issues' } as User;
  expect(constraintsOfViews(declaring(tenants, issues, comments), user).get('issues')).toEqual({
    unique: [],
    belongsTo: [{ field: 'up', topic: null, onDelete: 'null' }],
    referencedBy: [],
  });
});

test('the relations of topics that follow PostgreSQL are described as left to it', () => {
  const tenants = topic('tenants', { value, postgres: { table: 'tenants' } });
  const issues = topic('issues', { value, postgres: { table: 'issues' }, belongsTo: { up: tenants } });
  expect(constraintsOfViews(declaring(tenants, issues), SYSTEM_USER).get('tenants')).toMatchObject({
    referencedBy: [{ topic: 'issues', field: 'up' }],
    isFollowed: true,
  });
});
