import { randomUUID } from 'node:crypto';
import { afterEach, describe, expect, test } from '@jest/globals';
import { type } from 'arktype';
import * as v from 'valibot';
import { z } from 'zod';
import { topic, type Schema } from '#views';
import { bundleViews } from '../bundling/bundling.js';
import { Repository } from '../testing/repository.js';
import { ViewFiles } from '../view-files.js';
import { rowFilterOf } from './row-filter.js';

const row = z.object({ a: z.string() });
const filterOf = (where: () => boolean, value: Schema = row) =>
  rowFilterOf(topic('t', { value, postgres: { table: 't', where } }))!;
/** The code gets `X`, which decides the filter's results, and `Y`, which does not. */
const compiled = (code: string, x = 'eu', y = 'one') => filterOf(new Function('X', 'Y', code)(x, y));

afterEach(() => {
  delete process.env['FILTER_X'];
  delete process.env['FILTER_Y'];
});

test('a declaration with where has one filter, and another has none', () => {
  const declared = topic('t', { value: row, postgres: { table: 't', where: ({ a }) => a === 'eu' } });
  expect(rowFilterOf(declared)).toBe(rowFilterOf(declared));
  expect(rowFilterOf(declared)!.test('k', '{"a":"eu"}')).toBe(true);
  expect(rowFilterOf(topic('t', { value: row, postgres: { table: 't' } }))).toBeNull();
});

describe('the id', () => {
  test('is the one that clusters have stored, so that an upgrade copies no table', () => {
    expect(compiled('const all = new Set([X]); return (r) => all.has(r.a)').id).toBe('0d70f4faa63234a4');
  });

  test.each([
    'return (r) => r.a === X',
    'const r = Y, other = () => r + Y; return (r) => r.Y === "Y" || r === `${X}` /* not this Y */',
    'const $c = { in: { X, Y } }; return (r) => r.a === $c?.in["X"].toLowerCase()',
    'const all = new Set([X]); return (r) => all.has(r.a)',
    'const all = [X]; return (r) => [...all].includes(String(r.a))',
    'const all = new Map([[1, { X }]]); return (r) => all.get(r.a)',
    'const all = { [X]: true }; all.all = all; return (r) => all[r.a]',
    'const pattern = new RegExp(X); return (r) => pattern.test(r.a)',
    'const since = new Date(X.charCodeAt(0)); return (r) => r.a > since.getTime()',
    'const bytes = Buffer.from(X); return (r) => bytes.includes(r.a)',
    'function is(a) { return a === X || is(a.up) } const lib = { Y, get is() { return is } }; return (r) => (0, lib.is)(r.a)',
    'return { where(r) { return r.a === X } }.where',
    'class A { is(a) { return a === this.x } } class B extends A {} const b = new B(); b.x = X; return (r) => b.is(r.a)',
    'process.env.FILTER_X = X; process.env.FILTER_Y = Y; return (r) => r.a === process.env.FILTER_X',
  ])('changes only with the values that the filter uses: %s', (code) => {
    const { id, idProblem } = compiled(code);
    expect(idProblem).toBeUndefined();
    expect(compiled(code, 'eu', 'two').id).toBe(id);
    expect(compiled(code, 'us').id).not.toBe(id);
  });

  test.each([
    ['const all = new WeakSet(); return (r) => all.has(r)', 'all.has has a bound or native function'],
    ['return ((x, r) => r.a === x).bind(null, X)', 'bound or native'],
    ['const c = new (class { #x = X; is(a) { return a === this.#x } })(); return (r) => c.is(r.a)', 'private fields'],
    ['return (r) => r.a === this.x', 'uses this'],
    ['return (r) => process.env[r.a]', 'process.env is used as a whole'],
    ['return (r) => eval("X")', 'native'],
  ])('is never the same if a value cannot be read: %s', (code, reason) => {
    expect(compiled(code).idProblem).toContain(reason);
    expect(compiled(code).id).not.toBe(compiled(code).id);
  });

  test('is the same for files and their bundle, and changes with an imported constant', async () => {
    const config = (region: string, port: number) => ({
      'src/config.ts': `export const REGION = '${region}', PORT = ${port};
      export const isOurs = (a: string) => a === REGION;`,
    });
    const repository = new Repository({
      ...config('eu', 1),
      'src/all.ts': "export * from './config';",
      'src/views.ts': `import { topic } from 'tideline/views';
        import * as all from './all';
        const value = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
        export const t = topic('t', { value, postgres: { table: 't', columns: { a: 'a' }, where: (r) => all.isOurs(r.a) } });`,
    });
    const [views, out] = [repository.path('src/views.ts'), repository.path('out')];
    const idIn = async (path: string) => rowFilterOf((await ViewFiles.open(path, false)).topics[0])!.id;
    try {
      const id = await idIn(views);
      repository.write(config('eu', 2));
      await bundleViews({ views, out, include: [], warn: () => undefined });
      expect(await idIn(out)).toBe(id);
      repository.write(config('us', 2));
      expect(await idIn(views)).not.toBe(id);
    } finally {
      repository.remove();
    }
  });
});

describe('a changed schema', () => {
  const keepsAll = () => true;
  const tree: z.ZodType = z.lazy(() => z.array(tree));
  const ofZod = (a: z.ZodType) => z.object({ a, tree: tree.optional(), id: z.string().default(() => randomUUID()) });

  test.each<[string, boolean, (x: string) => Schema]>([
    ['a label of zod', false, (x) => ofZod(z.enum(x === 'a' ? ['a'] : ['a', 'default']).default('a'))],
    ['a label of valibot', false, (x) => v.object({ a: v.picklist(['c', x]) })],
    ['a label of ArkType', false, (x) => type({ a: type.enumerated('c', x), b: 'string.trim' })],
    ['a check', false, (x) => ofZod(z.string().refine((a) => a !== x))],
    ['nullable', false, (x) => ofZod(x === 'a' ? z.coerce.date() : z.coerce.date().nullable())],
    ['a label with a fallback', true, (x) => ofZod(z.enum(['c', x]).catch('c'))],
    ['a coercion', true, (x) => ofZod(x === 'a' ? z.coerce.date() : z.coerce.number())],
    ['an inner field', true, (x) => ofZod(z.object({ [x]: z.string() }))],
    ['a default of zod', true, (x) => ofZod(z.string().default(x))],
    ['a default of valibot', true, (x) => v.object({ a: v.optional(v.string(), x) })],
    ['a default of ArkType', true, (x) => type({ a: ['string', '=', x] })],
    ['a transform of zod', true, (x) => ofZod(z.string().transform((a) => a + x))],
    [
      'a transform of valibot',
      true,
      (x) =>
        v.object({
          a: v.pipe(
            v.string(),
            v.transform((a) => a + x),
          ),
        }),
    ],
    ['a transform of ArkType', true, (x) => type({ a: type('string').pipe((a) => a + x) })],
  ])('changes schemaId, and the id only if the filter gets other values: %s', (_name, changesId, schemaWith) => {
    const used = schemaWith('a');
    const first = filterOf(keepsAll, used);
    first.test('k', '{"a":"a","tree":[[]]}');
    for (const same of [used, schemaWith('a')])
      expect(filterOf(keepsAll, same)).toMatchObject({ id: first.id, schemaId: first.schemaId });
    const changed = filterOf(keepsAll, schemaWith('b'));
    expect([changed.id !== first.id, changed.schemaId !== first.schemaId]).toEqual([changesId, true]);
  });
});
