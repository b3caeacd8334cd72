// Settings and steps that the packages and the image have in common.
import { copyFileSync, cpSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { rollup } from 'rollup';
import { dts } from 'rollup-plugin-dts';

/** Databases and brokers that Nest and TypeORM have adapters for, and that our tests have here. */
const NOT_USED = ['ioredis', 'redis', 'cache-manager', 'kafkajs'];

/** Unused TypeORM drivers and Fastify's schema compilers. They are imported but never called, and are a sixth of the code. */
const UNUSED = new RegExp(
  [
    'typeorm/driver/(sqlserver|cockroachdb|sap|mysql|oracle|aurora-\\w+|spanner|mongodb|cordova|expo|nativescript|react-native|sqljs|capacitor)/',
    '@fastify/(ajv|fast-json-stringify)-compiler/',
    '@sqltools/formatter/',
  ].join('|'),
);

/** Options of esbuild. */
export const BUNDLE = {
  bundle: true,
  platform: 'node',
  target: 'node20',
  // TypeORM and Nest know classes by their names.
  keepNames: true,
  minifyWhitespace: true,
  minifySyntax: true,
  legalComments: 'none',
  // Lines are kept short, because Node prints the source line of an uncaught error.
  lineLimit: 160,
  // Imports such as #kernel lead to what was compiled, not to its source.
  tsconfigRaw: {},
  external: ['reflect-metadata', ...NOT_USED],
  logLevel: 'warning',
};

/** Matches the helper that esbuild's `keepNames` calls for every function and class, and captures its parameters. */
const NAMING_HELPER = /=\((\w+),(\w+)\)=>\w+\(\1,"name",\{value(?::\2)?,configurable:!0\}\)/;
/** Matches its call in a class. The line breaks within it are captured, so that source maps keep their lines. */
const NAMING_OF_CLASS = /(static\s*\{\s*)[\w$]+(\s*\(\s*this\s*),(\s*"[^"]+"\s*)\)/g;

/**
 * Patches the bundles in a folder so that `keepNames` names only classes, which are looked up by name. Requests create many closures, and even to ask
 * each whether it is a class took a tenth of a read over REST.
 */
export const nameClassesAlone = (folder) => {
  for (const name of readdirSync(folder, { recursive: true }).filter((file) => /\.c?js$/.test(file))) {
    const file = join(folder, name);
    const code = readFileSync(file, 'utf8');
    if (code.includes('__name=') && !NAMING_HELPER.test(code))
      throw new Error(`${file}: esbuild names functions in another way than this looks for`);
    const light = code
      .replace(NAMING_HELPER, '=$1=>$1')
      .replaceAll(NAMING_OF_CLASS, '$1Object.defineProperty$2,"name",{value:$3,configurable:!0})');
    writeFileSync(file, light);
  }
};

/** Loads SQLite's addon from beside the bundle or, on another platform or Node version, from an installed better-sqlite3. */
const BINDINGS = `module.exports = () => {
  try {
    return require('./better_sqlite3.node');
  } catch (error) {
    try {
      return require('better-sqlite3/build/Release/better_sqlite3.node');
    } catch {
      throw error;
    }
  }
};`;

/** An esbuild plugin. Imports listed in `files` resolve to a sibling file instead of a copy. Uninstalled packages stay external. */
export const packageFiles = (files = {}) => ({
  name: 'package-files',
  setup: ({ onLoad, onResolve, resolve }) => {
    // @grpc/reflection looks for its proto files above its own folder.
    onLoad({ filter: /@grpc\/reflection\/.*\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace("'../../proto/", "'./proto/"),
    }));
    // This is the patch that apps/gateway/src/redis/lua/interpreter.ts applies when it loads these files unbundled.
    onLoad({ filter: /\/fengari\/src\/.*\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replaceAll('delete L.stack[', 'void L.stack['),
    }));
    onLoad({ filter: UNUSED }, () => ({ contents: 'module.exports = {};' }));
    // SQLite's driver looks for its compiled part among the folders of its own package.
    onLoad({ filter: /\/bindings\/bindings\.js$/ }, () => ({ contents: BINDINGS }));
    onResolve({ filter: /\/better_sqlite3\.node$/ }, ({ path }) => ({ path, external: true }));
    // The module for Nest injects the very class that the client's entry point exports.
    if ('#client' in files)
      onResolve({ filter: /^\.\.\// }, ({ importer }) =>
        /client\/src\/nest\/[^/]+$/.test(importer) ? { path: files['#client'], external: true } : undefined,
      );
    onResolve({ filter: /^[^./]/ }, async ({ path, pluginData, ...from }) => {
      if (path in files) return { path: files[path], external: true };
      if (pluginData === 'asked' || path.startsWith('#')) return undefined;
      const { importer, namespace, resolveDir, kind } = from;
      const found = await resolve(path, { importer, namespace, resolveDir, kind, pluginData: 'asked' });
      return found.errors.length > 0 ? { path, external: true } : found;
    });
  },
});

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');

/** Copies the proto files, which the server reads for its first gRPC client, and from which users generate clients. */
export const copyProtos = (folder) => {
  const protos = join(root, 'apps/gateway/src/grpc');
  for (const name of readdirSync(protos).filter((file) => file.endsWith('.proto')))
    copyFileSync(join(protos, name), join(folder, name));
  cpSync(join(root, 'node_modules/@grpc/reflection/build/proto'), join(folder, 'proto'), { recursive: true });
};

/** RxJS has its own manual, so its types come without their long comments. */
const withoutRxjsComments = {
  name: 'without-rxjs-comments',
  load: (file) =>
    /\/rxjs\/.*\.d\.ts$/.test(file) ? readFileSync(file, 'utf8').replaceAll(/\/\*\*[^]*?\*\/\s*/g, '') : null,
};

/** Bundles the types of the entry points in apps/package into a few files, including the types of rxjs. */
export const bundleTypes = async (names, folder) => {
  const types = await rollup({
    input: Object.fromEntries(names.map((name) => [name, join(root, `apps/package/src/${name}.ts`)])),
    external: [/^node:/, /^@nestjs\//],
    plugins: [withoutRxjsComments, dts({ tsconfig: join(root, 'tsconfig.json'), includeExternal: ['rxjs'] })],
    // The warning about types that no entry point exports is dropped, because users never name them.
    onwarn: ({ message }) => {
      if (!message.includes('private shared type exports')) process.stderr.write(`${message}\n`);
    },
  });
  await types.write({
    dir: folder,
    format: 'es',
    entryFileNames: '[name].d.cts',
    chunkFileNames: 'types-[hash].d.cts',
  });
};
