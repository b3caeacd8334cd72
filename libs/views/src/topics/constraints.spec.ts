import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { declarationsAmong, topicsOf } from '../declarations.js';
import { table } from '../derived/sources.js';
import { constraintsOf, namesOfConstraints, referencesOf, valuesIn } from './constraints.js';
import { rowReaderOf } from './topic-rows.js';
import { indexesOfTopic, topic } from './topic.js';
import { concernedValuesOf, uniquesOf } from './unique.js';

const user = z.object({
  email: z.string(),
  team: z.string().nullable(),
  tags: z.array(z.string()),
  isAdmin: z.boolean(),
});
const post = z.object({ author: z.string(), replyTo: z.int().optional(), at: z.number() });
const users = topic('users', { value: user, unique: ['email', ['team', 'isAdmin']] });
const posts = topic('posts', { value: post, belongsTo: { author: users, replyTo: 'posts' }, by: [['author', 'at']] });
const start = (...values: unknown[]) => topicsOf(declarationsAmong(values));

test('a constraint gets an index unless its fields begin one of by', () => {
  expect(indexesOfTopic(users)).toEqual([['email'], ['team', 'isAdmin']]);
  expect(indexesOfTopic(posts)).toEqual([['author', 'at'], ['replyTo']]);
});

test("a node knows a parent through its child's declaration", () => {
  const likes = topic('likes', { value: z.object({ post: z.string() }), belongsTo: { post: posts } });
  const constrained = constraintsOf(start(likes));
  expect([...constrained.keys()]).toEqual(['likes', 'posts', 'users']);
  expect(constrained.get('posts')!.children.map(({ child }) => child)).toEqual(['likes', 'posts']);
  expect(() => start(posts, topic('users', { value: user }))).toThrow(
    'one in belongsTo of topic posts and one exported',
  );
});

test('the long form of belongsTo states an action, and only an action other than delete changes the name of the constraint', () => {
  const issues = topic('issues', {
    value: z.object({
      author: z.string(),
      post: z.string(),
      up: z.string(),
      by: z.object({ id: z.string().nullable() }),
    }),
    belongsTo: {
      author: users,
      post: { topic: posts, onDelete: 'delete' },
      up: { topic: 'issues', onDelete: 'refuse' },
      'by.id': { topic: users, onDelete: 'null' },
    },
  });
  expect(issues.belongsTo).toEqual({ author: users, post: posts, up: 'issues', 'by.id': users });
  expect(referencesOf(issues).map(({ onDelete, isShortForm }) => [onDelete, isShortForm])).toEqual([
    ['delete', true],
    ['delete', false],
    ['refuse', false],
    ['null', false],
  ]);
  expect(namesOfConstraints(constraintsOf(start(issues))).slice(0, 4)).toEqual([
    'belongsTo { author: users } of topic issues',
    'belongsTo { post: posts } of topic issues',
    "belongsTo { up: { topic: issues, onDelete: 'refuse' } } of topic issues",
    "belongsTo { by.id: { topic: users, onDelete: 'null' } } of topic issues",
  ]);
});

test('a condition of unique exempts the rows that fail it, joins its index, and is part of its name in any order of its fields', () => {
  const members = topic('members', {
    value: user,
    unique: [{ fields: ['team'] }, { fields: 'email', where: { team: null, isAdmin: true } }],
  });
  expect(indexesOfTopic(members)).toEqual([['team'], ['email', 'isAdmin', 'team']]);
  expect(namesOfConstraints(constraintsOf(start(members)))).toEqual([
    'unique team of topic members',
    'unique email where {"isAdmin":true,"team":null} of topic members',
  ]);
  const held = (row: object): unknown => valuesIn(row, uniquesOf(members)[1], Buffer.from('k'));
  expect(held({ email: 'a@x', isAdmin: true })).toEqual(['a@x']);
  expect(held({ email: 'a@x', isAdmin: true, team: 'red' })).toBeNull();
});

test('the index of a condition with several values has a computed field, which no stored value can forge or get', () => {
  const members = topic('members', {
    value: z.looseObject({ email: z.string(), team: z.string() }).readonly(),
    unique: [{ fields: 'email', where: { team: ['red', 'blue'] } }],
  });
  const [computed] = Object.keys(concernedValuesOf(uniquesOf(members)[0]));
  expect(indexesOfTopic(members)).toEqual([['email', computed]]);
  const read = (row: object) => rowReaderOf(members)(Buffer.from('k'), JSON.stringify(row)) as Record<string, unknown>;
  expect(read({ email: 'a@x', team: 'red', [computed]: true })[computed]).toBeNull();
  expect(read({ email: 'a@x', team: 'old' })[computed]).toBe(true);
  expect(JSON.stringify(read({ email: 'a@x', team: 'old' }))).toBe('{"email":"a@x","team":"old"}');
});

