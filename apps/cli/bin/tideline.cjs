#!/usr/bin/env node
// The first line cannot carry Node's flags: BusyBox's `env` has no -S, and Windows has no `sh`. V8 reads the heap's flags only when it
// makes a heap, so `tideline start` makes a second one within the same process, whose id stays the node's.
// CommonJS on purpose: libuv reads UV_THREADPOOL_SIZE when its pool is first used, and loading an ES module uses the pool.
const { existsSync } = require('node:fs');
const { availableParallelism, constants } = require('node:os');
const { SHARE_ENV, Worker, parentPort, workerData } = require('node:worker_threads');

/** SERVER_NODE_FLAGS in src/node-flags.ts gives the reasons. */
const HEAP_FLAGS = ['--max-semi-space-size=64', '--initial-old-space-size=256'];

const runProgram = () => {
  // The program is in the first folder in a checkout, in the second in the image, and in the third in a package.
  const program = ['image/apps/cli', 'apps/cli', 'package']
    .map((folder) => `${__dirname}/../../../dist/${folder}/tideline.cjs`)
    .find(existsSync);
  if (program) {
    require(program).main(process.argv);
  } else {
    process.stderr.write('tideline: not built yet; run `npm run build`\n');
    process.exitCode = 1;
  }
};

/** Runs this file again in a thread. The main thread keeps what only it can do: signals, output, the title, the mask of file modes and the exit. */
const startThread = () => {
  require('node:v8').setFlagsFromString(HEAP_FLAGS.join(' '));
  process.umask(process.umask() | 0o007);
  const thread = new Worker(__filename, {
    argv: process.argv.slice(2),
    env: SHARE_ENV,
    trackUnmanagedFds: false,
    workerData: { terminals: { stdout: process.stdout.isTTY, stderr: process.stderr.isTTY } },
  });
  const forward = (signal) => thread.postMessage(signal);
  thread.on('message', ({ signal, title, stream, chunk, encoding }) => {
    if (signal) process.off(signal, forward).on(signal, forward);
    else if (title) process.title = title;
    else process[stream].write(chunk, encoding);
  });
  thread.on('exit', (code) => process.exit(code));
};

const runInThread = () => {
  process.setSourceMapsEnabled(true);
  // A thread's own streams know no terminal, and lose their last lines at an exit.
  for (const [stream, isTTY] of Object.entries(workerData.terminals)) {
    const writeAll = (pieces, done) => {
      for (const piece of pieces) parentPort.postMessage({ stream, chunk: piece.chunk, encoding: piece.encoding });
      done();
    };
    Object.assign(process[stream], { isTTY, _writev: writeAll });
  }
  const { title } = process;
  Object.defineProperty(process, 'title', {
    get: () => title,
    set: (text) => {
      parentPort.postMessage({ title: text });
    },
  });
  process.on('newListener', (event) => {
    if (event in constants.signals && process.listenerCount(event) === 0) parentPort.postMessage({ signal: event });
  });
  parentPort.on('message', (signal) => process.emit(signal, signal) || process.exit(128 + constants.signals[signal]));
  parentPort.unref();
  runProgram();
};

// More than libuv's 4, so that several partitions can be written at once; far more than cores makes each write wake a cold thread.
process.env.UV_THREADPOOL_SIZE ??= String(Math.max(8, 2 * availableParallelism()));

/** If the old space cannot take the young generation of HEAP_FLAGS, V8 makes every collection a full one. */
const hasSmallHeap = Number(/--max.old.space.size=(\d+)/.exec(process.env.NODE_OPTIONS)?.[1]) < 256;

/** A caller who gives Node flags, or who forks or loads this file, keeps the process as it is. */
const isSetUp = process.execArgv.length > 0 || process.connected || require.main !== module;

if (workerData?.terminals) runInThread();
else if (process.argv[2] !== 'start' || isSetUp || hasSmallHeap) runProgram();
else if (process.platform === 'win32' || !process.execve) startThread();
else
  process.execve(
    process.execPath,
    [process.execPath, '--enable-source-maps', ...HEAP_FLAGS, ...process.argv.slice(1)],
    process.env,
  );
