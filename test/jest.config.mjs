import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { LONG_SPECS } from './long-specs.mjs';
import { moduleNameMapper } from './whole-packages.mjs';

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
  extensionsToTreatAsEsm: ['.ts'],
  transform: { '^.+\\.ts$': '<rootDir>/test/jest-transform.mjs' },
  globalSetup: '<rootDir>/test/whole-packages.mjs',
  moduleNameMapper: {
    ...moduleNameMapper,
    '^#(net|client)/nest$': '<rootDir>/libs/$1/src/nest/index.ts',
    '^#views/package$': '<rootDir>/libs/views/src/package/index.ts',
    '^#apps/(.*)$': '<rootDir>/apps/$1/src/index.ts',
    '^#(kernel|wire|kafka|kafka-log|redis|groups|raft|sqlite|storage|net|replica|access|cluster|command-log|views|view-files|view-reads|catalog|backup|client|platform)$':
      '<rootDir>/libs/$1/src/index.ts',
    '^(\\.{1,2}/.*)\\.js$': '$1',
  },
  setupFiles: ['<rootDir>/test/support/property-seed.ts'],
  setupFilesAfterEnv: ['<rootDir>/test/support/faster-jest.ts'],
  // Specs that start processes wait much of the time, so two cores keep three workers busy.
  maxWorkers: 3,
  workerIdleMemoryLimit: '400MB',
  runner: '<rootDir>/test/jest-runner.mjs',
  testSequencer: '<rootDir>/test/jest-sequencer.mjs',
  testTimeout: 240_000,
};
