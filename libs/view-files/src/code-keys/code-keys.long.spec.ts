import fs, { readFileSync, symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, relative } from 'node:path';
import { afterEach, describe, expect, test } from '@jest/globals';
import { DerivedDefinition, codeKeyOf, topicsOf, type CodeKey } from '#views';
import { bundleViews } from '../bundling/bundling.js';
import { Repository, type Files } from '../testing/repository.js';
import type { BundleManifest } from '../view-bundle.js';
import { ViewFiles } from '../view-files.js';

const repositories: Repository[] = [];
afterEach(() => {
  for (const repository of repositories.splice(0)) repository.remove();
  delete process.env['KEYS_RATE'];
});

const HEAD = `import { Apply, View, sum, table, topic } from 'tideline/views';
const schema = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
`;
const view = (name: string, result: string): string =>
  `export const ${name} = table('orders').aggregate({ n: sum((row) => ${result}) }).view({ name: '${name}', version: 1 });`;
/** The view whose key the tables are about. */
const a = (result: string): string => view('a', result);
const b = (result: string): string => view('b', result);
const RATES = `const RATES = { LU: 0 }; ${a('RATES.LU')}`;
const FACTORY = `const of = (name, f) => table('orders').aggregate({ n: sum(f) }).view({ name, version: 1 });`;
const FS = `import { readFileSync } from 'node:fs';`;
const ZOD = `import { z } from 'zod';`;
const projection = (name: string, body: string): string =>
  `@View({ topic: 'orders', name: '${name}', version: 1 }) export class Of${name} { ${body} }`;

/** The text of views.ts, and other files. `§` is 1 in the first release and 2 in the second, and `«A¦B»` is AB and then BA. */
type Case = [name: string, views: string, others?: Files];

/** Each release lies in a new folder. */
const released = (views: string, others: Files = {}, number = 1): Repository => {
  const filled = (text: string): string =>
    text.replaceAll('§', String(number)).replace(/«(.*)¦(.*)»/s, number === 1 ? '$1$2' : '$2$1');
  const files = Object.entries({ 'views.ts': HEAD + views, 'node_modules/.keep': '', ...others });
  const repository = new Repository(
    Object.fromEntries(files.map(([name, text]) => [name, typeof text === 'string' ? filled(text) : text])),
  );
  repositories.push(repository);
  if (views.includes(ZOD))
    symlinkSync(
      join(import.meta.dirname, '../../../../node_modules/zod'),
      repository.path('node_modules/zod'),
      'junction',
    );
  return repository;
};

const keyIn = async (path: string, isWatched = false): Promise<CodeKey> => {
  const files = await ViewFiles.open(path, isWatched);
  const found = files.definitions.find(({ name }) => name === 'a') ?? topicsOf(files).get('a')!;
  const { print: _, ...key } = codeKeyOf(found instanceof DerivedDefinition ? found.step : found)!;
  return key;
};

/** Returns the names of the parts that differ, or the reason for a missing key. */
const changesOf = (one: CodeKey, other: CodeKey): string[] | string => {
  if ('whyNone' in one) return one.whyNone;
  if ('whyNone' in other) return other.whyNone;
  return Object.keys({ ...one.parts, ...other.parts }).filter((name) => one.parts[name] !== other.parts[name]);
};

const changesIn = async (views: string, others?: Files): Promise<string[] | string> => {
  const keyOf = (number: number): Promise<CodeKey> => keyIn(released(views, others, number).path('views.ts'));
  return changesOf(await keyOf(1), await keyOf(2));
};

const rows = (cases: Case[]) => cases.map(([name, views, others]) => ({ name, views, others }));

