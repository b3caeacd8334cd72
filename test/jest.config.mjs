import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { moduleNameMapper } from './whole-packages.mjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

export default {
  rootDir: root,
  roots: ['<rootDir>/libs', '<rootDir>/apps', '<rootDir>/test'],
  testMatch: ['**/*.spec.ts'],
  testEnvironment: 'node',
  extensionsToTreatAsEsm: ['.ts'],
  transform: { '^.+\\.ts$': '<rootDir>/test/jest-transform.mjs' },
  globalSetup: '<rootDir>/test/whole-packages.mjs',
  moduleNameMapper: {
    ...moduleNameMapper,
    '^#(net|client)/nest$': '<rootDir>/libs/$1/src/nest/index.ts',
    '^#apps/(.*)$': '<rootDir>/apps/$1/src/index.ts',
    '^#(kernel|wire|kafka|kafka-log|raft|storage|net|replica|access|cluster|command-log|views|catalog|client|platform)$':
      '<rootDir>/libs/$1/src/index.ts',
    '^(\\.{1,2}/.*)\\.js$': '$1',
  },
  setupFiles: ['<rootDir>/test/support/property-seed.ts'],
  setupFilesAfterEnv: ['<rootDir>/test/support/faster-jest.ts'],
  // Specs that start processes wait much of the time, so two cores keep three workers busy.
  maxWorkers: 3,
  workerIdleMemoryLimit: '400MB',
  testSequencer: '<rootDir>/test/jest-sequencer.mjs',
  testTimeout: 240_000,
};
