import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, describe, expect, jest, test } from '@jest/globals';
import ts from 'typescript';
import { isDeclaredTopic } from '#views';
import { buildProgram, main } from '../../../apps/cli/src/main.js';
import { projectFolder } from '../../processes/postgres/bank.js';
import type { Ended } from '../../support/command-line.js';
import { hasPostgres } from '../../support/postgres-server.js';
import { AWKWARD_SQL, HOSTILE, PARENTS } from './awkward-schema.js';
import { FollowedDatabase } from './followed-database.js';

const PASSWORD = 'do-not-print';

/** Each join has the variables of its two topics, the name of its function, and a query for the rows that have a partner. */
const JOINS = [
  ...PARENTS.flatMap(([parent, , , referring]) =>
    referring.map((_, i) => ({
      child: 'links',
      parent,
      by: referring.length === 1 ? parent : `${parent}ByC${parent[0].toUpperCase()}${parent.slice(1)}${i}`,
      rows: `SELECT id FROM links WHERE c_${parent}${i} IS NOT NULL`,
    })),
  ),
  { child: 'salesOrderItems', parent: 'salesOrders', by: 'salesOrders', rows: 'VALUES (1), (2)' },
  { child: 'zTable', parent: 'zTable', by: 'zTable', rows: 'VALUES (1)' },
  { child: 'publicProcessExit9RequireX', parent: 'zTable', by: 'zTable', rows: 'VALUES (1)' },
];

const VIEWS = [
  `import { table } from 'tideline/views';`,
  `import * as t from './tables.js';`,
  `export * from './tables.js';`,
  ...JOINS.map(
    ({ child, parent, by }, i) =>
      `export const join${i} = table(t.${child}).join(table(t.${parent}), t.${child}To.${by}, () => true).view({ name: 'join${i}', version: 1 });`,
  ),
  `export const computed = table(t.kinds)
    .map(({ id, price, day, mood }) => ({ next: id + 1, half: String(price / 2), isLate: day !== null && day > '2026', isOk: mood === 'ok' }))
    .view({ name: 'computed', version: 1 });`,
].join('\n');

/** `tideline/views` leads to our sources. Checking those too, as the command `tsc` would, takes several times as long. */
const typeErrorsOf = (files: readonly string[]): string[] => {
  const { config } = ts.readConfigFile('tsconfig.json', ts.sys.readFile);
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, resolve('.'));
  const paths = { ...options.paths, 'tideline/views': ['./libs/views/src/package/index.ts'] };
  const strictness = { noUncheckedIndexedAccess: true, exactOptionalPropertyTypes: true };
  const program = ts.createProgram(files, {
    ...options,
    ...strictness,
    paths,
    pathsBasePath: resolve('.'),
    rootDir: '/',
  });
  return files
    .map((file) => program.getSourceFile(file))
    .flatMap((file) => [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)])
    .map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'));
};

/** A test node takes declarations and no files, and they must come from the modules that it has loaded. */
const exportsOf = async (folder: string, sources: { tables: string; views: string }): Promise<unknown[]> => {
  const library = pathToFileURL(resolve('dist/libs/views/src/index.js')).href;
  for (const [name, source] of Object.entries(sources)) {
    const code = ts.transpile(source, { module: ts.ModuleKind.ES2022, target: ts.ScriptTarget.ES2022 });
    writeFileSync(
      join(folder, `${name}.mjs`),
      code.replace('tideline/views', library).replaceAll('tables.js', 'tables.mjs'),
    );
  }
  return Object.values(await import(pathToFileURL(join(folder, 'views.mjs')).href));
};

const printedBy = async (command: () => Promise<unknown>): Promise<Ended> => {
  const printed = { stdout: '', stderr: '' };
  jest.spyOn(console, 'log').mockImplementation((line: string) => (printed.stdout += `${line}\n`));
  jest.spyOn(process.stderr, 'write').mockImplementation((text) => Boolean((printed.stderr += String(text))));
  try {
    await command();
    return { code: Number(process.exitCode ?? 0), ...printed };
  } finally {
    process.exitCode = undefined;
    jest.restoreAllMocks();
  }
};

