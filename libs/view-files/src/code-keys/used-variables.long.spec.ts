import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Worker } from 'node:worker_threads';
import { afterEach, describe, expect, test } from '@jest/globals';
import { Boundary, codeKeyOf, type CodeVariables } from '#views';
import { bundleViews } from '../bundling/bundling.js';
import { Repository, type Files } from '../testing/repository.js';
import { ViewFiles } from '../view-files.js';

const repositories: Repository[] = [];
afterEach(() => {
  for (const repository of repositories.splice(0)) repository.remove();
  for (const name of Object.keys(process.env)) if (name.startsWith('USED_')) delete process.env[name];
});

const HEAD = `import { topic } from 'tideline/views';
const standard = { version: 1, vendor: 'test', validate: (value) => ({ value }) };
`;
/** A topic whose schema has a function that a test can call. */
const topicOf = (name: string, result: string): string =>
  `export const ${name} = topic('${name}', { value: { '~standard': standard, run: () => ${result} } });`;
const a = (result: string): string => topicOf('a', result);
const b = (result: string): string => topicOf('b', result);

const cjs = (name: string, code: string, dependencies = {}): Files => ({
  [`node_modules/${name}/package.json`]: { name, dependencies },
  [`node_modules/${name}/index.js`]: code,
});
const esm = (name: string, code: string, dependencies = {}): Files => ({
  [`node_modules/${name}/package.json`]: { name, type: 'module', main: 'index.js', dependencies },
  [`node_modules/${name}/index.js`]: code,
});
const OF_P = `import { rate } from 'p'; ${a('rate')}`;
const CALLS_P = `import { rate } from 'p'; ${a('rate()')}`;
const LAZY = cjs('p', 'let rate; exports.rate = () => (rate ??= process.env.USED_RATE);');
const ZOD = `import { z } from 'zod';`;
const SETTINGS = {
  'settings.ts': `${ZOD} export const s = z.object({ USED_RATE: z.any() }).partial().parse(process.env);`,
};

const repositoryOf = (views: string, others: Files = {}): Repository => {
  const repository = new Repository({ 'views.ts': HEAD + views, 'node_modules/.keep': '', ...others });
  repositories.push(repository);
  if (JSON.stringify([views, others]).includes(ZOD))
    symlinkSync(
      join(import.meta.dirname, '../../../../node_modules/zod'),
      repository.path('node_modules/zod'),
      'junction',
    );
  return repository;
};

/** The topics of one load. */
class Loaded {
  constructor(private readonly files: ViewFiles) {}

  static async from(repository: Repository, isBundled = false): Promise<Loaded> {
    const views = repository.path('views.ts');
    const out = repository.path('out');
    if (isBundled) await bundleViews({ views, out, include: [], warn: () => undefined });
    return new Loaded(await ViewFiles.open(isBundled ? out : views));
  }

  private topic(name: string) {
    return this.files.topics.find((each) => each.name === name)!;
  }

  run(name: string): unknown {
    const { run } = (this.topic(name) as unknown as { value: { run: () => unknown } }).value;
    return new Boundary({ kind: 'topic', name, declaredAt: null }, []).run({ key: null, logTime: null }, run);
  }

  get key(): { readonly parts: object; readonly variables: CodeVariables } {
    const key = codeKeyOf(this.topic('a'))!;
    if ('whyNone' in key) throw new Error(key.whyNone);
    return { parts: key.parts, variables: key.variables! };
  }

  /** Sets variables, and returns the reasons for which a state of topic `a` that was stored just before would be built. */
  changesAfter(change: Record<string, string>): string[] {
    const { variables } = this.key;
    const stored = variables.hashes([]);
    Object.assign(process.env, change);
    const present = variables.hashes(Object.keys(stored));
    return Object.keys(stored).flatMap((name) => (stored[name] === present[name] ? [] : variables.describe(name)));
  }
}

type Case = [name: string, views: string, others?: Files];
const rows = (cases: Case[]) => cases.map(([name, views, others]) => ({ name, views, others }));
const RATE = expect.stringContaining('the environment variable USED_RATE');

