import 'reflect-metadata';
import { resolve } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { bundleViews } from './bundling/bundling.js';
import { Repository, declaring, seenBy, type Files } from './testing/repository.js';
import { ViewFiles } from './view-files.js';

const config = (compilerOptions: object, more = {}) => ({ 'tsconfig.json': { compilerOptions, ...more } });
const ESM = { ...config({ module: 'nodenext' }), 'package.json': { type: 'module' } };
const TYPESCRIPT_5 = { 'node_modules/typescript/package.json': { version: '5.1.3' } };
const METADATA = { experimentalDecorators: true, emitDecoratorMetadata: true };
const from = (specifier: string) => ({ 'src/value.ts': `export { value } from '${specifier}';` });
const FIVE = 'export const value: number = 5;';
const FIELD = `class Dto { constructor(from: object) { Object.assign(this, from); } }
class Order extends Dto { cents!: number; }
export const value = new Order({ cents: 5 }).cents ?? 'lost';`;
const DUAL = {
  'node_modules/dual/package.json': { exports: { types: './a.d.ts', import: './a.mjs', require: './a.cjs' } },
  'node_modules/dual/a.d.ts': 'export const value: string;',
  'node_modules/dual/a.mjs': "export const value = 'imported';",
  'node_modules/dual/a.cjs': "exports.value = 'required';",
};
const workspace = (manifest: object, files: Files): Files => ({
  ...from('@shop/shared'),
  'packages/shared/package.json': { name: '@shop/shared', ...manifest },
  ...Object.fromEntries(Object.entries(files).map(([name, text]) => [`packages/shared/${name}`, text])),
  'node_modules/@shop/shared': '-> packages/shared',
});

