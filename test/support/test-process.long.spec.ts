import { expect, test } from '@jest/globals';
import { TIDELINE } from './command-line.js';
import { startNodeProcess, startProcess } from './test-process.js';

test('a node that cannot start fails with its reason', async () => {
  await expect(startNodeProcess([TIDELINE, 'start', '--log-level', 'loud'])).rejects.toThrow(
    /ended with 2:.*log-level/s,
  );
});

test('a program that does not exist fails with its name', async () => {
  await expect(startProcess(['no-such-program'], '/no/such/socket')).rejects.toThrow(/no-such-program ENOENT/);
});
