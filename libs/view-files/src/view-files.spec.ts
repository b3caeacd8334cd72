import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, test } from '@jest/globals';
import type { TidelineError } from '#kernel';
import { codePrintOf, type ProjectionDefinition } from '#views';
import { VirtualTime } from '../../kernel/src/testing/index.js';
import { LOAD_MS_MAX, exportedDeclarations } from './exported-declarations.js';
import { ViewSources } from './sources/view-sources.js';
import { Repository, declaring, seenBy } from './testing/repository.js';
import { ViewFiles } from './view-files.js';

const VIEW = `import { Apply, View, type ViewEvent } from 'tideline/views';
import { centsOf } from './money.js';

interface Paid { readonly cents: number }

@View<number>({ topic: 'orders', name: 'cents', version: 1 })
export class Cents {
  @Apply('paid')
  paid(sum: number | null, { value }: ViewEvent<Paid>): number {
    return (sum ?? 0) + centsOf(value);
  }
}
`;
const MONEY = 'export const centsOf = (paid: { cents: number }): number => paid.cents;\n';

describe("projections in a user's files", () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-views-'));
  const file = join(folder, 'views.ts');
  const write = (name: string, text: string): void => {
    writeFileSync(join(folder, `${name}.new`), text);
    renameSync(join(folder, `${name}.new`), join(folder, name));
  };
  const errorOf = async (path: string): Promise<string> =>
    ViewFiles.open(path).then(
      () => 'none',
      ({ message }: TidelineError) => message,
    );
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  test.each(['mts', 'mjs'])('are loaded from .%s files', async (extension) => {
    const own = mkdtempSync(join(folder, 'modules-'));
    writeFileSync(join(own, `version.${extension}`), 'export const version = 3;');
    writeFileSync(
      join(own, `views.${extension}`),
      "import { Apply, View } from 'tideline/views';\nimport { version } from './version.mjs';\n" +
        "@View({ topic: 'orders', name: 'more', version })\nexport class More { @Apply() any() { return 1; } }\n",
    );
    expect((await ViewFiles.open(join(own, `views.${extension}`))).definitions.map(({ id }) => id)).toEqual(['more@3']);
  });

  test('are loaded from a file with its imports, and from a folder', async () => {
    write('money.ts', MONEY);
    write('views.ts', VIEW);
    write('views.spec.ts', 'throw new Error("a test is no view");');
    write(
      'more.cjs',
      "const { Apply, View } = require('tideline/views');\nclass More { any() { return 1; } }\n" +
        "Apply()(More.prototype, 'any');\nView({ topic: 'orders', name: 'more', version: 2 })(More);\nmodule.exports = { More };\n",
    );
    expect((await ViewFiles.open(file)).definitions.map(({ id }) => id)).toEqual(['cents@1']);
    expect((await ViewFiles.open(folder)).definitions.map(({ id }) => id)).toEqual(['more@2', 'cents@1']);
  });

  test('report load errors with the file and line', async () => {
    write('wrong.ts', `const one = 1;\n\nconst two = = 2;\n`);
    expect(await errorOf(join(folder, 'wrong.ts'))).toMatch(/wrong\.ts:3: Expression expected/);
    write('wrong.ts', `interface Long {\n  a: 1;\n}\nexport const a = (null as unknown as Long).a;\n`);
    expect(await errorOf(join(folder, 'wrong.ts'))).toMatch(/wrong\.ts:4: TypeError: Cannot read/);
    write('wrong.ts', `import './nowhere.js';\n`);
    expect(await errorOf(join(folder, 'wrong.ts'))).toMatch(/wrong\.ts:1: Error: there is no module \.\/nowhere\.js/);
    write('wrong.ts', 'export class Unmarked {}\n');
    expect(await errorOf(join(folder, 'wrong.ts'))).toContain('no class marked with @View is exported');
    expect(await errorOf(join(folder, 'absent.ts'))).toContain('there is no such file or folder');
  });

  test('are reloaded when they or their imports change, and a failed reload is reported', async () => {
    write('money.ts', MONEY);
    const files = await ViewFiles.open(file, true);
    const first = codePrintOf(files.definitions[0])!.whole;
    let next: (event: string) => void = () => undefined;
    const event = (): Promise<string> => new Promise((resolve) => (next = resolve));
    files.follow({
      changed: ({ definitions: [definition] }) => next(codePrintOf(definition)!.whole),
      failed: ({ message }) => next(message),
    });
    try {
      let nextEvent = event();
      write('money.ts', `${MONEY.replace('paid.cents;', '2 * paid.cents')};`);
      expect(await nextEvent).toMatch(new RegExp(`^(?!${first})\\w+$`));
      nextEvent = event();
      write('money.ts', 'export const = 1;');
      expect(await nextEvent).toMatch(/money\.ts:1: /);
      nextEvent = event();
      write('money.ts', MONEY);
      expect(await nextEvent).toBe(first);
    } finally {
      files.stop();
    }
  });
});

