import { expect, test } from '@jest/globals';
import * as v from 'valibot';
import { z } from 'zod';
import * as mini from 'zod/mini';
import { z as z3 } from 'zod/v3';
import { topic, type Schema } from '#views';
import { tryDeclaration } from './declaration-trial.js';

const users = topic('users', { value: z.object({}) });
/** The options are not typed, as in JavaScript. */
const findingsOf = (value: Schema, options: object): string[] =>
  tryDeclaration(topic('issues', { value, ...options } as never)).map(({ action, note }) => `${action}: ${note}`);

const SCHEMAS: [string, Schema][] = [
  ['zod', z.object({ by: z.string(), to: z.string().nullable(), at: z.object({ zip: z.string() }) })],
  ['zod 3', z3.object({ by: z3.string(), to: z3.string().nullable(), at: z3.object({ zip: z3.string() }) })],
  [
    'zod mini',
    mini.object({ by: mini.string(), to: mini.nullable(mini.string()), at: mini.object({ zip: mini.string() }) }),
  ],
  ['valibot', v.object({ by: v.string(), to: v.nullable(v.string()), at: v.object({ zip: v.string() }) })],
];

test.each(SCHEMAS)('a field that the schema lacks is wrong in each option: %s', (_, value) => {
  const unique = ['emial', { fields: 'nick', where: { to: null } }];
  const findings = findingsOf(value, { unique, belongsTo: { teem: users }, by: [['at.zip', 'at.zap']] });
  expect(
    findings.map((text) => /^is wrong: (\w+) names the field (\S+),.* has by, to, at$/.exec(text)?.slice(1)),
  ).toEqual([
    ['unique', 'emial'],
    ['unique', 'nick'],
    ['belongsTo', 'teem'],
    ['by', 'at.zap'],
  ]);
});

test('a field in the condition of a unique is found too, if the schema has not refused it for lack of a JSON Schema', () => {
  const unique = [{ fields: 'by', where: { or: [{ to: 'a' }, { tu: 'b' }] } }];
  expect(findingsOf(SCHEMAS[1][1], { unique })).toEqual([expect.stringContaining('unique names the field tu,')]);
});

test.each<Schema>([
  z.looseObject({}),
  z.object({}).transform(() => ({ made: 'a' })),
  z.union([z.object({ other: z.string() }), z.object({ made: z.string() })]),
  z.object({ other: z.string() }).and(z.object({ made: z.string() })),
  z3.object({}).passthrough(),
  z3.object({}).transform(() => ({ made: 'a' })),
  mini.looseObject({}),
  v.looseObject({}),
  v.pipe(
    v.object({}),
    v.transform(() => ({ made: 'a' })),
  ),
])('a field that a reader may get is not wrong: %#', (value) => {
  expect(findingsOf(value, { unique: ['made'] })).toEqual([]);
});

const variants = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('bug'), by: z.string(), to: z.string().nullable() }),
  z.object({ kind: z.literal('task'), by: z.string() }),
]);

test.each([...SCHEMAS, ['a union', variants]])(
  'only a nullable field with the short form is pointed out: %s',
  (_, value) => {
    expect(findingsOf(value, { belongsTo: { by: users, to: users } })).toEqual([
      expect.stringMatching(/^deletes rows: to may be null, .* to: \{ topic: users, onDelete: 'null' \}/),
    ]);
    for (const onDelete of ['delete', 'null'])
      expect(findingsOf(value, { belongsTo: { to: { topic: users, onDelete } } })).toEqual([]);
  },
);

test("onDelete 'null' needs a field that takes null, or an upgrade that replaces it", () => {
  const belongsTo = { by: { topic: users, onDelete: 'null' } };
  const wrong = [expect.stringMatching(/^is wrong: onDelete of by is 'null'/)];
  expect(findingsOf(variants, { belongsTo })).toEqual(wrong);
  const value = z.object({ by: z.string().optional() });
  expect(findingsOf(value, { belongsTo, upgrade: (stored: object) => stored })).toEqual(wrong);
  expect(findingsOf(value, { belongsTo, upgrade: ({ by }: { by?: string }) => ({ by: by ?? undefined }) })).toEqual([]);
});

test('a constraint on a list is wrong, and only a warning if a row can do without the list', () => {
  const list = z.array(z.string());
  const fields = { tags: list, maybe: list.optional(), orNull: list.nullable(), either: z.union([list, z.string()]) };
  const row = z.object({ ...fields, inner: z.object({ tags: list }).optional() });
  expect(findingsOf(row, { unique: ['tags'], belongsTo: { tags: 'issues' }, by: [['tags']] })).toEqual([
    expect.stringMatching(/^is wrong: unique names the list tags, .* every write of a value is refused/),
    expect.stringMatching(/^is wrong: belongsTo names the list tags, /),
  ]);
  expect(findingsOf(row, { unique: ['maybe', 'orNull', 'either', 'inner.tags'] })).toEqual(
    ['maybe', 'orNull', 'inner.tags'].map((field) =>
      expect.stringMatching(
        `^refuses writes: unique names the list ${field}, .* a value that has this list is refused`,
      ),
    ),
  );
  expect(findingsOf(row, { unique: ['tags'], postgres: { table: 'issues' } })).toEqual([]);
});
