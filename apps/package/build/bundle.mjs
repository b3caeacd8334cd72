// Settings and steps that the packages and the image have in common.
import { copyFileSync, existsSync, readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { copy, sourcesIn } from './folders.mjs';

/**
 * Databases, brokers and servers that Nest and TypeORM have adapters for, and that our tests have here. Nest loads Express only if it is
 * given no adapter, and a node always gives it Fastify's.
 */
const NOT_USED = ['ioredis', 'redis', 'cache-manager', 'kafkajs', '@nestjs/platform-express'];

/** Makes a pattern in which `/` stands for either separator, because esbuild gives its plugins the system's own paths. */
const pathPattern = (source) => new RegExp(source.replaceAll('/', String.raw`[/\\]`));

/** Unused TypeORM drivers and Fastify's schema compilers. They are imported but never called, and are a sixth of the code. */
const UNUSED = pathPattern(
  [
    'typeorm/driver/(sqlserver|cockroachdb|sap|mysql|oracle|aurora-\\w+|spanner|mongodb|cordova|expo|nativescript|react-native|sqljs|capacitor)/',
    '@fastify/(ajv|fast-json-stringify)-compiler/',
    '@sqltools/formatter/',
  ].join('|'),
);

/** TypeScript's sources that serve only editors. Its bundle has each source after a comment with the path. */
const FOR_EDITORS = /^\/\/ src\/(services\/(refactors\/|codefixes\/|(stringC|c)ompletions\.ts)|server\/\w+\.ts)/;

/** Options of esbuild. */
export const BUNDLE = {
  bundle: true,
  platform: 'node',
  target: 'node26',
  // Identifiers stay, because stack traces show them, and TypeORM and Nest know classes by their names. `keepNames` would name every
  // closure at run time, which takes a tenth of a read over REST.
  minifyWhitespace: true,
  minifySyntax: true,
  // notices.mjs collects the licences from the metafile.
  legalComments: 'none',
  metafile: true,
  // Lines are kept short, because Node prints the source line of an uncaught error.
  lineLimit: 160,
  // Imports such as #kernel lead to what was compiled, not to its source.
  tsconfigRaw: {},
  external: ['reflect-metadata', ...NOT_USED],
  logLevel: 'warning',
};

/** Libraries that few commands need. They stay out of the command line's bundle, which is parsed for every command. */
export const LIBRARIES_OF_COMMANDS = ['storage', 'backup', 'catalog', 'platform', 'postgres', 'sqlite', 'view-files'];

/** Options of esbuild that make a CommonJS bundle export a function, which takes a `require` and returns the exports. */
export const AS_FUNCTION_OF_REQUIRE = {
  banner: { js: 'module.exports = (require, module = { exports: {} }, exports = module.exports) => {' },
  footer: { js: 'return module.exports; };' },
  // An `import()` would bypass the given `require`.
  supported: { 'dynamic-import': false },
};

/** Returns the names of the modules that a bundle does not contain. */
export const importsOf = ({ metafile }) => [
  ...new Set(Object.values(metafile.outputs).flatMap(({ imports }) => imports.map(({ path }) => path))),
];

/** The packages use the application's RxJS, so that their Observables are its own. */
export const RXJS = ['rxjs', 'rxjs/*'];

/** Whether Node would find the package from this folder. esbuild's `resolve` could tell too, but it lists all folders again at each call. */
const isInstalled = (name, folder) =>
  existsSync(join(folder, 'node_modules', name)) || (folder !== dirname(folder) && isInstalled(name, dirname(folder)));

/** An esbuild plugin. Imports listed in `files` resolve to a sibling file instead of a copy. Uninstalled packages stay external. */
export const packageFiles = (files = {}) => ({
  name: 'package-files',
  setup: ({ onLoad, onResolve }) => {
    // @grpc/reflection looks for its proto files above its own folder.
    onLoad({ filter: pathPattern('@grpc/reflection/.*\\.js$') }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace("'../../proto/", "'./proto/"),
    }));
    // Lua's WebAssembly file becomes a part of the bundle.
    onLoad({ filter: pathPattern('/lua/lua-file\\.js$') }, () => ({
      contents: "export { default as LUA_FILE } from 'wasmoon-lua5.1/dist/liblua5.1.wasm';",
    }));
    onLoad({ filter: /\.wasm$/ }, ({ path }) => ({ contents: readFileSync(path), loader: 'binary' }));
    // esbuild renames a class that refers to itself, and Nest's classes log under their own names.
    onLoad({ filter: pathPattern('/@nestjs/.*\\.js$') }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replaceAll(/new Logger\((\w+)\.name\b/g, "new Logger('$1'"),
    }));
    onLoad({ filter: pathPattern('/typescript/lib/typescript\\.js$') }, ({ path }) => ({
      contents: readFileSync(path, 'utf8')
        .split(/^(?=\/\/ src\/)/m)
        .filter((source) => !FOR_EDITORS.test(source))
        .join(''),
    }));
    onLoad({ filter: UNUSED }, () => ({ contents: 'module.exports = {};' }));
    // The module for Nest injects the very class that the client's entry point exports.
    if ('#client' in files)
      onResolve({ filter: /^\.\.\// }, ({ importer }) =>
        pathPattern('client/src/nest/[\\w.-]+$').test(importer)
          ? { path: files['#client'], external: true }
          : undefined,
      );
    onResolve({ filter: /^[^./]/ }, ({ path, resolveDir, kind }) => {
      if (path in files) return { path: files[path], external: true };
      if (kind === 'entry-point' || path.startsWith('#') || isBuiltin(path)) return undefined;
      return isInstalled(/^(@[^/]+\/)?[^/]+/.exec(path)[0], resolveDir) ? undefined : { path, external: true };
    });
  },
});

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');

/** Copies the proto files, which the server reads for its first gRPC client, and from which users generate clients. */
const copyProtos = (folder) => {
  const protos = join(root, 'apps/gateway/src/grpc');
  for (const proto of sourcesIn(protos).filter((file) => file.endsWith('.proto')))
    copyFileSync(proto, join(folder, basename(proto)));
  copy(join(root, 'node_modules/@grpc/reflection/build/proto'), join(folder, 'proto'));
};

/** Copies what the server has beside its code. Returns files of other packages that these copies contain. */
export const copyServerFiles = (folder) => {
  copyProtos(folder);
  copy(join(root, 'dist/console'), join(folder, 'console'));
  return JSON.parse(readFileSync(join(root, 'dist/console-inputs.json'), 'utf8'));
};