/** In each application, src/value.ts exports the given value. */
const APPLICATIONS: [string, unknown, Files][] = [
  [
    'an alias of an extended config with comments',
    5,
    {
      'config/base.json': '\uFEFF{ // Shared.\r\n "compilerOptions": { "paths": { "@app/*": ["../libs/*/src"] }, } }',
      ...config({ optionOfTomorrow: true }, { extends: './config/base.json' }),
      ...from('@app/shared'),
      'libs/shared/src/index.ts': FIVE,
    },
  ],
  ['an import from baseUrl', 5, { ...config({ baseUrl: './' }), ...from('src/five'), 'src/five.ts': FIVE }],
  [
    'a source beside its stale JavaScript',
    5,
    { ...from('./five'), 'src/five.ts': FIVE, 'src/five.js': 'exports.value = 4;' },
  ],
  [
    'imports with the extensions .ts and .tsx',
    5,
    { ...from('./a.ts'), 'src/a.ts': "export * from './b';", 'src/b.tsx': FIVE },
  ],
  [
    '"imports" that lead to a source',
    5,
    { 'package.json': { imports: { '#lib/*': './lib/*.ts' } }, ...from('#lib/five'), 'lib/five.ts': FIVE },
  ],
  [
    '"imports" that lead to the stale output',
    5,
    {
      ...config({ module: 'nodenext', rootDir: 'src', outDir: 'dist' }),
      'package.json': { type: 'module', imports: { '#*': './dist/*.js' } },
      ...from('#five'),
      'src/five.ts': FIVE,
      'dist/five.js': 'export const value = 4;',
    },
  ],
  [
    '"imports" that lead to a package',
    'required',
    { 'package.json': { imports: { '#dual': 'dual' } }, ...DUAL, ...from('#dual') },
  ],
  [
    'a workspace package of sources with its own config',
    5,
    workspace(
      { exports: './src/index.ts' },
      {
        ...config({ target: 'ES2021', paths: { '~/*': ['./src/*'] } }),
        'src/index.ts': "export * from '~/order';",
        'src/order.ts': FIELD,
      },
    ),
  ],
  [
    'a workspace package of sources without a config',
    5,
    {
      ...workspace({ main: 'index.ts' }, { 'index.ts': FIELD }),
      'src/tsconfig.json': { compilerOptions: { target: 'ES2021' } },
    },
  ],
  [
    'a workspace package that is built',
    5,
    workspace({ main: 'dist/index.js' }, { 'dist/index.js': 'exports.value = 5;', 'dist/index.d.ts': '' }),
  ],
  [
    'a workspace package that is not built yet',
    5,
    workspace({ main: 'dist/index.js', types: 'src/index.ts' }, { 'src/index.ts': FIVE }),
  ],
  [
    'a workspace package with a custom condition',
    5,
    {
      ...config({ customConditions: ['source'] }),
      ...workspace(
        { exports: { source: './a.ts', default: './b.js' } },
        { 'a.ts': FIVE, 'b.js': 'exports.value = 4;' },
      ),
    },
  ],
  [
    'a file that is reached through a link and by its path',
    true,
    {
      ...workspace({ main: 'index.ts' }, { 'index.ts': 'export default {};' }),
      'src/value.ts':
        "import a from '@shop/shared'; import b from '../packages/shared/index'; export const value = a === b;",
    },
  ],
  [
    'an installed package of sources',
    5,
    {
      ...from('five'),
      'node_modules/five/package.json': { main: 'a.ts' },
      'node_modules/five/a.ts': "export * from './b';",
      'node_modules/five/b.ts': FIVE,
    },
  ],
  [
    'an installed package with sources beside its JavaScript',
    4,
    { ...from('four'), 'node_modules/four/index.ts': FIVE, 'node_modules/four/index.js': 'exports.value = 4;' },
  ],
  [
    'a package that exports only for import, and awaits',
    [5, 6, ['default', 'six']],
    {
      'node_modules/late/package.json': { type: 'module', exports: { import: './a.js' } },
      'node_modules/late/a.js': 'export default await Promise.resolve(5); export const six = 6;',
      'src/value.ts':
        "import five, { six } from 'late'; import * as all from 'late'; export const value = [five, six, Object.keys(all)];",
    },
  ],
  [
    'a package of both formats in CommonJS',
    'required',
    { ...config({ module: 'nodenext' }), ...DUAL, ...from('dual') },
  ],
  ['a package of both formats in an ES module', 'imported', { ...ESM, ...DUAL, ...from('dual') }],
  [
    "a CommonJS package's default in an ES module",
    [5, 6, 6],
    {
      ...ESM,
      'node_modules/old/index.js': 'exports.__esModule = true; exports.default = 5; exports.six = 6;',
      'src/value.ts': "import old, { six } from 'old'; export const value = [old.default, old.six, six];",
    },
  ],
  [
    'namespaces without esModuleInterop',
    [5, 5, ['eur']],
    {
      ...config({ module: 'commonjs' }),
      ...TYPESCRIPT_5,
      'node_modules/five/index.js': 'module.exports = () => 5;',
      'src/rates.json': '\uFEFF{ "eur": 1 }',
      'src/value.ts':
        "import * as five from 'five'; import same from 'five'; import * as rates from './rates.json'; export const value = [five(), same(), Object.keys(rates)];",
    },
  ],
  [
    'CommonJS files that require sources',
    5,
    {
      'src/value.ts': "import get = require('./get.cjs'); export const value = get();",
      'src/get.cjs':
        "#!/usr/bin/env node\ntry { require('absent'); } catch (error) { if (error.code !== 'MODULE_NOT_FOUND') throw error; }\nmodule.exports = () => require('./a').value;",
      'src/a.ts': "export * from './b';",
      'src/b.ts': FIVE,
    },
  ],
  [
    'import.meta, with its own __dirname and require',
    ['value.ts', true, true, 'required', 1, 1],
    {
      ...ESM,
      ...DUAL,
      'src/rates.json': { eur: 1 },
      'src/value.ts': `import { createRequire } from 'node:module'; import { basename, dirname } from 'path'; import { fileURLToPath } from 'node:url';
import rates from './rates.json' with { type: 'json' };
const require = createRequire(import.meta.url), __dirname = dirname(fileURLToPath(import.meta.url));
export const value = [basename(import.meta.filename), __dirname === import.meta.dirname, import.meta.resolve('./value.ts') === import.meta.url,
  require('dual').value, require('./rates.json').eur, rates.eur];`,
    },
  ],
  [
    'top-level awaits, of two importers at once',
    [6, 7],
    {
      ...ESM,
      'src/slow.mts':
        'export let sum = 0; for await (const n of [2, 3]) sum += await new Promise<number>((end) => setImmediate(end, n));',
      'src/a.ts': "import { sum } from './slow.mjs'; export default sum + 1;",
      'src/b.ts': "import { sum } from './slow.mjs'; export default sum + 2;",
      'src/value.ts':
        "export const value = (await Promise.all([import('./a.js'), import(new URL('./b.js', import.meta.url).href)])).map((each) => each.default);",
    },
  ],
  [
    'a circle through an index file',
    6,
    {
      'src/value.ts': "import { six } from './all'; export const value = six;",
      'src/all/index.ts':
        "export * from './five'; export * as inner from './five'; export * from './six'; export const then = () => 0;",
      'src/all/five.ts': FIVE,
      'src/all/six.ts': "import { value } from '.'; export const six = value + 1;",
    },
  ],
  ['fields under the target ES2021', 5, { ...config({ target: 'ES2021' }), 'src/value.ts': FIELD }],
  ['fields under the target ES2022', 'lost', { ...config({ target: 'ES2022' }), 'src/value.ts': FIELD }],
  [
    'fields that are assigned by choice',
    5,
    { ...config({ target: 'ESNext', useDefineForClassFields: false }), 'src/value.ts': FIELD },
  ],
  ["fields under TypeScript 5's default target", 5, { ...config({}), ...TYPESCRIPT_5, 'src/value.ts': FIELD }],
  ['fields without a config', 'lost', { 'src/value.ts': FIELD }],
  [
    'a config that extends a package',
    5,
    {
      ...config({}, { extends: '@shop/config/nest.json' }),
      'node_modules/@shop/config/nest.json': { compilerOptions: { target: 'ES2021' } },
      'src/value.ts': FIELD,
    },
  ],
  [
    "a monorepo's tsconfig.app.json, which also compiles its libraries",
    5,
    {
      ...config({ target: 'ES2023' }),
      'src/tsconfig.app.json': { extends: '../tsconfig.json', compilerOptions: { target: 'ES2021' } },
      ...from('../libs/order'),
      'libs/order.ts': FIELD,
    },
  ],
  [
    'a config that only refers to others',
    5,
    {
      ...config({}, { files: [], references: [{ path: 'web.json' }, { path: 'server.json' }] }),
      'web.json': { include: ['web'] },
      'server.json': { include: ['src'], compilerOptions: { target: 'ES2021' } },
      'src/value.ts': FIELD,
    },
  ],
  [
    'standard decorators',
    10,
    {
      ...config({ target: 'ES2022' }),
      'src/value.ts':
        'const twice = (method: () => number, _context: unknown) => () => 2 * method(); class A { @twice get() { return 5; } } export const value = new A().get();',
    },
  ],
  ...[
    config({ ...METADATA, strictNullChecks: false }),
    { ...ESM, ...config({ ...METADATA, strict: false, module: 'nodenext', isolatedModules: true }) },
  ].map((files, n): [string, unknown, Files] => [
    `the metadata of imported types in ${['CommonJS', 'an ES module'][n]}`,
    ['String', 'Number', 'Address', 'Object', 'Date', 'String', 'Array', 'Array', 'Array', 'Promise'],
    {
      ...files,
      'node_modules/typescript': `-> ${resolve('node_modules/typescript')}`,
      ...from(['./order', './order.mjs'][n]),
      'node_modules/only-types/index.d.ts': 'export interface Json { a: 1 }',
      'src/kinds.ts':
        "export enum Status { Open = 'open' } export type Cents = number; export class Address {} export type Tags = string[];",
      [['src/order.ts', 'src/order.mts'][n]]:
        `import { Json } from 'only-types'; import { Address, Cents, Status, Tags } from './kinds.js';
export const value: string[] = [];
const Column = (target: object, key: string) => void value.push(Reflect.getMetadata('design:type', target, key).name);
class Order { @Column a: Status; @Column b: Cents; @Column c: Address; @Column d: Json; @Column e: Date; @Column f: string | null;
  @Column g: Address[]; @Column h: Array<string>; @Column i: Tags; @Column j: Promise<Address>; url = import.meta.url; }`,
    },
  ]),
  ...[
    ['Object', { compilerOptions: { webpack: true } }],
    ['Object', { projects: { shop: { root: '.', compilerOptions: { builder: { type: 'webpack' } } } } }],
    ['Number', { compilerOptions: { webpack: true, plugins: ['@nestjs/swagger'] } }],
    ['Number', { projects: { other: { root: 'other', compilerOptions: { webpack: true } } } }],
  ].map(([type, nest]): [string, unknown, Files] => [
    `the metadata of an imported enum under Nest's ${JSON.stringify(nest)}`,
    type,
    {
      ...config(METADATA),
      'nest-cli.json': nest,
      'src/status.ts': 'export enum Status { Open }',
      'src/value.ts': `import { Status } from './status';
class Order { @Reflect.metadata('column', true) a: Status; }
export const value = Reflect.getMetadata('design:type', Order.prototype, 'a').name;`,
    },
  ]),
  [
    'the metadata of a type whose package is not installed',
    Object,
    {
      ...config(METADATA),
      'src/value.ts': `import { Json } from 'only-types';
class Order { @Reflect.metadata('column', true) a: Json; }
export const value = Reflect.getMetadata('design:type', Order.prototype, 'a');`,
    },
  ],
  [
    'types and constants from a declaration file',
    5,
    {
      ...config({}),
      'src/kinds.d.ts': 'export interface Order {} export const enum Cents { Five = 5 }',
      'src/value.ts':
        "import { Cents } from './kinds'; export { Order } from './kinds'; export const value = Cents.Five;",
    },
  ],
  [
    "pnpm's links, with two versions of a dependency",
    [1, 2, 2],
    {
      'node_modules/.pnpm/n@1/node_modules/n/index.js': 'module.exports = 1;',
      'node_modules/.pnpm/n@2/node_modules/n/index.js': 'module.exports = 2;',
      'node_modules/.pnpm/user@1/node_modules/@a/user/package.json': {
        dependencies: { n: '2' },
        peerDependencies: { absent: '*' },
      },
      'node_modules/.pnpm/user@1/node_modules/@a/user/index.js': "module.exports = () => require('n');",
      'node_modules/.pnpm/user@1/node_modules/n': '-> node_modules/.pnpm/n@2/node_modules/n',
      'node_modules/@a/user': '-> node_modules/.pnpm/user@1/node_modules/@a/user',
      'node_modules/n': '-> node_modules/.pnpm/n@1/node_modules/n',
      'node_modules/next-n': '-> node_modules/.pnpm/n@2/node_modules/n',
      'src/value.ts':
        "import n from 'n'; import user from '@a/user'; import next from 'next-n'; export const value = [n, user(), next];",
    },
  ],
];

