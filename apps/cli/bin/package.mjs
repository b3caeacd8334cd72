// Makes dist/package, which is all that an installed package has of the program: a few self-contained files, so that users get
// neither our dependencies nor their warnings.
//
//     index.cjs  views.cjs  server.cjs  nest.cjs  testing.cjs     the entry points, with their types beside them
//     program.cjs                                        the server with Nest inside: `tideline start`, and /server without an application
//     nest-application.cjs                               the server for applications that have Nest themselves
//     tideline.cjs  archive-thread.cjs  console/         the command line, a thread of the server, its pages
//     typescript.cjs  typeorm.cjs  grpc.cjs  …           libraries that both servers use
//     sqlite.cjs  better_sqlite3.node                    SQLite's driver, compiled for this kind of machine and this version of Node
import { copyFileSync, cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { BUNDLE, bundleTypes, copyProtos, nameClassesAlone, packageFiles } from './bundle.mjs';
import { sqliteDriver } from './sqlite-driver.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');
const out = join(root, 'dist/package');

// The driver compiles in another process during the build.
const driver = sqliteDriver();
process.argv.push('--if-needed');
await import('./build.mjs');
rmSync(out, { recursive: true, force: true });
mkdirSync(out, { recursive: true });

/** Shared libraries that do not contain Nest. fengari is not among them: interpreter.ts patches its parts, which must exist only once. */
const SHARED = {
  'better-sqlite3': './sqlite.cjs',
  typeorm: './typeorm.cjs',
  '@grpc/grpc-js': './grpc.cjs',
  avsc: './avsc.cjs',
  yaml: './yaml.cjs',
  typescript: './typescript.cjs',
};
const NEST = ['@nestjs/*', 'rxjs', 'rxjs/*'];
/** Emulates `import.meta` in CommonJS. A name such as #catalog/archive-thread resolves to a file of the package. */
const BANNER = [
  "require('reflect-metadata');",
  "const packageUrl = require('node:url').pathToFileURL(__filename).href;",
  "const packageFile = (name) => new URL(`./${name.split('/').pop()}.cjs`, packageUrl).href;",
].join('');

const bundle = (entryPoints, { external = [], files, ...more } = {}) =>
  build({
    ...BUNDLE,
    minifyIdentifiers: true,
    ...more,
    absWorkingDir: root,
    entryPoints,
    outdir: out,
    outExtension: { '.js': '.cjs' },
    format: 'cjs',
    banner: { js: BANNER },
    define: { 'import.meta.url': 'packageUrl', 'import.meta.resolve': 'packageFile' },
    external: [...BUNDLE.external, ...external],
    plugins: [packageFiles(files)],
  });

const app = 'dist/apps/package/src';
await Promise.all([
  bundle({ index: `${app}/index.js`, projections: `${app}/projections.js` }),
  bundle(
    { program: `${app}/program.js`, 'archive-thread': 'dist/libs/catalog/src/archive-thread.js' },
    { files: { '#client': './index.cjs', ...SHARED } },
  ),
  bundle({ typescript: 'typescript' }, { keepNames: false }),
  bundle({
    sqlite: 'better-sqlite3',
    typeorm: 'typeorm',
    grpc: '@grpc/grpc-js',
    avsc: 'avsc',
    yaml: 'yaml',
  }),
  bundle({ 'nest-application': `${app}/nest-application.js` }, { external: NEST, files: SHARED }),
  bundle({ nest: `${app}/nest.js` }, { external: NEST, files: { '#client': './index.cjs' } }),
  bundle(
    { tideline: 'dist/apps/cli/src/main.js' },
    { files: { '#apps/standalone': './program.cjs', '#storage': './program.cjs' } },
  ),
]);
nameClassesAlone(out);
cpSync(join(root, 'dist/console'), join(out, 'console'), { recursive: true });
copyProtos(out);

// Writes an entry point whose exports come from several files. Each file loads on first use, so only some exports need Nest.
const entry = (name, files) => {
  const names = Object.entries(files).flatMap(([file, exported]) => exported.map((one) => [one, file]));
  const lines = [
    `for (const [name, file] of ${JSON.stringify(names)})`,
    '  Object.defineProperty(exports, name, { enumerable: true, get: () => require(`./${file}.cjs`)[name] });',
    '// Never runs: from it Node learns the names that modules may import.',
    `0 && (module.exports = { ${names.map(([one]) => one).join(', ')} });`,
  ];
  writeFileSync(join(out, `${name}.cjs`), `${lines.join('\n')}\n`);
};
entry('views', {
  projections: ['Apply', 'View', 'expiring', 'foldView'],
  'nest-application': ['InjectView', 'ViewHandle'],
});
entry('server', { program: ['startStandalone'], 'nest-application': ['StandaloneModule'] });
entry('testing', { program: ['startTestNode'] });

await bundleTypes(['index', 'nest', 'views', 'server', 'testing'], out);
copyFileSync(await driver, join(out, 'better_sqlite3.node'));
