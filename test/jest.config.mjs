import { dirname, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { LONG_SPECS, SHARES } from './long-specs.mjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** Jest would put `<rootDir>` into a pattern unescaped. It turns each `/` into the system's separator. */
const patternOf = (path) => path.replaceAll(sep, '/').replaceAll(/[$()*+.?[\]^{|}]/g, '\\$&');
const allOf = (paths) => paths.map((path) => `^${patternOf(root)}/${patternOf(path)}`);
const allBut = (paths) => `^${patternOf(root)}/(?!${paths.map(patternOf).join('|')})`;
const IGNORED = { quick: allOf(LONG_SPECS), all: [] };
for (const [i, [share, paths]] of Object.entries(SHARES).entries())
  IGNORED[share] = [allBut(paths), ...allOf(Object.values(SHARES).slice(0, i).flat())];
/** Specs that are named by their paths run under either command. */
const namesPaths = process.argv.some(
  (word) => /^(\.[/\\])?(apps|libs|test)([/\\]|$)/.test(word) && !word.endsWith('.config.mjs'),
);
const specs =
  process.env.TIDELINE_TEST_SPECS ?? (process.env.npm_lifecycle_event === 'test' && !namesPaths ? 'quick' : 'all');
if (!Object.hasOwn(IGNORED, specs))
  throw new Error(`TIDELINE_TEST_SPECS is '${specs}', but must be one of ${Object.keys(IGNORED).join(', ')}.`);

export default {
  rootDir: root,
  roots: ['<rootDir>/libs', '<rootDir>/apps', '<rootDir>/test'],
  // The build passes over hidden files.
  testMatch: ['**/[^.]*.spec.ts'],
  testPathIgnorePatterns: IGNORED[specs],
  modulePathIgnorePatterns: [`^${patternOf(root)}/test/packages/projects/`],
  testEnvironment: '<rootDir>/test/jest-environment.mjs',
  runtime: '<rootDir>/test/jest-runtime.mjs',
  transform: {},
  injectGlobals: false,
  setupFiles: ['<rootDir>/test/support/property-seed.ts'],
  setupFilesAfterEnv: ['<rootDir>/test/support/jest-setup.ts'],
  // Specs that start processes wait much of the time, so two cores keep three workers busy.
  maxWorkers: 3,
  workerIdleMemoryLimit: '1GB',
  runner: '<rootDir>/test/jest-runner.mjs',
  testSequencer: '<rootDir>/test/jest-sequencer.mjs',
  testTimeout: 240_000,
};
