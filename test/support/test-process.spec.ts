import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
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

test('a failed test prints the last lines of its processes, and a passed one does not', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-environment-'));
  writeFileSync(
    join(folder, 'logs.test.cjs'),
    `const start = (name) =>
       require('node:diagnostics_channel').channel('tideline:process').publish({ name, running: false, lastLines: () => name + ' said so' });
     test('passes', () => start('first'));
     test('fails', () => { start('second'); throw new Error('wrong'); });`,
  );
  const config = { rootDir: folder, testEnvironment: resolve('test/jest-environment.mjs'), transform: {} };
  const jest = ['node_modules/jest/bin/jest.js', '--config', JSON.stringify(config)];
  const { stderr } = spawnSync(process.execPath, jest, { encoding: 'utf8' });
  rmSync(folder, { recursive: true });
  expect(stderr).toMatch(/the log of second, when "fails" failed:\nsecond said so/);
  expect(stderr).not.toContain('the log of first');
});
