import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

/**
 * Packages of hundreds of files, which are bundled into one file each. Jest reloads all modules for every spec file: a gateway's take two
 * seconds of CPU time, and half a second when bundled.
 */
const PACKAGES = [
  '@nestjs/common',
  '@nestjs/common/constants.js',
  '@nestjs/common/internal',
  '@nestjs/common/pipes/validation.pipe.js',
  '@nestjs/core',
  '@nestjs/core/guards/index.js',
  '@nestjs/core/helpers/execution-context-host.js',
  '@nestjs/core/injector/constants.js',
  '@nestjs/core/injector/injector.js',
  '@nestjs/core/interceptors/index.js',
  '@nestjs/core/internal',
  '@nestjs/core/pipes/index.js',
  '@nestjs/core/router/request/request-constants.js',
  '@nestjs/microservices',
  '@nestjs/platform-fastify',
  'rxjs',
  'rxjs/operators',
  'typebox',
  'typebox/schema',
  'typeorm',
];

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const out = 'dist/whole-packages';
const fileOf = (name) => name.replaceAll('/', '-');
/** Uses the ES build of RxJS, since a bundle of its CommonJS build has no named exports. */
const sourceOf = (name) => fileURLToPath(import.meta.resolve(name)).replace('/rxjs/dist/cjs/', '/rxjs/dist/esm/');

export const moduleNameMapper = Object.fromEntries(
  PACKAGES.map((name) => [`^${name.replaceAll('.', '\\.')}$`, `<rootDir>/${out}/${fileOf(name)}.mjs`]),
);

/** Jest calls this before all tests. */
export default () =>
  build({
    absWorkingDir: root,
    entryPoints: Object.fromEntries(PACKAGES.map((name) => [fileOf(name), sourceOf(name)])),
    outdir: out,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    splitting: true,
    // Imports between these packages stay external, so that each is loaded once.
    packages: 'external',
    platform: 'node',
    format: 'esm',
    // Nest and TypeORM know classes by their names.
    keepNames: true,
    banner: {
      js: "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);",
    },
    logLevel: 'warning',
  });
