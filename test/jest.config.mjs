import { availableParallelism } from 'node:os';
import { dirname, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const MINUTE_MS = 60_000;
const WORKERS_MAX = 4;

/** Jest would put `<rootDir>` into a pattern unescaped. It turns each `/` into the system's separator. */
const rootPattern = root.replaceAll(sep, '/').replaceAll(/[$()*+.?[\]^{|}]/g, '\\$&');

/** run.mjs chooses `quick`, `long`, `versions` or `all`, or `named` if its command line has paths. */
const specs = process.env.TIDELINE_TEST_SPECS ?? 'named';
/** A long test repeats a story on another version of some program if its name, or that of its `describe`, has the tag `[versions]`. */
const NAME_PATTERNS = { long: String.raw`^(?![^]*\[versions\])`, versions: String.raw`\[versions\]` };
/** These variables ask for runs of any length. */
const isExtended = [
  'SIM_SEEDS',
  'TIDELINE_TEST_KAFKA_SEEDS',
  'TIDELINE_TEST_STREAMS_ROUNDS',
  'TIDELINE_TEST_OUTAGE_SECONDS',
].some((name) => name in process.env);

export default {
  rootDir: root,
  roots: ['<rootDir>/libs', '<rootDir>/apps', '<rootDir>/test'],
  // The build passes over hidden files.
  testMatch: [specs in NAME_PATTERNS ? '**/[^.]*.long.spec.ts' : '**/[^.]*.spec.ts'],
  testNamePattern: NAME_PATTERNS[specs],
  testPathIgnorePatterns: specs === 'quick' ? ['[.]long[.]spec[.]ts$'] : [],
  modulePathIgnorePatterns: [`^${rootPattern}/test/packages/projects/`],
  testEnvironment: '<rootDir>/test/jest-environment.mjs',
  runtime: '<rootDir>/test/jest-runtime.mjs',
  transform: {},
  injectGlobals: false,
  setupFiles: ['<rootDir>/test/support/property-seed.ts'],
  setupFilesAfterEnv: ['<rootDir>/test/support/jest-setup.ts'],
  reporters: specs === 'named' ? ['default'] : ['<rootDir>/test/jest-reporter.mjs', 'summary'],
  // jest-runner.mjs adds one worker for the long specs.
  maxWorkers: Math.min(Math.max(2, availableParallelism()), WORKERS_MAX),
  // Jest kills a worker that has grown beyond this limit, which would lose its coverage.
  ...(!process.env.NODE_V8_COVERAGE && { workerIdleMemoryLimit: '1GB' }),
  // On a busy machine, a worker takes more than Jest's half second to end.
  workerGracefulExitTimeout: MINUTE_MS,
  runner: '<rootDir>/test/jest-runner.mjs',
  testRunner: '<rootDir>/test/jest-cpu-time.mjs',
  testSequencer: '<rootDir>/test/jest-sequencer.mjs',
  // This limit only ends a test that hangs. No test sets its own, since a slow machine would exceed it.
  testTimeout: (isExtended ? 24 * 60 : 15) * MINUTE_MS,
};
