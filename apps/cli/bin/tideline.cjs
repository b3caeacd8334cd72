#!/usr/bin/env sh
// 2>/dev/null; exec node --enable-source-maps --max-semi-space-size=64 --initial-old-space-size=256 "$0" "$@"
// The line above is a command to the shell and a comment to Node. The first line cannot carry Node's flags: BusyBox's `env` has no -S.
// CommonJS on purpose: libuv reads UV_THREADPOOL_SIZE when its pool is first used, and loading an ES module uses the pool.
// More than libuv's 4, so that several partitions can be written at once; far more than cores makes each write wake a cold thread.
process.env.UV_THREADPOOL_SIZE ??= String(Math.max(8, 2 * require('node:os').availableParallelism()));
// The program is in the first folder in a checkout, in the second in the image, and in the third in a package.
const places = ['image/apps/cli', 'apps/cli', 'package'].map(
  (folder) => `${__dirname}/../../../dist/${folder}/tideline.cjs`,
);
const program = places.find(require('node:fs').existsSync);
if (program) {
  require(program).main(process.argv);
} else {
  process.stderr.write('tideline: not built yet; run `npm run build`\n');
  process.exitCode = 1;
}
