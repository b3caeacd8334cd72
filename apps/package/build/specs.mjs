// What the specs need in order to run from dist, where test/jest-runtime.mjs imports them.
import { dirname, join, relative, sep } from 'node:path';

const root = join(import.meta.dirname, '..', '..', '..');

export const isSpec = (path) => path.endsWith('.spec.ts');

/** Returns the specifier by which `file` imports `path`. */
export const specifier = (file, path) => relative(dirname(file), path).replaceAll(sep, '/');

/** Adapts the code that was compiled from `source` to `file`. Its lines stay where the source map has them. */
export const forJest = (code, source, file) => {
  // The compiler puts an import on the last line of the comment before it.
  const linked = code.replace(/(?<=(^|\*\/ )import .* from )['"]@jest\/globals['"]/m, "'#jest-globals'");
  if (!isSpec(source)) return linked;
  // A spec finds its fixtures beside its source.
  const url = `new URL('${specifier(file, source)}', import.meta.url).href`;
  const folder = `process.getBuiltinModule('path').join(import.meta.dirname, '${specifier(file, dirname(source))}')`;
  return `Object.assign(import.meta, { url: ${url}, dirname: ${folder} }); ${linked}`;
};

/** The console is written for a bundler, so each of its specs is bundled with the modules that it tests. */
export const bundleConsoleSpecs = ({ build }, specs) =>
  build({
    absWorkingDir: root,
    entryPoints: specs,
    outbase: '.',
    outdir: 'dist',
    bundle: true,
    packages: 'external',
    alias: { '@jest/globals': '#jest-globals' },
    external: ['#jest-globals'],
    format: 'esm',
    sourcemap: true,
    logLevel: 'warning',
  });
