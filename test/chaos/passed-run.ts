import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { expect } from '@jest/globals';
import { cleanups } from '../../libs/kernel/src/testing/index.js';

/** Runs the chaos program, expects it to pass, and resolves with its output. */
export const passedRun = async (...args: readonly string[]): Promise<string> => {
  const child = spawn(process.execPath, [join(import.meta.dirname, 'main.js'), ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const ended = new Promise((resolve) => child.once('exit', resolve));
  // On SIGTERM the chaos program stops its nodes, too.
  cleanups.push(async () => {
    child.kill('SIGTERM');
    await ended;
  });
  let output = '';
  for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (chunk: Buffer) => (output += String(chunk)));
  const code = await ended;
  // The problems come first, since a reader of a long output may see only its beginning.
  const problems = output.split('\n').filter((line) => /PROBLEM|^FAIL|^ {7}/.test(line));
  expect([...problems, output].join('\n')).toMatch(/chaos passed/);
  expect(code).toBe(0);
  return output;
};
