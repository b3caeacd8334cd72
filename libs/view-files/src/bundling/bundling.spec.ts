import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { afterEach, expect, test } from '@jest/globals';
import { Repository, declaring, seenBy } from '../testing/repository.js';
import { ViewFiles } from '../view-files.js';
import { bundleViews } from './bundling.js';

let repository: Repository;
afterEach(() => repository.remove());

const bundle = ({ views = 'src', out = 'out', include = [] as string[] } = {}) =>
  bundleViews({
    views: repository.path(views),
    out: repository.path(out),
    include: include.map((name) => repository.path(name)),
    warn: () => undefined,
  });
const open = (isWatched = false) => ViewFiles.open(repository.path('out'), isWatched);

test('views that read a file are refused until it is included, and the earlier bundle stays', async () => {
  repository = new Repository({ 'src/views.ts': declaring('orders', '1'), 'assets/rates.csv': 'eur' });
  await bundle();
  const read =
    "await (await import('node:fs/promises')).readFile(new URL('../assets/rates.csv', import.meta.url), 'utf8')";
  repository.write({ 'src/views.ts': declaring('orders', read) });
  await expect(bundle()).rejects.toThrow(
    /outside their repository: views\.ts:2: Error: ENOENT.*rates\.csv.*\n.*--include/,
  );
  expect(seenBy(await open())).toBe(1);
  await bundle({ include: ['assets'] });
  repository.remove('assets');
  expect(seenBy(await open())).toBe('eur');
});

test('the variable to set is named if the temporary folder cannot be written', async () => {
  repository = new Repository({ 'src/views.ts': declaring('orders') });
  const variable = process.platform === 'win32' ? 'TEMP' : 'TMPDIR';
  const before = process.env[variable];
  process.env[variable] = repository.path('missing');
  try {
    await expect(bundle()).rejects.toThrow(/missing.* Set TMPDIR/);
  } finally {
    if (before === undefined) delete process.env[variable];
    else process.env[variable] = before;
  }
});

test('a package that its importer does not declare can be included', async () => {
  repository = new Repository({
    'src/views.ts': `import five from 'client';\n${declaring('orders', 'five')}`,
    'node_modules/client/index.js': "module.exports = require('.generated/five');",
    'node_modules/.generated/five.js': 'module.exports = 5;',
  });
  await expect(bundle()).rejects.toThrow("Cannot find module '.generated/five'");
  await bundle({ include: ['node_modules/.generated'] });
  repository.remove('node_modules');
  expect(seenBy(await open())).toBe(5);
});

test("a bundle has no path of its repository, no types and none of a workspace package's hidden files", async () => {
  repository = new Repository({
    'src/views.ts': `import 'shared';\n${declaring('orders')}`,
    'shared/package.json': { name: 'shared' },
    ...Object.fromEntries(['index.js', 'index.d.ts', 'fast.node', '.env'].map((name) => [`shared/${name}`, ''])),
    'node_modules/shared': '-> shared',
  });
  expect(await bundle()).toEqual({ topics: ['orders'], views: [], packages: ['shared'], nativePackages: ['shared'] });
  expect(readdirSync(repository.path('out/node_modules/shared')).toSorted()).toEqual([
    'fast.node',
    'index.js',
    'package.json',
  ]);
  expect(readFileSync(repository.path('out/tideline-views.json'), 'utf8')).not.toContain('tideline-my');

  await expect(open(true)).rejects.toThrow('--watch needs the sources');
  repository.remove('out/node_modules');
  await expect(open()).rejects.toThrow('the bundle lacks node_modules/shared/index.js');
  repository.write({ 'out/tideline-views.json': { version: 2 } });
  await expect(open()).rejects.toThrow('reads bundles of version 1, not 2');
  repository.write({ 'out/tideline-views.json': '{ "vers' });
  await expect(open()).rejects.toThrow('copy or make the bundle again');
});

test('no other folder is replaced, and no bundle is made with a part of its config', async () => {
  repository = new Repository({ 'src/views.ts': declaring('orders') });
  for (const out of ['src', '.', 'src/views.ts']) await expect(bundle({ out })).rejects.toThrow('only an empty folder');
  await expect(bundle({ include: ['absent'] })).rejects.toThrow('absent: there is no such file');
  await bundle();
  await expect(bundle({ views: 'out', out: 'other' })).rejects.toThrow('a bundle already');
  repository.write({ 'out/mine.ts': declaring('mine') });
  await expect(bundle({ views: 'out/mine.ts' })).rejects.toThrow('the bundle is made from it');
  repository.write({ 'tsconfig.json': { extends: './absent.json' } });
  await expect(bundle()).rejects.toThrow(/tsconfig\.json: .*absent\.json/);
  expect(['src/views.ts', 'out/mine.ts'].map((name) => existsSync(repository.path(name)))).toEqual([true, true]);
});