describe('a release changes the key of the code', () => {
  // prettier-ignore
  test.each(rows([
    ['in a constant behind a function', `const R = §; function f() { return { R }.R; } ${a('f()')}`],
    ['in a default of a parameter', `const R = §; const f = ({ x = R }) => x; ${a('f(row)')}`],
    ['in a name that another block hides', `const R = §; ${a('{ { const R = 0; } return R; }')}`],
    ['in a computed name of a method', `const R = §; const o = { [R](R) {} }; ${a('o')}`],
    ['in JSON', `import r from './r.json'; ${a('r.LU')}`, { 'r.json': '{ "LU": § }' }],
    ['behind re-exports', `import { S } from './i'; ${a('S')}`, { 'i.ts': `export * from './j';`, 'j.ts': `export { default as S } from './k';`, 'k.ts': 'export default §;' }],
    ['in a namespace that is passed on', `import * as r from './r'; ${a('Object.values(r)[0]')}`, { 'r.ts': 'export const R = §;' }],
    ['in CommonJS', `import r from './r.cjs'; ${a('r.f()')}`, { 'r.cjs': 'exports.R = §; exports.f = () => 0;' }],
    ["behind CommonJS's this", `const r = require('./r.cjs'); ${a('r.f()')}`, { 'r.cjs': 'exports.R = §; exports.f = function () { return this.R; };' }],
    ['behind a top-level await', `const { R } = await import('./r'); ${a('R')}`, { 'r.ts': 'export const R = await §;' }],
    ['in an enum', `enum E { A = §, B } const e = E; ${a('e[row.x]')}`],
    ['in a static field', projection('a', 'static R = §; @Apply() on() { return Ofa.R; }')],
    ['in the argument of a decorator', projection('a', `@Apply('t§') on() { return 1; }`)],
    ["by the application's decorator", `${RATES} const D = (n) => () => { RATES.LU = n; }; @D(§) class C {}`],
    ['in a factory of several views', `${FACTORY} const make = () => [of('a', () => §), of('b', () => 0)]; export const [a, b] = make();`],
    ['in the schema of a topic that is not exported', `const s = { ...schema, n: § }; const t = topic('a', { value: s }); export const b = table(t).view({ name: 'b', version: 1 });`],
    ['by an assignment', `${RATES} RATES.LU = §;`],
    ['by an assignment to an alias in a constant', `${RATES} const r = RATES; const x = (r.LU = §);`],
    ['by a later value of a variable', `let R = 0; ${a('R')} R = §;`],
    ['by a var in a block', `if (true) { var R = §; } ${a('R')}`],
    ['by a method in a constant', `const m = new Map(); ${a('m.get(1)')} const x = m.set(1, §);`],
    ['by a borrowed method', `const l = []; ${a('l[0]')} const x = [].push.call(l, §);`],
    ['by Object.assign', `${RATES} const x = Object.assign(RATES, { LU: § });`],
    ['by Object.assign under another name', `${RATES} const { assign: put } = Object; const x = put(RATES, { LU: § });`],
    ['by a method that is passed on', `const s = new Set(); ${a('s.has(1)')} const x = [§].forEach(s.add, s);`],
    ['by a function that changes its argument', `${RATES} const f = (o, n) => { o.LU = n; }; const x = f(RATES, §);`],
    ['by a callback', `${RATES} const x = [§].map((n) => (RATES.LU = n));`],
    ['by a constructor', `${RATES} class C { constructor(n) { RATES.LU = n; } } const c = new C(§);`],
    ['by a static block', `${RATES} class C { static { RATES.LU = §; } }`],
    ['by the state of a closure', `const next = (() => { let n = 0; return (by) => (n += by); })(); const x = next(§); const R = next(0); ${a('R')}`],
    ['by a patch in a file that is only imported', `import './setup'; ${a('1')}`, { 'setup.ts': 'class C {} C.prototype.x = §;' }],
    ['by a setting of zod', `${ZOD} const x = z.config({ n: § }); export const a = topic('a', { value: z.string() });`],
    ['by a call of a package', `import p from 'p'; const x = p.tune(§); ${a('p.rate')}`, { 'node_modules/p/index.js': 'exports.tune = () => 0;' }],
    ['by a package that gets an object', `import merge from 'p'; ${RATES} const x = merge(RATES, §);`, { 'node_modules/p/index.js': 'module.exports = () => 0;' }],
    ["by another view's assignment", `export let R = 0; ${a('R')} ${b('(R = §)')}`],
    ["by another view's pattern", `let R = 0; ${a('R')} ${b('([R] = [§])')}`],
    ["by another view's call", `${RATES} const f = (o, n) => (o.LU = n); ${b('f(RATES, §)')}`],
    ["by another view's write to a global", `${a('globalThis.R')} ${b('(globalThis.R = §)')}`],
    ['by the order of a read and a write', `const o = { n: 0 }; «const R = o.n;¦o.n = 1;» ${a('R')}`],
    ['by the order of exports', `«export const S = 1;¦export const R = S ?? 0;» ${a('R')}`],
    ['by the order of imports', `«import './i';¦import './j';» ${a('1')}`, { 'i.ts': 'Object.keysRate = 1;', 'j.ts': 'delete Object.keysRate;' }],
    ['by two files that trade their values', `import { R } from './i'; import { R as S } from './j'; ${a('R - S')}`, { 'i.ts': '«export const R = 1;//¦export const R = 2;//»', 'j.ts': '«export const R = 2;//¦export const R = 1;//»' }],
  ]))('$name', async ({ views, others }) => {
    expect(await changesIn(views, others)).toEqual(['its code']);
  });
});