test('a field that is misspelt, a list, or unable to hold a key does not compile', () => {
  // @ts-expect-error The field is misspelt.
  topic('t', { value: user, unique: ['mail'] });
  // @ts-expect-error The field of the condition is misspelt.
  expect(() => topic('t', { value: user, unique: [{ fields: 'email', where: { taem: undefined } }] })).toThrow('taem');
  // @ts-expect-error The field has another type.
  expect(() => topic('t', { value: user, unique: [{ fields: 'email', where: { isAdmin: NaN } }] })).toThrow('isAdmin');
  // @ts-expect-error The field is a list.
  topic('t', { value: user, unique: [['email', 'tags']] });
  // @ts-expect-error The field is misspelt.
  topic('t', { value: post, belongsTo: { writer: users } });
  // @ts-expect-error A boolean is no key.
  topic('t', { value: user, belongsTo: { isAdmin: users } });
  const log = topic('log', { events: { post } });
  // @ts-expect-error A topic of events is no parent.
  expect(() => topic('t', { value: post, belongsTo: { author: log } })).toThrow('a declared topic of values');
});

test.each([
  [{ unique: 'email' }, 'unique has up to 16 fields'],
  [{ unique: [[]] }, 'unique has up to 16 fields'],
  [{ unique: [{ where: { team: null } }] }, 'unique has up to 16 fields'],
  [{ unique: [{ fields: 'email', were: { team: null } }] }, 'unique email has fields and where, and no option were'],
  [{ unique: [{ fields: 'email', where: null }] }, 'unique email: where is an object'],
  [{ unique: [{ fields: 'email', where: { team: undefined } }] }, 'unique email: where.team is undefined'],
  [{ unique: [{ fields: 'email', where: { team: 'x'.repeat(1024) } }] }, 'at most 1024 characters'],
  [{ unique: ['email'], check: 'client' }, 'whose writes the node checks'],
  [{ unique: ['email'], view: { kind: 'none' } }, 'with a view'],
  [{ belongsTo: { team: 'teams' } }, "or the topic's own name"],
  [{ belongsTo: { team: undefined } }, 'a declared topic of values for each field'],
  [{ belongsTo: { team: { topic: users } } }, "onDelete of team is 'delete', 'null' or 'refuse'"],
  [{ belongsTo: { team: { topic: users, onDelete: 'cascade' } } }, "onDelete of team is 'delete', 'null' or 'refuse'"],
  [{ belongsTo: { team: { topic: users, ondelete: 'null' } } }, 'no option ondelete'],
  [{ belongsTo: { team: { topic: 'teams', onDelete: 'null' } } }, "or the topic's own name"],
  [{ belongsTo: { email: { topic: users, onDelete: 'null' } } }, 'the schema refuses null there'],
  [{ belongsTo: { team: 't' }, view: { maxEntries: 5 } }, 'its parent t has maxEntries'],
  [
    { belongsTo: { team: topic('teams', { value: user, view: { defaultTtlMs: 5 } }) } },
    'its parent teams has defaultTtlMs',
  ],
])('a wrong constraint is refused: %#', (options, problem) => {
  expect(() => topic('t', { value: user, ...options } as never)).toThrow(problem);
});

test('a node does not start with constraints that need more partitions than a transaction has', () => {
  expect(start(topic('t', { value: user, unique: ['email'], partitions: 64 })).size).toBe(1);
  expect(() => start(topic('t', { value: user, unique: ['email'], partitions: 65 }))).toThrow(
    'give t fewer partitions',
  );
  const [a, b] = ['a', 'b'].map((name) => topic(name, { value: post, belongsTo: { author: users }, partitions: 32 }));
  expect(() => start(a, b)).toThrow('a deletion in topic users would look for its rows in 65 partitions');
});

test("a node does not start if the cluster's own appends would go to a topic with constraints", () => {
  const sessions = topic('sessions', { value: user, expiredTo: 'users' });
  expect(() => start(users, sessions)).toThrow('expiredTo of topic sessions writes to topic users');
  const copy = table('people').view({ name: 'copy', version: 1, publishTo: 'users' });
  expect(() => start(users, copy)).toThrow('view copy writes to topic users');
});