describe.each([
  ['sources', false],
  ['a bundle', true],
])('from %s, a variable counts and an unused one does not', (_, isBundled) => {
  // prettier-ignore
  test.each(rows([
    ['if a pattern names it', `import { env } from 'node:process'; const { USED_RATE: R } = env; ${a('R')}`],
    ['if a function computes its name', a(`process.env['USED_' + 'RATE']`)],
    ['if a function reads it from a captured reference', `const env = globalThis.process?.env || {}; ${a('env.USED_RATE')}`],
    ['if a function asks whether it is set', a(`'USED_RATE' in process.env`)],
    ['if zod parses the environment', `import { s } from './settings'; ${a('s.USED_RATE')}`, SETTINGS],
    ['if a package requires node:process', OF_P, cjs('p', `exports.rate = require('node:process').env.USED_RATE;`)],
    ['if a package imports node:process', OF_P, esm('p', `import { env } from 'node:process'; export const rate = env.USED_RATE;`)],
    ['if an ES module without imports reads it', OF_P, esm('p', 'export const rate = (globalThis.process?.env || {}).USED_RATE;')],
    ['if a package reads it after an await', OF_P, esm('p', `await 0; export const rate = process.env.USED_RATE;`)],
    ['if a dependency reads it', OF_P, { ...cjs('p', `exports.rate = require('q')('USED_RATE');`, { q: '1' }), ...cjs('q', 'module.exports = (name) => process.env[name];') }],
    ['if a package reads it at its first call', CALLS_P, LAZY],
    ['if a package exports the environment', `import { env } from 'p'; ${a('env.USED_RATE')}`, esm('p', `export { env } from 'node:process';`)],
  ]))('$name', async ({ views, others }) => {
    const loaded = await Loaded.from(repositoryOf(views, others), isBundled);
    loaded.run('a');
    expect(loaded.changesAfter({ USED_START: '2' })).toEqual([]);
    expect(loaded.changesAfter({ USED_RATE: '16' })).toEqual([RATE]);
    expect(loaded.changesAfter({ USED_RATE: '17' })).toEqual([RATE]);
  });
});

describe('a variable counts although the declaration has not read it', () => {
  // prettier-ignore
  test.each(rows([
    ['if it names the variable', `${a('process.env.USED_RATE')} ${b('0')}`],
    ['if its package keeps what it has read for another one', `${CALLS_P} ${b('rate()')}`, LAZY],
    ['if the other one has read it very often before', `${CALLS_P} ${b('[Array.from({ length: 2000 }, () => process.env.USED_OFTEN), rate()]')}`, cjs('p', 'let rate; exports.rate = () => (rate ??= process.env.USED_OFTEN);')],
    ['if a package imports the reader without declaring it', `${OF_P} ${b('0')}`, { ...esm('p', `export { rate } from 'q';`), ...esm('q', 'export const rate = process.env.USED_RATE;') }],
  ]))('$name', async ({ views, others }) => {
    const loaded = await Loaded.from(repositoryOf(views, others));
    loaded.run('b');
    const name = views.includes('USED_OFTEN') ? 'USED_OFTEN' : 'USED_RATE';
    expect(loaded.changesAfter({ [name]: '17' })).toEqual([expect.stringContaining(name)]);
  });
});

describe('a variable does not count', () => {
  // prettier-ignore
  test.each(rows([
    ['if only another declaration names it', `${a('1')} ${b('process.env.USED_RATE')}`],
    ['if only another one uses what zod has parsed', `${ZOD} import { s } from './settings'; ${a('z.int()')} ${b('s')}`, SETTINGS],
    ["if only another one's package reads it", `import q from 'q'; import { rate } from 'p'; ${a('q')} ${b('rate()')}`, { ...LAZY, ...cjs('q', '') }],
    ['if a package only lists the names', `${OF_P} ${b('0')}`, cjs('p', 'exports.rate = Object.keys(process.env).filter((name) => /^debug_/i.test(name));')],
  ]))('$name', async ({ views, others }) => {
    process.env['USED_RATE'] = '16';
    const loaded = await Loaded.from(repositoryOf(views, others));
    loaded.run('b');
    expect(process.env['USED_RATE']).toBe('16');
    expect(loaded.changesAfter({ USED_RATE: '17' })).toEqual([]);
  });
});

test.each(['{ ...process.env }', 'structuredClone(process.env)', 'JSON.stringify(process.env)'])(
  'every variable counts after %s, also a new one',
  async (copy) => {
    process.env['USED_START'] = '1';
    const loaded = await Loaded.from(repositoryOf(OF_P, cjs('p', `exports.rate = ${copy};`)));
    const reader = 'which the package p reads,';
    expect(loaded.changesAfter({ USED_START: '2' })).toEqual([`the environment variable USED_START, ${reader}`]);
    expect(loaded.changesAfter({ USED_RATE: '17' })).toEqual([`the list of the environment's variables, ${reader}`]);
  },
);