describe('a release changes the key of a package', () => {
  const main = { 'node_modules/p/index.js': `module.exports = () => require('q');` };
  // prettier-ignore
  test.each<[string, Files]>([
    ['in a patched file', { ...main, 'node_modules/p/data/rates.csv': '§' }],
    ['in its dependency', { ...main, 'node_modules/p/package.json': { dependencies: { q: '1' } }, 'node_modules/q/index.js': '§' }],
    ['in a dependency that it does not declare', { 'node_modules/p/index.js': `require('q');`, 'node_modules/q/index.js': '§' }],
    ['in a workspace', { 'p/package.json': { name: 'p' }, 'p/index.js': '§', 'node_modules/p': '-> p' }],
  ])('%s', async (_, others) => {
    expect(await changesIn(`import p from 'p'; ${a('p()')}`, others)).toEqual(['the package p']);
  });
});

test.each([
  ['a locale', 'p/de§', { 'node_modules/p/de1.js': '', 'node_modules/p/de2.js': '' }],
  ['a plugin', 'q', { 'node_modules/q/package.json': '{}', 'node_modules/q/index.js': `require('p').rate = §;` }],
])('%s of a package changes the key, although only another view names it', async (_, specifier, others) => {
  const views = `import p from 'p'; import other from '${specifier}'; ${a('p.rate')} ${b('other')}`;
  const own = { 'node_modules/p/package.json': '{}', 'node_modules/p/index.js': '' };
  expect(await changesIn(views, { ...own, ...others })).toEqual(['the package p']);
});

