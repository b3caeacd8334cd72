import { dirname, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ALTERNATING_SPECS, LONG_SPECS } from './long-specs.mjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** Jest would put `<rootDir>` into a pattern unescaped. It turns each `/` into the system's separator. */
const patternOf = (path) => path.replaceAll(sep, '/').replaceAll(/[$()*+.?[\]^{|}]/g, '\\$&');
const long = `(${LONG_SPECS.map(patternOf).join('|')})`;
const IGNORED = { quick: [`^${patternOf(root)}/${long}`], all: [], added: [`^${patternOf(root)}/(?!${long})`] };
const leftOut = ALTERNATING_SPECS[process.env.TIDELINE_TEST_LEFT_OUT] ?? [];
/** Specs that are named by their paths run under either command. */
const namesPaths = process.argv.some(
  (word) => /^(\.[/\\])?(apps|libs|test)([/\\]|$)/.test(word) && !word.endsWith('.config.mjs'),
);
const specs =
  process.env.TIDELINE_TEST_SPECS ?? (process.env.npm_lifecycle_event === 'test' && !namesPaths ? 'quick' : 'all');

export default {
  rootDir: root,
  roots: ['<rootDir>/libs', '<rootDir>/apps', '<rootDir>/test'],
  // The build passes over hidden files.
  testMatch: ['**/[^.]*.spec.ts'],
  testPathIgnorePatterns: [...IGNORED[specs], ...leftOut.map((path) => `^${patternOf(root)}/${patternOf(path)}`)],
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
