import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync, type Dirent } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, sep, win32 } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from '@jest/globals';
import { cleanups } from '../../libs/kernel/src/testing/index.js';

const read = (file: string): string => readFileSync(file, 'utf8');
const load = (file: string) => import(pathToFileURL(file).href);
const pathOf = ({ parentPath, name }: Dirent): string => join(parentPath, name).replaceAll(sep, '/');
const entriesIn = (folder: string): Dirent[] =>
  readdirSync(folder, { withFileTypes: true })
    .filter(({ name }) => !/^(node_modules|dist|\..*)$/.test(name))
    .flatMap((entry) => (entry.isDirectory() ? [entry, ...entriesIn(pathOf(entry))] : entry));
const entries = ['apps', 'deploy', 'docs', 'examples', 'libs', 'test'].flatMap(entriesIn);
const paths = entries.map(pathOf);

/** Git for Windows stops at 260 characters, and the checkout's own path needs some of them. */
const PATH_CHARACTERS_MAX = 160;
const ILLEGAL_NAME = /[<>:"|?*\\]|[. ]$|^(con|prn|aux|nul|com\d|lpt\d)(\.|$)/i;

test('Windows and macOS can check out every file', () => {
  expect(entries.filter((entry) => entry.isSymbolicLink() || ILLEGAL_NAME.test(entry.name)).map(pathOf)).toEqual([]);
  expect(paths.filter((path) => path.length > PATH_CHARACTERS_MAX)).toEqual([]);
  const folded = paths.map((path) => path.toLowerCase()).toSorted();
  expect(folded.filter((path, i) => path === folded[i - 1])).toEqual([]);
});

test("npm's scripts have only words and &&, which cmd.exe reads as sh does", () => {
  const { scripts } = JSON.parse(read('package.json')) as { scripts: Record<string, string> };
  const commands = Object.values(scripts).flatMap((script) => script.split(' && '));
  expect(commands.filter((command) => !/^(node|npm|oxfmt|oxlint|depcruise) [\w ./:=-]+$/.test(command))).toEqual([]);
});

test("the lock file has every optional package, and so the tools' binaries for every system", () => {
  const { packages } = JSON.parse(read('package-lock.json')) as {
    packages: Record<string, { optionalDependencies?: object }>;
  };
  const locked = new Set(Object.keys(packages).map((path) => path.split('node_modules/').at(-1)));
  const optional = Object.values(packages).flatMap((each) => Object.keys(each.optionalDependencies ?? {}));
  expect(optional).toContain('@esbuild/win32-x64');
  expect(optional.filter((name) => !locked.has(name))).toEqual([]);
});

test('the build takes no hidden file for a source', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-sources-'));
  cleanups.push(() => rmSync(folder, { recursive: true }));
  mkdirSync(join(folder, 'src'));
  for (const name of ['a.ts', '._a.ts', '.#a.ts', '.DS_Store']) writeFileSync(join(folder, 'src', name), '');
  const { sourcesIn } = await load('apps/package/build/folders.mjs');
  expect(sourcesIn(folder)).toEqual([join(folder, 'src/a.ts')]);
});

test.each([
  'dist/libs/redis/src/lua/lua-file.js',
  'node_modules/@grpc/reflection/build/src/index.js',
  'node_modules/@nestjs/core/router/router-explorer.js',
  'node_modules/typeorm/driver/mysql/MysqlDriver.js',
])('the bundles change %s on Windows too', async (file) => {
  const { packageFiles } = await load('apps/package/build/bundle.mjs');
  const filters: RegExp[] = [];
  packageFiles().setup({
    onLoad: ({ filter }: { filter: RegExp }) => filters.push(filter),
    onResolve: () => undefined,
  });
  const filtersOf = (path: string): RegExp[] => filters.filter((filter) => filter.test(path));
  expect(filtersOf(`/tideline/${file}`)).toHaveLength(1);
  expect(filtersOf(win32.join('C:/tideline', file))).toEqual(filtersOf(`/tideline/${file}`));
});

/** These long specs run other programs or operate real processes, which they do only on Linux. */
const NEEDS_LINUX =
  /^test\/(packages\/|(processes|e2e\/(console|postgres|kafka-topics\/round-trip))\/.*\.long\.|e2e\/kafka\/(exactly-once|leader-failures)\.)/;
/** The build, the demo and all other specs. A file that asks which system it runs on is trusted. */
const everywhere = paths
  .filter((path) => /\.spec\.ts$|^(apps\/package\/build|test\/demo)\/.*\.(mjs|ts)$|^test\/[^/]+\.mjs$/.test(path))
  .filter((path) => !NEEDS_LINUX.test(path) && !path.endsWith('/portability.spec.ts'))
  .map((path) => ({ path, text: read(path) }))
  .filter(({ text }) => !/runsOn\(|process\.platform/.test(text));

test.each([
  [
    'starts a shell, or npm without one',
    /(spawn|execFile)(Sync|\))?\(\s*'((ba)?sh|np[mx])'|new PageReader/,
    "spawn('npx')",
  ],
  ['opens a path of Linux', /Sync\(\s*['`]\/(proc|dev|tmp)\//, "readFileSync('/proc/stat')"],
  ['sends a signal that Windows lacks', /kill\((-|.*'SIG(STOP|CONT|HUP|USR))/, "child.kill('SIGSTOP')"],
  ['makes a link that takes a privilege on Windows', /\bsymlink(Sync)?\((?![^;]*'junction')/, 'symlinkSync(a, b);'],
  [
    'copies a folder in the way that garbles paths on Windows',
    /cpSync\(.*recursive: true \}/,
    'cpSync(a, b, { recursive: true })',
  ],
  ['expects file modes', /\.mode & 0o|\bchmod(Sync)?\(/, 'stat.mode & 0o777'],
  ['listens at an address that macOS lacks', /listen\(.*'127\.0\.0\.[2-9]/, "listen(0, '127.0.0.2')"],
  [
    'mistakes a path for a URL, or the reverse',
    /\bimport\((join|resolve)\(|meta\.url\)\.pathname/,
    'import(join(a, b))',
  ],
])('no file that runs on every system %s', (_mistake, pattern, example) => {
  expect(example).toMatch(pattern);
  expect(everywhere.filter(({ text }) => pattern.test(text)).map(({ path }) => path)).toEqual([]);
});