describe('the files that a package reads outside its folder', () => {
  const VIEWS = `import p from 'p'; ${a('p.rate')}`;
  const READS = `exports.rate = require('fs').readFileSync(root + '/rates/LU.json', 'utf8');`;
  /** The package finds the application by the variable, as others do by the working directory. */
  const withPackage = (code: string, files: Files = {}): Files => ({
    'node_modules/p/index.js': `const fs = require('fs'), root = process.env.KEYS_RATE; ${code}`,
    'rates/LU.json': '16',
    ...files,
  });

  /** Node loads a package once, so each start gets its own copy of the code, beside the same folder of rates. */
  const changesAfter = async (change: Files, files: Files, views = VIEWS, isBundled = false) => {
    const site = released('', files);
    process.env['KEYS_RATE'] = site.root;
    const start = async (): Promise<CodeKey> => {
      const repository = released(views, files);
      const [path, out] = [repository.path('views.ts'), repository.path('out')];
      if (isBundled) await bundleViews({ views: path, out, include: [], warn: () => undefined });
      return keyIn(isBundled ? out : path);
    };
    const before = await start();
    site.write(change);
    const changes = changesOf(before, await start());
    const inSite = (part: string): string => part.replace(relative('.', site.root), '').replaceAll('\\', '/');
    return typeof changes === 'string' ? changes : changes.map(inSite);
  };
  const LU = ['/rates/LU.json, which the package p reads,'];

  // prettier-ignore
  test.each<[string, Files, Files, string[], string?]>([
    ['a changed file', { 'rates/LU.json': '17' }, withPackage(READS), LU],
    ['a file that a top-level call reads', { 'rates/LU.json': '17' }, withPackage(`exports.load = () => fs.promises.readFile(root + '/rates/LU.json');`), LU, `import p from 'p'; const R = await p.load(); ${a('R')}`],
    ['a file that was missing', { 'rates/local.json': '17' }, withPackage(`try { fs.readFileSync(root + '/rates/local.json'); } catch {}`), ['/rates/local.json, which the package p reads,']],
    ['a file that only has to exist', { 'rates/on': '' }, withPackage(`exports.rate = fs.existsSync(root + '/rates/on');`), ['/rates/on, which the package p reads,']],
    ['a new file in a listed folder', { 'rates/DE.json': '19' }, withPackage(`exports.rate = fs.readdirSync(root + '/rates');`), ['/rates, which the package p reads,']],
    ['a file that a dependency reads', { 'rates/LU.json': '17' }, withPackage(`module.exports = require('q');`, { 'node_modules/q/index.js': `const root = process.env.KEYS_RATE; ${READS}` }), ['/rates/LU.json, which the package q reads,']],
    ['no file that nothing reads', { 'rates/DE.json': '19' }, withPackage(READS), []],
    ['no file that the package only writes', { log: 'more' }, withPackage(`fs.closeSync(fs.openSync(root + '/log', 'a'));`), []],
    ["no file of another view's package", { 'rates/LU.json': '17' }, withPackage(READS), [], `import p from 'p'; ${a('1')} ${b('p.rate')}`],
  ])('the key has %s', async (...[, change, files, parts, views]) => {
    expect(await changesAfter(change, files, views)).toEqual(parts);
  });

  test('the key of a bundle has them too', async () => {
    expect(await changesAfter({ 'rates/LU.json': '17' }, withPackage(READS), VIEWS, true)).toEqual(LU);
  });

  test('the key has a JSON file that is required by a computed name, and the functions of fs are put back', async () => {
    const { readFileSync: before } = fs;
    const files = withPackage(`try { exports.rate = require(root + '/rates/local'); } catch {}`);
    const changes = await changesAfter({ 'rates/local.json': '17' }, files);
    expect(changes).toContain('/rates/local.json, which the package p reads,');
    expect(fs.readFileSync).toBe(before);
  });

  test('a view has no key if the application has loaded such a package before', async () => {
    const repository = released(VIEWS, withPackage(READS));
    process.env['KEYS_RATE'] = repository.root;
    createRequire(repository.path('main.js'))('p');
    expect(await keyIn(repository.path('views.ts'))).toEqual({
      whyNone: expect.stringMatching(/the package p .* had loaded it before the views/),
    });
  });
});

test('another time zone changes the key', async () => {
  const path = released(a('1')).path('views.ts');
  const [before, zone] = [await keyIn(path), process.env['TZ']];
  process.env['TZ'] = 'Pacific/Chatham';
  const after = await keyIn(path).finally(() => {
    if (zone === undefined) delete process.env['TZ'];
    else process.env['TZ'] = zone;
  });
  expect(changesOf(before, after)).toEqual(['the time zone']);
});

describe('a release keeps the key', () => {
  // prettier-ignore
  test.each(rows([
    ['with other comments and types', `/** § */ interface I { n: § } const f = (n: §) => /* § */ n; ${a('f(1)')}`],
    ['with another view, and a new export', `${RATES} ${b('RATES.LU * §')} export const x§ = 1;`],
    ['with another order', `«const f = () => R;¦const R = 1;» ${a('f()')}`],
    ['with a constant that has the name of a parameter', `const row = §; ${a('row.n')}`],
    ['with another topic of zod', `${ZOD} const s = z.object({ at: z.number().default(() => Date.now()) }); export const a = topic('a', { value: s }); const t = s.extend({ n§: z.int() }); export const b = topic('b', { value: t });`],
    ['with another view of a factory', `${FACTORY} export const a = of('a', () => 1); export const b = of('b', () => { const l = []; l.push(§); return l[0]; });`],
    ['with another export behind a barrel', `import { R } from './i'; ${a('R')}`, { 'i.ts': `export * from './j';`, 'j.ts': 'export const R = 1, T = 1; export const S = §;' }],
    ['of a topic that only another file exports', `import { t } from './t'; export const b = table(t).view({ name: 'b', version: § });`, { 't.ts': `${HEAD} export const t = topic('a', { value: schema });` }],
    ['with another enum', `${RATES} export enum E { A = § }`],
    ['with a projection that changes its state', `enum E { A } const e = () => E; ${a('e()')} ${projection('b', '@Apply() on(state) { state.n += § + e().A; return state; }')}`],
    ['with a view that fills its own cache', `${RATES} const m = new Map(); ${b('m.set(1, §).size')}`],
    ['with a service of Nest', `import { Injectable } from '@nestjs/common'; ${RATES} @Injectable() export class S { async f() { this.n = await fetch(RATES.LU + §); } }`, { 'node_modules/@nestjs/common/index.js': 'exports.Injectable = () => () => {};' }],
    ['with a view that reads a file', `${FS} ${FACTORY} const R = readFileSync(__filename).length + §; export const a = of('a', () => 1); export const b = of('b', () => R);`],
    ['with dates and hashes', `import { createHash } from 'node:crypto'; const D = new Date(0); ${a('createHash(D)')}`],
  ]))('$name', async ({ views, others }) => {
    expect(await changesIn(views, others)).toEqual([]);
  });
});