describe("the views of a user's repository", () => {
  let repository: Repository;
  let files: ViewFiles | undefined;
  let warnings: string[];
  const open = async (path: string, isWatched = false) => {
    warnings = [];
    return (files = await ViewFiles.open(repository.path(path), isWatched, { warn: (text) => warnings.push(text) }));
  };
  const names = () => files!.topics.map(({ name }) => name);
  /** Returns a function that makes a change, and waits until a reload gives what is expected. */
  const following = (resultOf: () => unknown) => {
    let reloaded = (_result: unknown): void => undefined;
    files!.follow({ changed: () => reloaded(resultOf()), failed: ({ message }) => reloaded(message) });
    return (change: () => void, expected: RegExp) =>
      new Promise<void>((resolve) => {
        reloaded = (result) => void (expected.test(String(result)) && resolve());
        change();
      });
  };
  afterEach(() => {
    files?.stop();
    repository.remove();
  });

  test.each([
    { target: 'ES2017', removeComments: true, experimentalDecorators: true, emitDecoratorMetadata: true },
    { module: 'nodenext', verbatimModuleSyntax: true, importHelpers: true },
  ])('have the texts of functions that 0.4.0 gave them, under %j', async (compilerOptions) => {
    repository = new Repository({ 'views.ts': VIEW, 'money.ts': MONEY, 'tsconfig.json': { compilerOptions } });
    const [{ id, code }] = (await open('views.ts', true)).definitions as ProjectionDefinition[];
    expect([id, code.join().replaceAll(/\s+/g, '')]).toEqual([
      'cents@1',
      'paid,paid(sum,{value}){return(sum??0)+(0,money_js_1.centsOf)(value);},,',
    ]);
  });

  test('are found in subfolders, where no script, test, output or hidden file is run', async () => {
    const FAILS = `${declaring('wrong')} throw new Error('was run');`;
    repository = new Repository({
      'top.ts': declaring('top'),
      'orders/deep/views.ts': declaring('deep'),
      'orders/again': '-> .',
      'users/declare.ts': "export { topic as declare } from 'tideline/views';",
      'users/views.ts': declaring('users').replace(/.*/, "import { declare as topic } from './declare';"),
      'scripts/seed.ts': "import '../top'; throw new Error('was run'); export {};",
      'web/page.ts': 'export const title = document.title;',
      '._top.ts': '\0\u0005',
      '.#top.ts': '-> nowhere',
      ...Object.fromEntries(
        ['..data', 'node_modules/a', 'dist', 'test', '__mocks__'].map((name) => [`${name}/a.ts`, FAILS]),
      ),
      'orders/views.spec.ts': FAILS,
    });
    await open('.');
    expect([names(), warnings]).toEqual([['top', 'users', 'deep'], []]);
  });

  test('stay those of the folder itself if a subfolder has copies', async () => {
    const own = { 'topics.ts': declaring('paid'), 'views.ts': VIEW, 'money.ts': MONEY };
    repository = new Repository(own);
    repository.write(Object.fromEntries(Object.entries(own).map(([name, text]) => [`old/${name}`, text])));
    expect([(await open('.')).definitions.length, names()]).toEqual([1, ['paid']]);
    expect(warnings).toEqual([
      expect.stringMatching(/old.topics\.ts is left out, .* declare topic paid too/),
      expect.stringMatching(/old.views\.ts is left out, .* declare view cents too/),
    ]);
  });

  test('may be in UTF-16, as may their imports and their config', async () => {
    repository = new Repository();
    const texts = {
      'shop/views.ts': `import { unit } from '@unit';\r\nimport rates from './rates.json';\r\n${declaring('paid', '[unit, rates]')}`,
      'shop/unit.ts': "export const unit = '€';",
      'shop/rates.json': '{ "é": 1 }',
      'tsconfig.json': '{ "compilerOptions": { "paths": { "@unit": ["./shop/unit.ts"] } } }',
    };
    repository.write(texts);
    for (const [name, text] of Object.entries(texts)) {
      const bytes = Buffer.from(`\ufeff${text}`, 'utf16le');
      writeFileSync(repository.path(name), name === 'shop/unit.ts' ? bytes.swap16() : bytes);
    }
    expect([seenBy(await open('.')), warnings]).toEqual([['€', { é: 1 }], []]);
  });

  test('load with a warning if their config extends one that was not deployed', async () => {
    repository = new Repository({ 'views.ts': declaring('paid'), 'tsconfig.json': { extends: '@tsconfig/node20' } });
    await open('views.ts');
    expect([names(), warnings]).toEqual([
      ['paid'],
      [expect.stringMatching(/tsconfig\.json: .*@tsconfig\/node20.* not found/)],
    ]);
  });

  test.each([
    ["import './b';", "export {};\nawait 0;\nawait Promise.reject(new Error('late'));", /b\.ts:3: Error: late/],
    [
      "require('./b');",
      'export const a = await 0;',
      /b\.ts: a module with a top-level await cannot be loaded by require/,
    ],
    ["import './b';", "\nimport { a } from '@app/absent';\na();", /b\.ts:2: Error: there is no module @app\/absent/],
    ["import './b';", "\n\nimport 'broken';", /b\.ts(:3)?: Error: in a package/],
    ["import './b';", "import './c.json';", /c\.json: SyntaxError/],
  ])('name the file that fails: %s %j', async (a, b, error) => {
    repository = new Repository({
      'a.ts': a,
      'b.ts': b,
      'c.json': '{',
      'node_modules/broken/index.js': "throw new Error('in a package');",
    });
    await expect(open('a.ts')).rejects.toThrow(error);
  });

  test('are refused if a top-level await never ends', async () => {
    repository = new Repository({ 'a.ts': "import './b';", 'b.ts': 'export const a = await new Promise(() => 0);' });
    const [path, scheduler] = [repository.path('a.ts'), new VirtualTime()];
    const loading = exportedDeclarations(await ViewSources.at(path), { path, scheduler, warn: () => undefined });
    scheduler.pass(LOAD_MS_MAX);
    await expect(loading).rejects.toThrow('b.ts: a top-level await has not ended within 120 s');
  });

  test('follow a library, JSON and an extended config, each with a new hash of the code', async () => {
    const base = (target: string) => ({
      'config/base.json': { compilerOptions: { target, paths: { '@app/money': ['../libs/money'] } } },
    });
    const library = (n: number) => ({
      'libs/money.ts': `import rate from './rate.json'; ${MONEY} class A { a?: 1 } export const seen = [${n}, rate, 'a' in new A()];`,
    });
    repository = new Repository({
      ...base('ES2022'),
      ...library(1),
      'tsconfig.json': { extends: './config/base.json' },
      'libs/rate.json': '1',
      'src/views.ts':
        VIEW.replace("centsOf } from './money.js'", "centsOf, seen } from '@app/money'") + declaring('paid', 'seen'),
    });
    const ids = new Set([(await open('src/views.ts', true)).codeHash]);
    const after = following(() => ids.add(files!.codeHash) && seenBy(files!));
    await after(() => repository.write(library(2)), /^2,1,true$/);
    await after(() => repository.write({ 'libs/rate.json': '3' }), /^2,3,true$/);
    await after(() => repository.write(base('ES2021')), /^2,3,false$/);
    expect(ids.size).toBe(4);
  });

  test.each([
    ['module', 'export const n ='],
    ['commonjs', 'var package = exports; package.n ='],
  ])('follow the builds of a workspace package of type %s', async (type, start) => {
    repository = new Repository({
      'a.ts': `import { n } from 'geo';\n${declaring('a', 'n')}`,
      'geo/package.json': { type, exports: './dist/index.js' },
      'node_modules/geo': '-> geo',
    });
    await expect(open('a.ts', true)).rejects.toThrow('is the package geo built');
    repository.write({ 'geo/dist/index.js': `${start} 1;` });
    expect(seenBy(await open('a.ts', true))).toBe(1);
    await following(() => seenBy(files!))(() => repository.write({ 'geo/dist/index.js': `${start} 2;` }), /^2$/);
  });

  test('name the files of a view that is wrong or declared twice', async () => {
    repository = new Repository({ 'a.ts': VIEW, 'b.ts': VIEW, 'money.ts': MONEY });
    await expect(open('.')).rejects.toThrow(/b\.ts: version 1 of view cents is also declared by .*a\.ts/);
    repository.write({
      'b.ts':
        "import { table } from 'tideline/views';\nexport const b = table(undefined).view({ name: 'b', version: 1 });",
    });
    await expect(open('.')).rejects.toThrow(/b\.ts(:2)?: view b: undefined is no name/);
  });

  test('follow subfolders that come, go and come again', async () => {
    repository = new Repository({ 'a.ts': declaring('a') });
    await open('.', true);
    const after = following(names);
    await after(() => repository.write({ 'more/b.ts': declaring('b') }), /^a,b$/);
    await after(() => repository.remove('more'), /^a$/);
    await after(() => repository.write({ 'more/b.ts': declaring('c') }), /^a,c$/);
    await after(() => repository.write({ 'more/b.ts': declaring('d') }), /^a,d$/);
    expect(names()).toEqual(['a', 'd']);
  });

  test('keep a newer load when an older one ends late', async () => {
    repository = new Repository({ 'a.ts': declaring('first') });
    await open('a.ts', true);
    const after = following(names);
    const waiting = new Promise<() => void>((resolve) => process.once('view-waits', resolve));
    repository.write({ 'a.ts': `${declaring('slow')} await new Promise((end) => process.emit('view-waits', end));` });
    const end = await waiting;
    await after(() => repository.write({ 'a.ts': declaring('newest') }), /^newest$/);
    end();
    await new Promise(setImmediate);
    expect(names()).toEqual(['newest']);
  });
});