test.each([
  ['CommonJS', cjs('q', 'exports.rate = process.env.USED_RATE;')],
  ['an ES module', esm('q', 'export const rate = process.env.USED_RATE;')],
])('every variable counts if the application has loaded a package before the views, as %s', async (_, q) => {
  process.env['USED_START'] = '1';
  for (const views of [OF_P, OF_P.replace(`'p'`, `'q'`)]) {
    const repository = repositoryOf(views, { ...q, ...esm('p', `export { rate } from 'q';`, { q: '1' }) });
    await import(pathToFileURL(createRequire(repository.path('main.js')).resolve('q')).href);
    expect((await Loaded.from(repository)).changesAfter({ USED_START: views })).toEqual([
      'the environment variable USED_START, which the package q may have read before the views were loaded,',
    ]);
  }
});

test('what a package has read at its first load counts for later loads, and no hash shows the value', async () => {
  process.env['USED_RATE'] = 'a secret';
  const repository = repositoryOf(
    OF_P,
    cjs('p', 'exports.rate = process.env.USED_RATE; delete process.env.USED_RATE;'),
  );
  const first = (await Loaded.from(repository)).key;
  const second = (await Loaded.from(repository)).key;
  expect(second.variables.hashes([])).toEqual(first.variables.hashes([]));
  expect(second.variables.hashes([])['USED_RATE']).toMatch(/^[\w-]{43}$/);
});

test('a value that the code has overwritten still changes the hash', async () => {
  const repository = repositoryOf(`const R = process.env.USED_RATE; process.env.USED_RATE = ''; ${a('R')}`);
  const before = (await Loaded.from(repository)).key.variables.hashes([]);
  process.env['USED_RATE'] = '7';
  expect((await Loaded.from(repository)).key.variables.hashes([])).not.toEqual(before);
});

describe('a statement that loads a file of variables', () => {
  const DOTENV = cjs(
    'dotenv',
    `exports.config = ({ path, processEnv = process.env }) => {
      const parsed = require('util').parseEnv(require('fs').readFileSync(path, 'utf8'));
      for (const name in parsed) if (!Object.hasOwn(processEnv, name)) processEnv[name] = parsed[name];
      return { parsed };
    };`,
  );
  const loadWith = (statement: string, result: string): Promise<Loaded> => {
    const imports = `import dotenv from 'dotenv'; import { join, resolve } from 'node:path';`;
    return Loaded.from(
      repositoryOf(`${imports} ${statement} ${a(result)}`, { ...DOTENV, '.env': 'USED_RATE=16\nUSED_OTHER=1' }),
    );
  };

  test.each([
    `dotenv.config({ path: join(__dirname, '.env') });`,
    `const path = resolve(import.meta.dirname, '.env'); dotenv.config({ path });`,
    `process.loadEnvFile(new URL('.env', import.meta.url));`,
  ])('adds neither the file nor its location to a key: %s', async (statement) => {
    const loaded = await loadWith(statement, 'process.env.USED_RATE');
    expect(loaded.run('a')).toBe('16');
    expect(loaded.changesAfter({ USED_OTHER: '2', USED_RATE: '17' })).toEqual([RATE]);
    expect((await loadWith(statement, 'process.env.USED_RATE')).key.parts).toEqual(loaded.key.parts);
  });

  test.each([
    `const s = {}; dotenv.config({ path: join(__dirname, '.env'), processEnv: s });`,
    `const s = dotenv.config({ path: join(__dirname, '.env') }).parsed;`,
  ])('is like any other if the code takes the values in another way: %s', async (statement) => {
    const loaded = await loadWith(statement, 's.USED_RATE');
    expect(() => loaded.key).toThrow('views.ts uses __dirname');
  });
});

test('reads are still observed after the code has replaced process.env', async () => {
  const { env } = process;
  const others = { ...LAZY, ...cjs('q', 'process.env = { ...process.env };') };
  try {
    const loaded = await Loaded.from(repositoryOf(`import q from 'q'; ${CALLS_P} ${b('q')}`, others));
    loaded.run('a');
    expect(loaded.changesAfter({ USED_RATE: '17' })).toEqual([RATE]);
  } finally {
    process.env = env;
  }
});

test('child processes and threads get the environment, and starting them makes no variable count', async () => {
  const loaded = await Loaded.from(repositoryOf(CALLS_P, LAZY));
  process.env['USED_START'] = '1';
  expect(execFileSync(process.execPath, ['-p', 'process.env.USED_START'], { encoding: 'utf8' }).trim()).toBe('1');
  for (const options of [{}, { env: process.env }]) {
    const code = `require('worker_threads').parentPort.postMessage(process.env.USED_START)`;
    expect(await once(new Worker(code, { eval: true, execArgv: [], ...options }), 'message')).toEqual(['1']);
  }
  expect(loaded.changesAfter({ USED_START: '2' })).toEqual([]);
});