const repositories: Repository[] = [];
const repositoryOf = (files: Files) => {
  repositories.push(
    new Repository({
      'src/views.ts': `import { value } from './value.js';\n${declaring('orders', 'value')}`,
      ...files,
    }),
  );
  return repositories.at(-1)!;
};
afterEach(() => repositories.splice(0).forEach((each) => each.remove()));

test.each(APPLICATIONS)('views mean what the application does, also in a bundle: %s', async (_name, value, files) => {
  const repository = repositoryOf(files);
  const views = repository.path('src/views.ts');
  const warnings: string[] = [];
  const warn = (message: string) => void warnings.push(message);
  expect(seenBy(await ViewFiles.open(views, false, { warn }))).toEqual(value);
  const out = repositoryOf({}).path('bundle');
  await bundleViews({ views, out, include: [], warn });
  repository.remove();
  expect(seenBy(await ViewFiles.open(out))).toEqual(value);
  expect(warnings).toEqual([]);
});

test("TypeORM's entities get the types of their columns", async () => {
  const repository = repositoryOf({
    ...config({ ...METADATA, target: 'ES2021' }),
    'node_modules/typeorm': `-> ${resolve('node_modules/typeorm')}`,
    'src/customer.ts': `import { Entity, OneToMany } from 'typeorm'; import { Order } from './value';
export enum Tier { Gold = 'gold' }
@Entity() export class Customer { @OneToMany(() => Order, (order) => order.customer) orders: Order[]; }`,
    'src/value.ts': `import { Column, Entity, ManyToOne, Relation, getMetadataArgsStorage } from 'typeorm'; import { Customer, Tier } from './customer';
@Entity() export class Order { @Column() cents: number; @Column() tier: Tier; @Column() at: Date; @ManyToOne(() => Customer) customer: Relation<Customer>; }
export const value = getMetadataArgsStorage().filterColumns(Order).map(({ options }) => options.type);`,
  });
  expect(seenBy(await ViewFiles.open(repository.path('src/views.ts')))).toEqual([Number, String, Date]);
});

test('an error names the package that has thrown it', async () => {
  const repository = repositoryOf({
    ...from('outer'),
    'node_modules/outer/index.js': "module.exports = require('@new/inner');",
    'node_modules/@new/inner/index.js': '\n[].callOfTomorrow();',
  });
  await expect(ViewFiles.open(repository.path('src/views.ts'))).rejects.toThrow(
    /callOfTomorrow is not a function \(thrown in @new.inner.index\.js:2\)/,
  );
});
