import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from '@jest/globals';
import { PlannedViews, codeChangeOf, codePrintOf, type CodePrint } from '#views';
import { bundleViews } from '../bundling/bundling.js';
import { Repository, type Files } from '../testing/repository.js';
import { ViewFiles } from '../view-files.js';

const repositories: Repository[] = [];
afterEach(() => {
  for (const repository of repositories.splice(0)) repository.remove();
  delete process.env['PRINTS_RATE'];
});

const HEAD = `import { Apply, View, count, events, fold, sum, table, topic } from 'tideline/views'; import { z } from 'zod';`;
const paid = (fields = '', options = ''): string =>
  `export const t = topic('t', { events: { paid: z.object({ n: z.int(), ${fields} }) }, ${options} });`;
const folded = (result = 'n', options = 'version: 1'): string =>
  `export const a = fold(t, { name: 'a', initial: 0, on: { paid: (s, { n }) => s + ${result} }, ${options} });`;
const summed = (result: string, rest = ''): string =>
  `events(t).aggregate({ n: sum(({ n }) => ${result}) })${rest}.view({ name: 'a', version: 1 })`;
const sent = (name: string, source: string, result: string): string =>
  `${source === 't' ? 'events(t)' : source}.map(({ n }) => ${result}).to('${name}-out', { name: '${name}', version: 1 })`;
const T = paid();
const A = folded();
const COUNTED = `.aggregate({ n: count() }).view({ name: 'b', version: 1 })`;
const FEE = { 'fee.ts': 'export const feeOf = (n) => n * §;' };

/** The text of views.ts, and other files. `§` is 1 in the first release and 2 in the second, and `«A¦B»` is A and then B. */
type Case = [name: string, views: string, others?: Files];

const released = (views: string, others: Files = {}, number = 1): Repository => {
  const filled = (text: string): string =>
    text.replaceAll('§', String(number)).replaceAll(/«(.*?)¦(.*?)»/gs, `$${number}`);
  const files = Object.entries({ 'views.ts': HEAD + views, 'node_modules/.keep': '', ...others });
  const repository = new Repository(
    Object.fromEntries(files.map(([name, text]) => [name, typeof text === 'string' ? filled(text) : text])),
  );
  repositories.push(repository);
  for (const name of ['zod', 'valibot', 'arktype'].filter((each) => (HEAD + views).includes(`'${each}'`)))
    symlinkSync(
      join(import.meta.dirname, '../../../../node_modules', name),
      repository.path(`node_modules/${name}`),
      'junction',
    );
  return repository;
};

/** Returns the print of the projection, stream or aggregate `a`, as a node plans it. */
const printIn = async (path: string): Promise<CodePrint> => {
  const { projections, hidden } = new PlannedViews((await ViewFiles.open(path)).definitions);
  return codePrintOf([...projections, ...hidden].find(({ name }) => name.split('.').includes('a'))!)!;
};

const changeIn = async (views: string, others?: Files): Promise<string> => {
  const printOf = (number: number): Promise<CodePrint> => printIn(released(views, others, number).path('views.ts'));
  return codeChangeOf(await printOf(1), await printOf(2));
};

const rows = (cases: Case[]) => cases.map(([name, views, others]) => ({ name, views, others }));

describe('a release changes the code of a view', () => {
  // prettier-ignore
  test.each(rows([
    ['in a handler', T + folded('§')],
    ['in its first state', T + A.replace('initial: 0', 'initial: §')],
    ['in a constant', `const R = §; ${T} ${folded('R')}`],
    ['in an imported function', `import { feeOf } from './fee'; ${T} ${folded('feeOf(n)')}`, FEE],
    ['in JSON', `import r from './r.json'; ${T} ${folded('r.LU')}`, { 'r.json': '{ "LU": § }' }],
    ['in a package', `import p from 'p'; ${T} ${folded('p(n)')}`, { 'node_modules/p/index.js': 'module.exports = () => §;' }],
    ['in the function that it takes from a package', `import { «min¦max» as f } from 'p'; ${T} ${folded('f(n)')}`, { 'node_modules/p/index.js': '' }],
    ['by an assignment', `const R = {}; R.LU = §; ${T} ${folded('R.LU')}`],
    ['although it reads a file', `import { existsSync } from 'node:fs'; const R = §; ${T} ${folded('R + existsSync(n)')}`],
    ["in a class's other method", `${T} @View({ topic: t, name: 'a', version: 1 }) export class Of { @Apply() on() { return this.fee(); } fee() { return §; } }`],
    ['in the argument of a factory', `${T} const of = (R) => fold(t, { name: 'a', version: 1, initial: 0, on: () => R }); export const a = of(§);`],
    ['in an aggregate of events', `const R = §; ${T} export const a = ${summed('n * R')};`],
    ['in an aggregate that is not exported', `const R = §; ${T} const a = ${summed('n * R')}; export const b = a${COUNTED};`],
    ['in a stream', `import { feeOf } from './fee'; ${T} export const a = ${sent('a', 't', 'feeOf(n)')};`, FEE],
    ['in a stream that is not exported', `const R = §; ${T} const a = ${sent('a', 't', 'R')}; export const b = a${COUNTED};`],
    ['in a default', paid('tip: z.int().default(§)') + A],
    ['in a default that a field gains', paid('tip: z.int().«optional()¦default(0)»') + A],
    ['in a fallback', paid('tip: z.int().catch(§)') + A],
    ['in a coercion', paid('tip: z«¦.coerce».number()') + A],
    ['in a function that a transform imports', `import { feeOf } from './fee'; ${paid('tip: z.int().transform((n) => feeOf(n))')} ${A}`, FEE],
    ['in a constant of an upgrade', `const R = §; ${paid('', 'upgrade: { paid: (old) => ({ n: R, ...old }) }')} ${A}`],
    ['in the time of a topic that is not exported', `${paid('', 'at: ({ n }) => n * §').replace('export', '')} export const a = ${summed('n')};`],
    ['in a default of valibot', `import * as v from 'valibot'; export const t = topic('t', { events: { paid: v.object({ n: v.optional(v.number(), §) }) } }); ${A}`],
    ['in a default of ArkType', `import { type } from 'arktype'; export const t = topic('t', { events: { paid: type({ n: 'number = §' }) } }); ${A}`],
  ]))('$name', async ({ views, others }) => {
    expect(await changeIn(views, others)).toBe('code');
  });
});

