// Makes dist/package, which is all that an installed package has of the program. ../README.md lists its files.
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import {
  AS_FUNCTION_OF_REQUIRE,
  BUNDLE,
  LIBRARIES_OF_COMMANDS,
  RXJS,
  copyServerFiles,
  importsOf,
  packageFiles,
} from './bundle.mjs';
import { writeEntryPoint, writeNestEntryPoint } from './entry-points.mjs';
import { removeFolder } from './folders.mjs';
import { inputsOf, writeNotices } from './notices.mjs';
import { bundleTypes } from './public-types.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');
const out = join(root, 'dist/package');

process.argv.push('--if-needed');
await import('./build.mjs');
await removeFolder(out);
mkdirSync(out, { recursive: true });

/** Large libraries have files of their own, which are read only if they are used. */
const SEPARATE = {
  typeorm: './typeorm.cjs',
  pg: './pg.cjs',
  '@grpc/grpc-js': './grpc.cjs',
  yaml: './yaml.cjs',
  typescript: './typescript.cjs',
};
/** The command line loads these from the server's bundle; src/node.ts exports what it needs of them. */
const LOADED_BY_COMMANDS = ['#apps/standalone', ...LIBRARIES_OF_COMMANDS.map((library) => `#${library}`)];
const NEST = ['@nestjs/*', ...RXJS];
/** Emulates `import.meta` in CommonJS. A name such as #catalog/archive-thread resolves to a file of the package. */
const BANNER = [
  "require('reflect-metadata');",
  "const packageUrl = require('node:url').pathToFileURL(__filename).href;",
  "const packageFile = (name) => new URL(`./${name.split('/').pop()}.cjs`, packageUrl).href;",
].join('');

const results = [];
const bundle = async (entryPoints, { external = [], files, ...more } = {}) => {
  const result = await build({
    ...BUNDLE,
    absWorkingDir: root,
    entryPoints,
    outdir: out,
    outExtension: { '.js': '.cjs' },
    format: 'cjs',
    banner: { js: BANNER },
    define: { 'import.meta.url': 'packageUrl', 'import.meta.resolve': 'packageFile' },
    external: [...BUNDLE.external, ...external],
    plugins: [packageFiles(files)],
    ...more,
  });
  results.push(result);
  return result;
};

const app = 'dist/apps/package/src';
const ours = (...names) => Object.fromEntries(names.map((name) => [name, `${app}/${name}.js`]));

/** node.cjs is a function of `require`. program.cjs calls it with a Nest of its own, and nest-application.cjs with the application's. */
const bundleServer = async () => {
  const server = await bundle(ours('node'), {
    external: NEST,
    // The gateway's producer comes from #client/internal, and so stays in this bundle, where it has the log's class of errors.
    files: { '#client': './index.cjs', ...SEPARATE },
    ...AS_FUNCTION_OF_REQUIRE,
    banner: { js: BANNER + AS_FUNCTION_OF_REQUIRE.banner.js },
  });
  writeFileSync(join(out, 'nest-application.cjs'), "module.exports = require('./node.cjs')(require);\n");
  const nest = importsOf(server).filter((name) => name.startsWith('@nestjs/'));
  const contents = [
    `const own = { ${nest.map((name) => `'${name}': () => require('${name}')`).join(', ')} };`,
    "module.exports = require('./node.cjs')((name) => own[name]?.() ?? require(name));",
  ].join('\n');
  await bundle(undefined, {
    stdin: { contents, resolveDir: root },
    outdir: undefined,
    outfile: join(out, 'program.cjs'),
    external: [...RXJS, './node.cjs'],
    lineLimit: 800,
    files: SEPARATE,
  });
};

await Promise.all([
  bundleServer(),
  bundle(ours('index', 'projections', 'peers'), { external: RXJS }),
  bundle(ours('nest-module', 'nest-tcp'), { external: NEST, files: { '#client': './index.cjs' } }),
  bundle({ 'archive-thread': 'dist/libs/catalog/src/archive-thread.js' }),
  bundle({ 'watchdog-thread': 'dist/libs/view-files/src/supervision/watchdog-thread.js' }),
  // These libraries need no names, and fewer line breaks make them smaller.
  bundle(
    { typescript: 'typescript', grpc: '@grpc/grpc-js', yaml: 'yaml', pg: './node_modules/pg/lib/index.js' },
    { minifyIdentifiers: true, lineLimit: 800 },
  ),
  // TypeORM names its errors after their classes.
  bundle(
    { typeorm: 'typeorm' },
    { files: { pg: SEPARATE.pg }, minifyIdentifiers: true, keepNames: true, lineLimit: 800 },
  ),
  bundle(
    { tideline: 'dist/apps/cli/src/main.js' },
    { files: Object.fromEntries(LOADED_BY_COMMANDS.map((name) => [name, './program.cjs'])) },
  ),
]);
writeFileSync(join(out, 'release-trial.cjs'), "void require('./program.cjs').printVerdict(process.argv[2]);\n");
writeNotices(out, 'tideline', [...inputsOf(results), ...copyServerFiles(out)]);

writeEntryPoint(out, 'views', {
  projections: Object.keys(await import(`../../../${app}/projections.js`)),
  'nest-application': ['InjectView', 'ViewHandle'],
});
writeEntryPoint(out, 'server', { program: ['startStandalone'], 'nest-application': ['StandaloneModule'] });
writeEntryPoint(out, 'testing', { program: ['startTestNode'] });
await writeNestEntryPoint(out);

await bundleTypes(['index', 'nest', 'views', 'server', 'testing'], out);