describe('a view has no key if its code uses', () => {
  // prettier-ignore
  test.each(rows([
    ['node:fs', `${FS} ${a('readFileSync(row.path)')}`],
    ['node:fs', `${FS} ${RATES} RATES.LU = readFileSync.length;`],
    ['node:child_process', a(`require('child_process')`)],
    ['fetch', a('globalThis.fetch(row.url)')],
    ['eval', `${RATES} const x = eval('RATES.LU = 1');`],
    ['Function', a(`new Function('return 1')()`)],
    ['require or import() with a computed name', a('import(row.name)')],
    ['require or import() for ./r', a(`require('./r').R`), { 'r.ts': 'export const R = 1;' }],
    ['__dirname', `import { join } from 'node:path'; const R = join(__dirname, 'r'); try { process.loadEnvFile(R); } catch {} ${a('R')}`],
    ['process.cwd', `${RATES} RATES.LU = process.cwd().length;`],
    ['all of globalThis', a('globalThis[row.name]')],
    ['process.argv', a('process.argv.length')],
    ['import.meta', a('import.meta.url')],
    ['Date while', `const R = new Date(); ${a('R')}`],
    ['Date.now while', `const now = () => Date.now(); const R = now(); ${a('R')}`],
    ['Date.now while', `const o = { get now() { return Date.now(); } }; const R = o.now; ${a('R')}`],
    ['Math.random while', `const { random } = Math; const R = random(); ${a('R')}`],
    ['crypto.randomUUID while', `import { randomUUID } from 'node:crypto'; const R = randomUUID(); ${a('R')}`],
    ['dayjs for the time', `import dayjs from 'dayjs'; const R = dayjs().year; ${a('R')}`, { 'node_modules/dayjs/index.js': 'module.exports = () => 1;' }],
    ['a getter that changes something', `let n = 0; const o = { get next() { return n++; } }; const R = o.next; ${a('R')}`],
  ]))('$name', async ({ name, views, others }) => {
    const key = await keyIn(released(views, others).path('views.ts'));
    expect(key).toEqual({ whyNone: expect.stringContaining(`views.ts uses ${name}`) });
  });
});

test('a bundle and watched files have the keys of their sources, and a bundle without a fitting list has none', async () => {
  const repository = released(`import r from './r.json'; import p from 'p'; ${a('r.LU + p')}`, {
    'r.json': '{ "LU": 1 }',
    'node_modules/p/index.js': 'module.exports = 1;',
  });
  const [views, out] = [repository.path('views.ts'), repository.path('out')];
  await bundleViews({ views, out, include: [], warn: () => undefined });
  const key = await keyIn(views);
  expect(changesOf(key, await keyIn(out))).toEqual([]);
  expect(changesOf(key, await keyIn(views, true))).toEqual([]);

  const manifest = JSON.parse(readFileSync(join(out, 'tideline-views.json'), 'utf8')) as BundleManifest;
  const json = manifest.modules['r.json'];
  for (const change of [{ outline: undefined }, { code: json.code.replace('1', '2') }]) {
    const modules = { ...manifest.modules, 'r.json': { ...json, ...change } };
    repository.write({ 'out/tideline-views.json': { ...manifest, modules } });
    expect(await keyIn(out)).toEqual({ whyNone: expect.stringContaining('make it again with tideline bundle') });
  }
});