describe('a release is harmless for a view', () => {
  // prettier-ignore
  test.each(rows([
    ['with new fields', paid('«¦note: z.string().trim().optional(), tip: z.int().default(0)»') + A],
    ['with a new field beside conversions', paid('at: z.coerce.date().default(() => new Date()), m: z.int().transform((m) => m + 1), «¦x: z.int().catch(0)»') + A],
    ['with a new field of ArkType', `import { type } from 'arktype'; export const t = topic('t', { events: { paid: type({ n: 'number', «¦tip: 'number = 0'» }) } }); ${A}`],
    ['with a new type of event', T.replace('paid:', '«¦refunded: z.object({ n: z.int().default(1) }),» paid:') + A],
    ['with a wider enum and limit', `const MAX = §; ${paid(`kind: z.enum(['a'«¦, 'b'»]).default('a'), m: z.int().max(MAX)`)} ${A}`],
    ['with other settings of its topic', paid('', 'partitions: §, retention: { ms: §000000 }') + A],
    ['with a new field in a topic that a function declares', `const of = (paid) => topic('t', { events: { paid } }); export const t = of(z.object({ «¦m: z.int()» })); ${A}`],
    ['with a new field in a topic of a package', `import { t } from 'p'; ${A}`, { 'node_modules/p/index.js': `exports.t = { name: 't', kind: 'events', settings: {}, events: { paid: { '~standard': { version: 1, vendor: 'v§', validate: (value) => ({ value }) } } }, [Symbol.for('tideline.topic')]: true };` }],
    ['with another version and other indexes', T + folded('n', `version: §, «from: 'latest'¦by: [['n']], indexes: { big: (s) => 'x' }»`)],
    ['without its migrate', `${T} «const old = fold(t, { name: 'a', version: 1, initial: 0, on: () => 1 });¦» ${folded('n', 'version: 2, «migrate: { from: old, state: (s) => s }¦»')}`],
    ['without an option that its factory passes on', `${T} const of = (options) => fold(t, { name: 'a', initial: 0, on: () => 1, ...options }); export const a = of({ version: 1, «from: 'latest'¦» });`],
    ['with another layout', T + folded(`«Number('1')¦(Number(\n"1", /* one */\n))»`)],
    ['under the name of an old version', `${T} @View({ topic: t, name: 'a', version: 1 }) export class Of«¦V1» { @Apply() on() { return 1; } }`],
    ['if a function moves to another file', `«const feeOf = (n) => n;¦import { feeOf } from './fee';» ${T} ${folded('feeOf(n)')}`, { 'fee.ts': 'export const feeOf = (n) => n;' }],
    ['with another line in the log', `console.assert(§); ${T} ${A}`],
    ['with another step after its aggregate', `${T} export const a = ${summed('n', '«¦.filter(({ n }) => n > 0)»')};`],
    ['with a change in the stream before it', `${T} const b = ${sent('b', 't', '§')}; export const a = ${sent('a', 'b', 'n')};`],
    ['with a change in the view that reads it', `${T} const a = ${sent('a', 't', 'n')}; export const b = a.filter(() => § > 0)${COUNTED}; «¦console.assert(1);»`],
    ['with a change in the view that it looks up', `${T} export const b = table('u').filter(() => § > 0).view({ name: 'b', version: § }); export const a = events(t).lookup(b, () => 'k', (n) => n).to('out', { name: 'a', version: 1 });`],
  ]))('$name', async ({ views, others }) => {
    expect(await changeIn(views, others)).toBe('harmless');
  });
});

test('a change in another view is none', async () => {
  expect(await changeIn(`${T} ${A} export const b = ${sent('b', 't', '§')};`)).toBe('none');
});

test('a bundle has the print of its sources in any environment, and one of 0.6.0 has only the whole', async () => {
  const views = `import p from 'p'; const R = Number(process.env.PRINTS_RATE); ${paid('tip: z.number().default(R)')} ${folded('p * R')}`;
  const repository = released(views, {
    'p/package.json': { name: 'p' },
    'p/index.js': 'module.exports = 1;',
    'p/.env': '',
    'node_modules/p': '-> p',
  });
  const [path, out] = [repository.path('views.ts'), repository.path('out')];
  await bundleViews({ views: path, out, include: [], warn: () => undefined });
  const print = await printIn(path);
  process.env['PRINTS_RATE'] = '7';
  expect([print.isComplete, await printIn(out)]).toEqual([true, JSON.parse(JSON.stringify(print))]);

  const manifest = JSON.parse(readFileSync(join(out, 'tideline-views.json'), 'utf8'), (name, value) =>
    name === 'outline' && 'isAlias' in value ? undefined : value,
  ) as object;
  repository.write({ 'out/tideline-views.json': manifest });
  expect(await printIn(out)).toMatchObject({ whole: print.whole, own: null });
});

test('a print is incomplete if the code reads files', async () => {
  const views = `import { existsSync } from 'node:fs'; ${T} ${folded('existsSync(n)')}`;
  expect((await printIn(released(views).path('views.ts'))).isComplete).toBe(false);
});
