// `npm run pack [-- FOLDER]`: makes the two packages, `tideline` and the client alone, `@tideline/client`, as files that npm installs.
import { execSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { AS_FUNCTION_OF_REQUIRE, BUNDLE, RXJS, importsOf, packageFiles } from './bundle.mjs';
import { writeClientEntryPoints, writeNestEntryPoint, writeNestModule } from './entry-points.mjs';
import { copy, removeFolder } from './folders.mjs';
import { inputsOf, writeNotices } from './notices.mjs';
import { bundleTypes } from './public-types.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');
const out = join(root, 'dist/client-package');
const destination = resolve(process.argv[2] ?? root);
mkdirSync(destination, { recursive: true });
/** On Windows npm is a batch file, which only a shell starts. The command has no path in it, because shells differ in their quoting. */
const npmPack = (folder) =>
  execSync('npm pack', {
    cwd: folder,
    env: { ...process.env, npm_config_pack_destination: destination },
    stdio: ['ignore', 'inherit', 'inherit'],
  });
const ownManifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

// `npm run pack` has already run package.mjs, as `prepack`.
if (process.env.npm_lifecycle_event !== 'pack') await import('./package.mjs');
const programFolder = join(root, 'dist/program-package');
await removeFolder(programFolder);
for (const file of [...ownManifest.files, 'README.md', 'LICENSE']) copy(join(root, file), join(programFolder, file));
const programManifest = { ...ownManifest };
// Only this repository uses these fields, and npm would prompt users about the package's scripts.
for (const own of ['scripts', 'allowScripts', 'devDependencies', 'overrides', 'imports']) delete programManifest[own];
writeFileSync(join(programFolder, 'package.json'), `${JSON.stringify(programManifest, null, 2)}\n`);
npmPack(programFolder);

await removeFolder(out);
mkdirSync(out, { recursive: true });
/** The libraries' indexes lead to these modules too. They only declare things, so esbuild may drop those that the client does not use. */
const withoutServerParts = {
  name: 'without-server-parts',
  setup: ({ onResolve }) =>
    onResolve({ filter: /^\.\.?\// }, ({ path, resolveDir }) => {
      const file = join(resolveDir, path);
      return /libs.(views.src.(derived|streams|projection)|maps.src.snapshots|wire.src.messages)\b/.test(file)
        ? { path: file, sideEffects: false }
        : undefined;
    }),
};
const EXTENSIONS = { esm: '.js', cjs: '.cjs' };
const bundle = (names, format, more = {}) =>
  build({
    ...BUNDLE,
    absWorkingDir: root,
    entryPoints: names.map((name) => `dist/apps/package/src/${name}.js`),
    outdir: out,
    outExtension: { '.js': EXTENSIONS[format] },
    format,
    // `createRequire` takes a path as well as a URL.
    define: format === 'cjs' ? { 'import.meta.url': '__filename' } : {},
    external: [...BUNDLE.external, '@nestjs/*', ...RXJS],
    plugins: [
      withoutServerParts,
      packageFiles(names.includes('index') ? {} : { '#client': `./index${EXTENSIONS[format]}` }),
    ],
    ...more,
  });
const results = await Promise.all([
  bundle(['index'], 'cjs', { entryNames: 'client', ...AS_FUNCTION_OF_REQUIRE }),
  bundle(['peers'], 'esm'),
  bundle(['peers'], 'cjs'),
  bundle(['nest-module'], 'esm'),
  bundle(['nest-module', 'nest-tcp'], 'cjs'),
]);
await writeClientEntryPoints(out, importsOf(results[0]));
await writeNestEntryPoint(out);
writeNestModule(out);
writeNotices(out, '@tideline/client', inputsOf(results));
await bundleTypes(['index', 'nest'], out);
// The ES module's types re-export the CommonJS ones, because a copy would be a quarter of the package.
for (const name of ['index', 'nest']) writeFileSync(join(out, `${name}.d.ts`), `export * from './${name}.cjs';\n`);

const { version, license, engines, dependencies, peerDependencies } = ownManifest;
const NEST = ['@nestjs/common', '@nestjs/core', '@nestjs/microservices'];
const entryPoint = (name) => ({
  import: { types: `./${name}.d.ts`, default: `./${name}.js` },
  require: { types: `./${name}.d.cts`, default: `./${name}.cjs` },
});
const TRACING = '@opentelemetry/api';
const manifest = {
  name: '@tideline/client',
  version,
  description: 'The client of Tideline, a replicated log with materialized views',
  license,
  type: 'module',
  main: './index.cjs',
  types: './index.d.cts',
  typesVersions: { '*': { nest: ['./nest.d.cts'] } },
  exports: { '.': entryPoint('index'), './nest': entryPoint('nest'), './package.json': './package.json' },
  engines,
  dependencies: { rxjs: dependencies.rxjs },
  peerDependencies: {
    ...Object.fromEntries(NEST.map((name) => [name, '^10.0.0 || ^11.0.0 || ^12.0.0'])),
    [TRACING]: peerDependencies[TRACING],
    rxjs: dependencies.rxjs,
  },
  peerDependenciesMeta: Object.fromEntries([...NEST, TRACING].map((name) => [name, { optional: true }])),
};
writeFileSync(join(out, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
copyFileSync(join(root, 'LICENSE'), join(out, 'LICENSE'));
copyFileSync(join(root, 'apps/package/client-readme.md'), join(out, 'README.md'));
npmPack(out);
