import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { LONG_SPECS } from './long-specs.mjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

const long = `(${LONG_SPECS.map((start) => start.replaceAll('.', '\\.')).join('|')})`;
const IGNORED = { quick: [`<rootDir>/${long}`], all: [], added: [`<rootDir>/(?!${long})`] };
/** Specs that are named by their paths run under either command. */
const namesPaths = process.argv.some(
  (word) => /^(\.\/)?(apps|libs|test)(\/|$)/.test(word) && !word.endsWith('.config.mjs'),
);
const specs =
  process.env.TIDELINE_TEST_SPECS ?? (process.env.npm_lifecycle_event === 'test' && !namesPaths ? 'quick' : 'all');

export default {
  rootDir: root,
  roots: ['<rootDir>/libs', '<rootDir>/apps', '<rootDir>/test'],
  testMatch: ['**/*.spec.ts'],
  testPathIgnorePatterns: IGNORED[specs],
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
