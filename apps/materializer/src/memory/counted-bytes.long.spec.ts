import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';

const PROBE = join(import.meta.dirname, '../../../../dist/apps/materializer/src/testing/counted-bytes.js');

test('the counted bytes of each kind of view are within 30 % of the real ones', async () => {
  // While V8 optimizes a function on another thread, it keeps that function's objects alive. A closed view would then seem to free nothing.
  const { stdout } = await promisify(execFile)(process.execPath, ['--no-concurrent-recompilation', PROBE]);
  const sizes = Object.entries(JSON.parse(stdout) as Record<string, [number, number]>);
  const isClose = ([counted, real]: number[]): boolean => counted > 1024 * 1024 && Math.abs(counted / real - 1) < 0.3;
  expect(sizes).toHaveLength(8);
  expect(sizes.filter(([, bytes]) => !isClose(bytes))).toEqual([]);
});