(hasPostgres('tideline declare') ? describe : describe.skip)('tideline declare', () => {
  const db = new FollowedDatabase({ isShared: true });
  const declare = (role: string, ...tables: string[]): Promise<Ended> => {
    const url = db.url.replace('postgres@', `${role}:${PASSWORD}@`);
    return printedBy(() => main(['node', 'tideline', 'declare', '--postgres', url, ...tables]));
  };

  beforeAll(async () => {
    await db.sql(AWKWARD_SQL);
    await db.sql(
      `CREATE ROLE reader LOGIN IN ROLE pg_read_all_data; CREATE ROLE guest LOGIN; GRANT SELECT (id) ON kinds TO guest`,
    );
  });

  test('prints a file that compiles, passes the dry run, has every row, and lets joins find their partners', async () => {
    const { code, stdout, stderr } = await declare('reader');
    expect({ code, stderr }).toEqual({ code: 0, stderr: expect.stringContaining('table keyless needs a primary key') });
    expect(stdout).toContain('// Not declared: table recent is a view');
    expect(stdout).toContain(`z.enum(['first', 'ok', `);
    expect(stdout + stderr).not.toContain(PASSWORD);
    expect(await db.sql('SELECT FROM pg_publication UNION ALL SELECT FROM pg_replication_slots')).toEqual([]);

    const folder = projectFolder();
    const views = join(folder, 'views.ts');
    writeFileSync(join(folder, 'tables.ts'), stdout);
    writeFileSync(views, VIEWS);
    expect(typeErrorsOf([join(folder, 'tables.ts'), views])).toEqual([]);

    const exported = await exportsOf(folder, { tables: stdout, views: VIEWS });
    const topics = exported.filter(isDeclaredTopic);
    // Beside the parents and the links, the schema has nine tables whose topics are no comments.
    expect(topics).toHaveLength(PARENTS.length + 10);
    const { address } = await db.follow(exported);
    for (const { name, postgres } of topics) {
      const [, schema = 'public', table] = /^(?:(\w+)\.)?(.*)$/s.exec(postgres!.table!)!;
      const [{ count }] = await db.sql(`SELECT count(*)::int FROM ${schema}."${table.replaceAll('"', '""')}"`);
      const rows = Object.values(await db.rows(name));
      expect({ name, count: rows.length }).toEqual({ name, count });
      expect(JSON.stringify(rows)).not.toContain('hush');
    }

    // With a node, the dry run also parses each stored row with its schema.
    const args = [
      '-a',
      address,
      'apply',
      join(folder, 'tables.ts'),
      '--dry-run',
      '--postgres',
      db.url,
      '--postgres-slot',
      db.slot,
    ];
    const dryRun = await printedBy(() => buildProgram().parseAsync(args, { from: 'user' }));
    expect(dryRun).toEqual({ code: 0, stdout: expect.stringContaining('the stored data fit'), stderr: '' });
    // It does not see the key functions, so it still warns of the foreign keys that need one.
    expect(dryRun.stdout).not.toMatch(/warning: (?!topic links: column \w+ refers to the key|.*IDENTITY FULL)/);

    for (const [i, { by, rows }] of JOINS.entries()) {
      const keys = (await db.sql(rows)).map((row) => String(Object.values(row)[0]));
      expect({ by, keys: Object.keys(await db.rows(`join${i}`)).sort() }).toEqual({ by, keys: keys.sort() });
    }
    expect(await db.rows('computed')).toEqual({
      1: { next: 2, half: '4999999999999.995', isLate: false, isOk: false },
      2: { next: 3, half: 'NaN', isLate: true, isOk: false },
    });
    expect((await db.rows('kinds'))[2]).toMatchObject({
      big: '9223372036854775807',
      wide: '123456789012345678.91',
      mood: HOSTILE,
    });
    expect(await db.rows('z')).toEqual({
      1: { id: 1, __proto___: 1, constructor_: 'a', toString_: 'b', [HOSTILE]: 'c' },
    });
    expect(await db.rows('users')).toEqual({ 1: { id: 1, password_changed_at: '2026-03-01', token_count: 3 } });
    expect(await db.problems()).toEqual([]);
  });

  test('prints only the named tables, and only the columns that the role may read', async () => {
    const { code, stdout } = await declare('guest', 'public.kinds', 'kinds');
    expect(code).toBe(0);
    expect(stdout.match(/topic\('\w+'|^ {4}\w+: /gm)).toEqual([`topic('kinds'`, '    id: ']);
  });

  test('prints no file if a named table cannot be followed, and says why', async () => {
    const { code, stdout, stderr } = await declare('guest', 'kinds', 'missing', 'orders');
    expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
    expect(stderr).toMatch(/table missing does not exist\n.*table orders cannot be read by the role · .* CREATE ROLE/);
    expect(stderr).not.toContain('GRANT');
    await db.sql("COMMENT ON ROLE guest IS 'tideline'");
    expect((await declare('guest', 'orders')).stderr).toMatch(
      /table orders cannot be read by the role\. Run: GRANT SELECT/,
    );
  });

  test('keeps the password out of a failure to connect', async () => {
    const { code, stderr } = await declare('nobody');
    expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('role "nobody" does not exist') });
    expect(stderr).not.toContain(PASSWORD);
  });
});
