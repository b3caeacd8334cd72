// The program behind `npm test` and its siblings: node test/run.mjs quick|long|versions|all|changed [PATH…] [OPTION…]
// Its own options are --coverage, --watch and --since=COMMIT, and all others are Jest's. It builds what has changed, and then starts Jest.
import { spawn } from 'node:child_process';
import { mkdtempSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { removeFolder, sourcesIn } from '../apps/package/build/folders.mjs';
import { chooseLongSpecs, describeChoice, describeVersions, filesChangedSince, mainBranch } from './changed-specs.mjs';

const BUILD = ['apps/package/build/build.mjs', '--if-needed', '--specs'];
/** Jest's workers inherit Node's flags. With these, they spend less time in V8's compiler and collector. */
const JEST = [
  '--no-turbo-inlining',
  '--single-threaded-gc',
  '--min-semi-space-size=32',
  '--max-semi-space-size=32',
  '--initial-old-space-size=512',
  'node_modules/jest/bin/jest.js',
  '--config=test/jest.config.mjs',
];
/** Jest's own coverage needs its module loader, which we have replaced. c8 reads V8's counters instead. */
const COVERAGE = [
  'node_modules/c8/bin/c8.js',
  '--include=dist/{apps,libs}/**',
  '--exclude=**/*.spec.js',
  '--exclude=**/testing/**',
  '--merge-async',
  '--reporter=text-summary',
  '--reporter=html',
  process.execPath,
];
const WATCH_POLL_MS = 500;

// A mistyped option or commit needs no stack trace.
process.on('uncaughtException', (error) => {
  console.error(error.message);
  process.exit(1);
});
process.chdir(join(import.meta.dirname, '..'));
const [kind, ...words] = process.argv.slice(2);
const jestWords = words.filter((word) => !/^--(coverage|watch|since=.+)$/.test(word));
// Only Jest's parser knows whether a word is a path or the value of an option.
const namesPaths = jestWords.length > 0 && (await (await import('jest')).buildArgv(jestWords))._.length > 0;

let child;
for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => {
    child?.kill(signal);
    process.kill(process.pid, signal);
  });

/** Runs a program of Node, and resolves with whether it has succeeded. */
const runNode = (args, env) =>
  new Promise((resolve, reject) => {
    child = spawn(process.execPath, args, { stdio: 'inherit', env: { ...process.env, ...env } });
    child.once('error', reject).once('exit', (code) => resolve(code === 0));
  });

/** The long specs start hundreds of processes, which share V8's compiled code through a folder that lasts for one run. */
const runWithCompileCache = async (args, env) => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-compiled-'));
  const hasPassed = await runNode(args, { ...env, NODE_COMPILE_CACHE: folder });
  // A process that ends late may still add a file, which must not fail the run.
  await removeFolder(folder).catch(() => undefined);
  return hasPassed;
};

const runJest = async (specs, paths = []) => {
  const [jest, env] = [[...JEST, ...paths, ...jestWords], { TIDELINE_TEST_SPECS: specs }];
  if (!words.includes('--coverage')) return (specs === 'quick' ? runNode : runWithCompileCache)(jest, env);
  await removeFolder('coverage');
  const hasPassed = await runNode([...COVERAGE, ...jest], env);
  await removeFolder('coverage/tmp');
  console.log('These totals count every file that was loaded. coverage/index.html shows each folder and file.');
  return hasPassed;
};

const runChanged = async () => {
  const since = words.find((word) => word.startsWith('--since='))?.slice('--since='.length) ?? mainBranch();
  const changed = filesChangedSince(since);
  const choice = chooseLongSpecs(changed);
  console.log(describeChoice(choice, since));
  const hasPassed =
    (await runJest('quick')) &&
    (choice.specs.length === 0 || (await runJest('long', ['--runTestsByPath', ...choice.specs])));
  // This advice comes last, where the output of the specs does not hide it.
  console.log(describeVersions(changed));
  return hasPassed;
};

const buildAndTest = async () => {
  if (!(await runNode(BUILD))) return false;
  if (namesPaths) return runJest(kind === 'long' || kind === 'versions' ? kind : 'named');
  return kind === 'changed' ? runChanged() : runJest(kind);
};

/** Returns a text that changes whenever a source is saved, added or deleted. Unlike `fs.watch`, this works alike on every system. */
const stateOfSources = () =>
  ['apps', 'libs', 'test']
    .flatMap(sourcesIn)
    .map((file) => `${file} ${statSync(file, { throwIfNoEntry: false })?.mtimeMs}`)
    .join();

while (words.includes('--watch')) {
  const tested = stateOfSources();
  await buildAndTest();
  console.log('Waiting for a change in apps, libs or test. Ctrl-C ends the watch.');
  while (stateOfSources() === tested) await sleep(WATCH_POLL_MS);
}
process.exitCode = (await buildAndTest()) ? 0 : 1;
